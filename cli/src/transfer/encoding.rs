//! Whether the fields `key` and `value` are text or base64.
//!
//! A file's format decides that, or else `--base64`; the content never does. But jq can change either without
//! the other, so the content is tallied, to tell the user when a file contradicts its format.

use super::{Problem, as_text};
use base64::{
    Engine as _, alphabet,
    engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig, general_purpose::STANDARD},
};
use bytes::Bytes;

/// Accepts base64 without its padding.
pub(super) const LENIENT: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// Which fields are base64.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Base64 {
    pub(super) keys: bool,
    pub(super) values: bool,
}

impl Base64 {
    /// As in an export.
    pub(super) const NONE: Base64 = Base64 { keys: false, values: false };
    /// As in `consul kv export`.
    pub(super) const VALUES: Base64 = Base64 { keys: false, values: true };
    /// As in `etcdctl get -w json`.
    pub(super) const BOTH: Base64 = Base64 { keys: true, values: true };

    /// Parses the value of `--base64`.
    pub(crate) fn named(name: &str) -> Option<Self> {
        match name {
            "none" => Some(Base64::NONE),
            "keys" => Some(Base64 { keys: true, values: false }),
            "values" => Some(Base64::VALUES),
            "both" => Some(Base64::BOTH),
            _ => None,
        }
    }
}

/// Decodes the keys and values of one file.
#[derive(Debug, Default)]
pub(super) struct Decoder {
    /// `--base64`, which overrides every format.
    pub(super) stated: Option<Base64>,
    /// Some string has U+FFFD, which programs put in place of bytes that they cannot decode.
    pub(super) has_replacement: bool,
    /// Between an export's first and last line, where text that looks like base64 is not tallied.
    pub(super) is_in_export: bool,
    /// The first key that was read as text, but is the base64 of text. A real key hardly is.
    pub(super) encoded_key: Option<String>,
    keys: Tallies,
    values: Tallies,
}

impl Decoder {
    pub(super) fn new(stated: Option<Base64>) -> Self {
        Decoder { stated, ..Decoder::default() }
    }

    pub(super) fn key(&mut self, text: String, format: Base64) -> Result<Bytes, Problem> {
        self.has_replacement |= text.contains(char::REPLACEMENT_CHARACTER);
        if self.stated.is_none() && !format.keys && self.encoded_key.is_none() && is_encoded_text(&text) {
            self.encoded_key = Some(format!("{text:.50}"));
        }
        let stated = self.settled(format).map(|stated| stated.keys);
        self.keys.decode("key", text, format.keys, stated)
    }

    pub(super) fn value(&mut self, text: String, format: Base64) -> Result<Bytes, Problem> {
        self.has_replacement |= text.contains(char::REPLACEMENT_CHARACTER);
        let stated = self.settled(format).map(|stated| stated.values);
        self.values.decode("value", text, format.values, stated)
    }

    /// The encoding, if the user or an export's first line has stated it.
    fn settled(&self, format: Base64) -> Option<Base64> {
        self.stated.or((self.is_in_export && format == Base64::NONE).then_some(format))
    }

    /// The fields that were read as text, but look like base64.
    pub(super) fn left_encoded(&self) -> Option<&'static str> {
        self.fields(|Tallies { text, .. }| {
            text.invalid == 0 && text.encoded > 0 && text.encoded >= text.words
        })
    }

    /// The fields that were read as base64, but look like text.
    pub(super) fn decoded_twice(&self) -> Option<&'static str> {
        self.fields(|Tallies { base64, .. }| {
            base64.words > base64.encoded && 2 * base64.words >= base64.total
        })
    }

    /// A string that was read as base64 like the rest of its field, but that someone has probably typed in as
    /// text.
    pub(super) fn typed_in(&self) -> Option<&str> {
        // Among many binary values, a few are plain by chance.
        let tallies = [&self.keys.base64, &self.values.base64].into_iter();
        tallies.filter(|tally| 2 * tally.plain >= tally.binary).find_map(|tally| tally.first_plain.as_deref())
    }

    fn fields(&self, is_suspect: impl Fn(&Tallies) -> bool) -> Option<&'static str> {
        match (is_suspect(&self.keys), is_suspect(&self.values)) {
            (true, true) => Some("keys and values"),
            (true, false) => Some("keys"),
            (false, true) => Some("values"),
            (false, false) => None,
        }
    }
}

/// The strings of one field, by how they were read.
#[derive(Debug, Default)]
struct Tallies {
    text: Tally,
    base64: Tally,
}

impl Tallies {
    fn decode(
        &mut self,
        field: &'static str,
        text: String,
        is_base64: bool,
        stated: Option<bool>,
    ) -> Result<Bytes, Problem> {
        let not_base64 = |source| Problem::Unsettled(Box::new(Problem::Base64 { field, source }));
        match stated {
            _ if text.is_empty() => Ok(Bytes::new()),
            Some(true) => LENIENT.decode(text).map(Bytes::from).map_err(not_base64),
            Some(false) => Ok(text.into()),
            // etcd and Consul always pad, so a word such as "yes" is not theirs.
            None if is_base64 => {
                let bytes = STANDARD.decode(&text).map_err(not_base64)?;
                self.base64.add(&text, &bytes);
                Ok(bytes.into())
            }
            None => {
                if self.text.invalid == 0 {
                    match STANDARD.decode(&text) {
                        Ok(bytes) => self.text.add(&text, &bytes),
                        Err(_) => self.text.invalid += 1,
                    }
                }
                Ok(text.into())
            }
        }
    }
}

#[derive(Debug, Default)]
struct Tally {
    /// Strings that are not base64. After the first, no others are counted.
    invalid: u64,
    /// Strings that are valid base64.
    total: u64,
    /// Valid base64 strings that are unlikely to be ordinary text.
    encoded: u64,
    /// Valid base64 strings that read as words, numbers or paths, and decode to noise.
    words: u64,
    /// Valid base64 strings that do not decode to text, or that are numbers.
    binary: u64,
    /// The `binary` strings that are [plain](is_plain).
    plain: u64,
    first_plain: Option<String>,
}

impl Tally {
    fn add(&mut self, text: &str, decoded: &[u8]) {
        let is_text = as_text(decoded).is_some();
        self.total += 1;
        if !is_text || text.bytes().all(|byte| byte.is_ascii_digit()) {
            self.binary += 1;
            if is_plain(text) {
                self.plain += 1;
                self.first_plain.get_or_insert_with(|| format!("{text:.50}"));
            }
        }
        // Three bytes are often UTF-8 by chance: "1600" is.
        if text.ends_with('=') || decoded.contains(&0) || is_text && (decoded.is_ascii() || decoded.len() > 3)
        {
            self.encoded += 1;
        } else if !is_text && has_case_of_words(text) {
            self.words += 1;
        }
    }
}

/// Whether `text` is the base64 of text. Four characters without padding often are by chance.
fn is_encoded_text(text: &str) -> bool {
    STANDARD.decode(text).is_ok_and(|bytes| !matches!(bytes.len(), 0 | 3) && as_text(&bytes).is_some())
}

/// Whether `text` is a word, number or path, with no capital after its first character.
fn is_plain(text: &str) -> bool {
    !text.contains("//") && text.bytes().skip(1).all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'/'))
}

/// Whether `text` is cased like words: no lower case at all, or at most a quarter capitals. In base64, about
/// two in five characters are capitals, and as many are lower case.
fn has_case_of_words(text: &str) -> bool {
    !text.bytes().any(|byte| byte.is_ascii_lowercase())
        || 4 * text.bytes().filter(u8::is_ascii_uppercase).count() <= text.len()
}
