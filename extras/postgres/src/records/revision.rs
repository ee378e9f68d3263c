//! A revision as one column, which sorts in revision order and can be looked up and sharded by itself.

use oxetcd_api::Revision;

pub(super) const KEY_BYTES: usize = 16;

pub(super) fn encode(revision: Revision) -> [u8; KEY_BYTES] {
    (u128::from(revision.main.cast_unsigned()) << 64 | u128::from(revision.sub.cast_unsigned())).to_be_bytes()
}

/// The keys of `revisions`, concatenated.
pub(super) fn encode_all(revisions: impl Iterator<Item = Revision>) -> Vec<u8> {
    revisions.flat_map(encode).collect()
}

/// Concatenated keys as an array parameter.
pub(super) fn split(keys: &[u8]) -> Vec<&[u8]> {
    keys.chunks(KEY_BYTES).collect()
}

pub(super) fn decode(key: &[u8]) -> Option<Revision> {
    let (main, sub) = key.split_first_chunk()?;
    Some(Revision::new(i64::from_be_bytes(*main), i64::from_be_bytes(sub.try_into().ok()?)))
}
