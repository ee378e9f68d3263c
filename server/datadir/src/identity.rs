//! Member and cluster ids, computed exactly as etcd does.

use oxetcd_machine::{ClusterId, MemberId};
use sha1::{Digest, Sha1};

/// Id of an initial member: a hash of its sorted peer URLs and the cluster token. The name is not included.
pub fn member_id(peer_urls: &[String], token: &str) -> MemberId {
    let mut urls: Vec<&str> = peer_urls.iter().map(String::as_str).collect();
    urls.sort_unstable();
    MemberId::new(first_word(urls.into_iter().chain([token]).map(str::as_bytes)))
}

/// Id of a cluster: a hash of the ids of its initial members.
pub fn cluster_id(member_ids: &[MemberId]) -> ClusterId {
    let mut ids = member_ids.to_vec();
    ids.sort_unstable();
    let words: Vec<[u8; 8]> = ids.into_iter().map(|id| id.get().to_be_bytes()).collect();
    ClusterId::new(first_word(words.iter().map(|word| &word[..])))
}

fn first_word<'a>(parts: impl Iterator<Item = &'a [u8]>) -> u64 {
    let mut sha = Sha1::new();
    for part in parts {
        sha.update(part);
    }
    let digest = sha.finalize();
    digest.iter().take(8).fold(0, |word, byte| word << 8 | u64::from(*byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_those_of_etcd() {
        // The ids that etcd 3.7.1 computes for a single member with default flags.
        let id = member_id(&["http://localhost:2380".into()], "etcd-cluster");
        assert_eq!(format!("{id:x}"), "8e9e05c52164694d");
        assert_eq!(format!("{:x}", cluster_id(&[id])), "cdf818194e3a8c32");
    }
}
