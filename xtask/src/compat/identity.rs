//! Chooses cluster tokens that give ids of a fixed length.
//!
//! Ids are hashes of the peer URL and the cluster token, so their length varies: one in sixteen lacks a hex
//! digit, one in a thousand is short enough in decimal to look like hex, and half need an extra byte in
//! protobuf. Each would show as a spurious difference between two servers. So servers get a token that
//! gives their ids, and their leases' ids, the maximum length.

use sha1::{Digest, Sha1};

/// Ids of at least this value have 16 hexadecimal digits, 19 or 20 decimal ones and ten bytes in protobuf.
const LONG_ID: u64 = 1 << 63;
/// The lowest 15 bits of a member id are the highest of its lease ids. From this value up, those have 16
/// hexadecimal digits, 19 decimal ones and nine bytes in protobuf.
const LONG_LEASES: u64 = 0x1000;

/// A cluster token for a single member with this peer URL.
pub(crate) fn token(peer_url: &str) -> String {
    let tokens = (0_u32..).map(|number| format!("compat-{number}"));
    let lucky = |token: &String| {
        let member = first_word(&[peer_url.as_bytes(), token.as_bytes()]);
        let cluster = first_word(&[&member.to_be_bytes()]);
        member >= LONG_ID && cluster >= LONG_ID && member & 0x7fff >= LONG_LEASES
    };
    // About one token in five will do.
    tokens.take(10_000).find(lucky).unwrap_or_default()
}

/// The first eight bytes of the hash of all parts.
fn first_word(parts: &[&[u8]]) -> u64 {
    let mut hash = Sha1::new();
    for part in parts {
        hash.update(part);
    }
    hash.finalize().iter().take(8).fold(0, |word, byte| word << 8 | u64::from(*byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_as_etcd_does() {
        let member = first_word(&[b"http://localhost:2380", b"etcd-cluster"]);
        assert_eq!(member, 0x8e9e_05c5_2164_694d);
        assert_eq!(first_word(&[&member.to_be_bytes()]), 0xcdf8_1819_4e3a_8c32);
    }

    #[test]
    fn finds_a_token_for_any_address() {
        for port in 1024..2048 {
            assert!(token(&format!("http://127.0.0.1:{port}")).starts_with("compat-"));
        }
    }
}
