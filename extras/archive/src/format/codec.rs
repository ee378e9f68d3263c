//! The content of objects: zstd, then optionally age, under a checksum that needs no key.

use super::{Identities, Recipients, Sum};
use crate::error::{Damage, Error, KeyError};
use bytes::Bytes;
use sha2::{Digest, Sha256};
use std::io::{Read, Write};

/// The zstd level: the fastest regular one, because compression competes with requests for CPU.
const LEVEL: i32 = 1;
/// The limit on an object's decompressed size, so that a forged object cannot exhaust memory. No member
/// writes a larger one.
const MAX_PLAIN_BYTES: u64 = 1 << 30;

/// The first half of the SHA-256 of a name's stem and the stored bytes.
pub(crate) fn checksum(stem: &str, stored: &[u8]) -> u128 {
    let digest = Sha256::new().chain_update(stem).chain_update(stored).finalize();
    digest.iter().take(16).fold(0, |hash, byte| hash << 8 | u128::from(*byte))
}

pub(crate) fn encode(stem: &str, plain: &[u8], recipients: &Recipients) -> Result<(Sum, Bytes), Error> {
    let mut stored = zstd::bulk::compress(plain, LEVEL)?;
    let is_encrypted = !recipients.is_empty();
    if is_encrypted {
        let mut writer = recipients.encryptor()?.wrap_output(Vec::with_capacity(stored.len() + 4096))?;
        writer.write_all(&stored)?;
        stored = writer.finish()?;
    }
    Ok((Sum { hash: checksum(stem, &stored), is_encrypted }, stored.into()))
}

/// Decodes an object whose checksum was verified.
pub(crate) fn decode(name: &str, sum: Sum, stored: &[u8], identities: &Identities) -> Result<Bytes, Error> {
    let malformed = || Error::from(Damage::Malformed(name.to_owned()));
    let compressed: Box<dyn Read + '_> = if !sum.is_encrypted {
        Box::new(stored)
    } else if identities.is_empty() {
        return Err(KeyError::IdentityNeeded(name.to_owned()).into());
    } else {
        match age::Decryptor::new_buffered(stored).and_then(|file| file.decrypt(identities.iter())) {
            Ok(reader) => Box::new(reader),
            Err(age::DecryptError::NoMatchingKeys) => {
                return Err(KeyError::WrongIdentity(name.to_owned()).into());
            }
            Err(_) => return Err(malformed()),
        }
    };
    let mut plain = Vec::new();
    match zstd::Decoder::new(compressed)?.take(MAX_PLAIN_BYTES).read_to_end(&mut plain) {
        Ok(bytes) if (bytes as u64) < MAX_PLAIN_BYTES => Ok(plain.into()),
        _ => Err(malformed()),
    }
}
