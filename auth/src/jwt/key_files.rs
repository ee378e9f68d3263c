//! Decodes PEM key files. As in etcd, the first block is used, and its type is detected from its content, not
//! its label.

use super::JwtError;
use p521::pkcs8::{
    SubjectPublicKeyInfoRef,
    der::{AnyRef, Decode, Encode},
};

/// The content of a key file.
pub(super) fn der(file: &[u8]) -> Result<Vec<u8>, JwtError> {
    let bad = |error| match error {
        // Omit the parser's message: it quotes the line, which may be part of the private key.
        pem::PemError::InvalidHeader(_) => JwtError::Key("the key has an invalid PEM header".to_owned()),
        _ => JwtError::Key(format!("the key is not PEM encoded: {error}")),
    };
    let file = &without_blank_lines(file);
    let mut block = pem::parse(file).map_err(bad)?;
    // `openssl ecparam -genkey` writes the curve's name before the key.
    if block.tag() == "EC PARAMETERS" {
        block = pem::parse_many(file).map_err(bad)?.into_iter().nth(1).unwrap_or(block);
    }
    if block.tag().starts_with("ENCRYPTED") || block.headers().get("DEK-Info").is_some() {
        return Err(JwtError::Key("the private key is encrypted: decrypt it with openssl pkey".to_owned()));
    }
    Ok(block.into_contents())
}

/// Removes blank lines, except directly after a header. The PEM parser treats all text before a blank line as
/// headers.
fn without_blank_lines(file: &[u8]) -> Vec<u8> {
    let mut kept = Vec::with_capacity(file.len());
    let mut follows_header = false;
    for line in file.split_inclusive(|byte| *byte == b'\n') {
        if follows_header || !line.trim_ascii().is_empty() {
            kept.extend_from_slice(line);
        }
        follows_header = line.contains(&b':');
    }
    kept
}

/// The content of a public key's file; of a certificate, only the key. The certificate is not verified.
pub(super) fn public_der(file: &[u8]) -> Result<Vec<u8>, JwtError> {
    let der = der(file)?;
    Ok(key_of_certificate(&der).unwrap_or(der))
}

fn key_of_certificate(der: &[u8]) -> Option<Vec<u8>> {
    let signed = *Vec::<AnyRef<'_>>::from_der(der).ok()?.first()?;
    let fields: Vec<AnyRef<'_>> = signed.decode_as().ok()?;
    fields.into_iter().find(|field| field.decode_as::<SubjectPublicKeyInfoRef<'_>>().is_ok())?.to_der().ok()
}
