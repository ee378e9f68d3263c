//! A lenient PEM decoder.
//!
//! It tolerates a byte order mark, any line endings, text between blocks, and blocks without a line break
//! between them. A malformed block is an error: silently skipping a CA or a CRL would reject a valid client
//! or admit a revoked one. That is why rustls-pki-types is not used. It skips a block that follows a byte order
//! mark, lacks its first line or has a label such as `TRUSTED CERTIFICATE`, and joins a truncated one to the next.

use base64::{
    Engine,
    alphabet::STANDARD,
    engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig},
};

const BEGIN: &str = "-----BEGIN ";
const END: &str = "-----END ";
const DASHES: &str = "-----";
const DECODER: GeneralPurpose = GeneralPurpose::new(
    &STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// A decoded PEM block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Block {
    /// Its position in the file, from 1.
    pub(crate) number: usize,
    /// Its label, such as `CERTIFICATE`.
    pub(crate) label: String,
    /// Whether its label or headers mark it as encrypted.
    pub(crate) is_encrypted: bool,
    pub(crate) der: Vec<u8>,
}

/// Why a PEM file cannot be decoded. Blocks are numbered from 1.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PemError {
    #[error("the file is encoded as UTF-16: save it as UTF-8")]
    Utf16,
    #[error("block {0} has an incomplete BEGIN line")]
    IncompleteBegin(usize),
    #[error("block {0} is truncated: it has an END line and no BEGIN line")]
    MissingBegin(usize),
    #[error("block {number} ({label}) is truncated: missing {END}{label}{DASHES}")]
    MissingEnd { number: usize, label: String },
    #[error("block {number} ({label}) has invalid base64: {source}")]
    Base64 { number: usize, label: String, source: base64::DecodeError },
}

/// Decodes all blocks of a file.
pub(crate) fn blocks(bytes: &[u8]) -> Result<Vec<Block>, PemError> {
    if bytes.starts_with(&[0xff, 0xfe]) || bytes.starts_with(&[0xfe, 0xff]) {
        return Err(PemError::Utf16);
    }
    let text = String::from_utf8_lossy(bytes);
    let mut rest = &*text;
    let mut found = Vec::new();
    while let Some((_, after)) = rest.split_once(BEGIN).filter(|(before, _)| !before.contains(END)) {
        let number = found.len() + 1;
        let (label, after) = after
            .split_once(DASHES)
            .filter(|(label, _)| !label.contains('\n'))
            .ok_or(PemError::IncompleteBegin(number))?;
        let end = format!("{END}{label}{DASHES}");
        let whole = after.split_once(&end).filter(|(body, _)| !body.contains(BEGIN));
        let (body, after) = whole.ok_or_else(|| PemError::MissingEnd { number, label: label.to_owned() })?;
        let (headers, body) = split_headers(body);
        let characters =
            body.chars().filter(|character| !character.is_whitespace() && *character != '\u{feff}');
        let der = DECODER.decode(characters.collect::<String>());
        let der = der.map_err(|source| PemError::Base64 { number, label: label.to_owned(), source })?;
        let is_encrypted = label.starts_with("ENCRYPTED") || headers.contains("ENCRYPTED");
        found.push(Block { number, label: label.to_owned(), is_encrypted, der });
        rest = after;
    }
    if rest.contains(END) {
        return Err(PemError::MissingBegin(found.len() + 1));
    }
    // The file was cut off within the first line of a further block.
    let last_line = rest.rsplit(['\n', '\r']).next().unwrap_or_default();
    if last_line.len() > DASHES.len() && BEGIN.starts_with(last_line) {
        return Err(PemError::IncompleteBegin(found.len() + 1));
    }
    Ok(found)
}

/// Splits a block into its headers, which end with an empty line, and its base64 data.
fn split_headers(body: &str) -> (&str, &str) {
    if !body.contains(':') {
        return ("", body);
    }
    let end = ["\n\n", "\r\n\r\n"].iter().filter_map(|gap| Some(body.find(gap)? + gap.len())).min();
    body.split_at(end.unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: &str = "-----BEGIN A-----\nAQID\n-----END A-----\n";

    fn bytes(text: &str) -> Result<Vec<Vec<u8>>, String> {
        let blocks = blocks(text.as_bytes()).map_err(|error| error.to_string())?;
        Ok(blocks.into_iter().map(|block| block.der).collect())
    }

    #[test]
    fn files_are_read_however_they_were_saved() {
        let clean = format!("{ONE}{ONE}");
        let expected = Ok(vec![vec![1, 2, 3]; 2]);
        let saved = [
            clean.clone(),
            format!("\u{feff}{clean}"),
            clean.replace('\n', "\r\n"),
            clean.replace('\n', "\r"),
            clean.replace("-----\n-----BEGIN", "----------BEGIN"),
            format!("Certificate:\n    Data: 1\n{ONE}\nsubject=CN = a\n{ONE}the end"),
            clean.replace("AQID", "  AQ\n\t ID  "),
            clean.trim_end().to_owned(),
        ];
        for text in saved {
            assert_eq!(bytes(&text), expected, "{text:?}");
        }
        assert_eq!(bytes("nothing"), Ok(vec![]));
    }

    #[test]
    fn malformed_block_is_an_error() {
        let cases = [
            (format!("{ONE}-----BEGIN B-----\nAQID\n"), "block 2 (B) is truncated: missing -----END B-----"),
            (format!("-----BEGIN B-----\nAQID\n{ONE}"), "block 1 (B) is truncated: missing -----END B-----"),
            (ONE.replace("AQID", "AQ*D"), "block 1 (A) has invalid base64: Invalid symbol 42, offset 2."),
            (format!("{ONE}-----BEG"), "block 2 has an incomplete BEGIN line"),
            ("-----BEGIN A\nAQID\n-----END A-----".to_owned(), "block 1 has an incomplete BEGIN line"),
        ];
        for (text, expected) in cases {
            assert_eq!(bytes(&text), Err(expected.to_owned()), "{text}");
        }
    }

    #[test]
    fn encrypted_blocks_are_detected() {
        let old = "-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES,00\n\nAQID\n-----END RSA PRIVATE KEY-----";
        for text in [old.to_owned(), old.replace('\n', "\r\n"), ONE.replace(" A-", " ENCRYPTED PRIVATE KEY-")]
        {
            let blocks = blocks(text.as_bytes()).expect("a block");
            assert!(blocks[0].is_encrypted && blocks[0].der == [1, 2, 3], "{text}");
        }
    }

    proptest::proptest! {
        #[test]
        fn arbitrary_pem_never_panics(text in "(-----BEGIN |-----END |-----|A|\n|:|AQID| ){0,20}") {
            let _ = blocks(text.as_bytes());
        }
    }
}
