//! Decides from the hashes which members are corrupt.

use oxetcd_gate::Sample;
use oxetcd_machine::MemberId;
use oxetcd_mvcc::KeyValueHash;

/// The member id that means the whole cluster, when no single member can be identified as corrupt.
pub(crate) const CLUSTER: MemberId = MemberId::new(0);

/// A member found to be corrupt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Suspect {
    /// The member, or [`CLUSTER`].
    pub(crate) member: MemberId,
    /// The evidence, for the log.
    pub(crate) why: &'static str,
}

/// The members that disagree with the majority of `members` members; [`CLUSTER`] when they disagree and there
/// is no majority; empty when all hashes are the same.
pub(crate) fn dissenters(hashes: &[(MemberId, u32)], members: usize) -> Vec<MemberId> {
    let Some(&(_, first)) = hashes.first() else { return Vec::new() };
    if hashes.iter().all(|(_, hash)| *hash == first) {
        return Vec::new();
    }
    let agree = |hash: u32| hashes.iter().filter(|(_, other)| *other == hash).count();
    match hashes.iter().find(|(_, hash)| agree(*hash) > members / 2) {
        Some((_, right)) => hashes.iter().filter(|(_, hash)| hash != right).map(|(id, _)| *id).collect(),
        None => vec![CLUSTER],
    }
}

/// Compares the leader's full hash with the followers'. The leader hashes twice: `before` querying them,
/// and `after` applying everything committed by then, at revision `current`.
pub(crate) fn of_all_data(
    leader: MemberId,
    (before, after, current): (KeyValueHash, KeyValueHash, i64),
    others: &[(MemberId, Sample)],
    members: usize,
) -> Vec<Suspect> {
    let mut suspects = Vec::new();
    // Two hashes of the same revisions differ only if the leader's own disk or memory is faulty.
    let same_state = (before.revision, before.compact_revision) == (after.revision, after.compact_revision);
    if same_state && before.hash != after.hash {
        suspects.push(Suspect { member: leader, why: "found hash mismatch" });
    }
    for &(member, other) in others {
        if other.revision > current {
            let why = "revision from follower must be less than or equal to leader's";
            suspects.push(Suspect { member, why });
        } else if other.compact_revision > after.compact_revision {
            let why = "compact revision from follower must be less than or equal to leader's";
            suspects.push(Suspect { member, why });
        }
    }
    // A hash covers the records since the last compaction, so another compact revision gives another hash.
    let comparable = others.iter().filter(|(_, other)| other.compact_revision == before.compact_revision);
    let others = comparable.map(|(member, other)| (*member, other.hash));
    let hashes: Vec<(MemberId, u32)> = std::iter::once((leader, before.hash)).chain(others).collect();
    for member in dissenters(&hashes, members) {
        let why = "same compact revision then hashes must match";
        if !suspects.iter().any(|suspect| suspect.member == member) {
            suspects.push(Suspect { member, why });
        }
    }
    suspects
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLUSTER: u64 = super::CLUSTER.get();

    #[test]
    fn majority_hash_identifies_corrupt_members() {
        let a = 0xa;
        let b = 0xb;
        let c = 0xc;
        /// Members and hashes; the number of members; the corrupt members.
        type Case<'a> = (&'a [(u64, u32)], usize, &'a [u64]);
        let cases: &[Case<'_>] = &[
            (&[], 3, &[]),
            (&[(1, a)], 3, &[]),
            (&[(1, a), (2, a), (3, a)], 3, &[]),
            (&[(1, a), (2, a), (3, b)], 3, &[3]),
            // The leader, which comes first, is as likely to be wrong as any other.
            (&[(1, b), (2, a), (3, a)], 3, &[1]),
            (&[(1, a), (2, b), (3, c)], 3, &[CLUSTER]),
            (&[(1, a), (2, b)], 2, &[CLUSTER]),
            // A member that has not answered counts: two of four are no majority.
            (&[(1, a), (2, a), (3, b)], 4, &[CLUSTER]),
            (&[(1, a), (2, b)], 3, &[CLUSTER]),
            (&[(1, a), (2, b), (3, a), (4, c), (5, a)], 5, &[2, 4]),
            (&[(1, a), (2, b), (3, a), (4, b), (5, c)], 5, &[CLUSTER]),
        ];
        for (hashes, members, expected) in cases {
            let hashes: Vec<_> = hashes.iter().map(|&(id, hash)| (MemberId::new(id), hash)).collect();
            let found: Vec<u64> = dissenters(&hashes, *members).into_iter().map(MemberId::get).collect();
            assert_eq!(found, *expected, "{hashes:x?} of {members}");
        }
    }

    const fn own(hash: u32, compact_revision: i64, revision: i64) -> KeyValueHash {
        KeyValueHash { hash, compact_revision, revision }
    }

    const fn other(member: u64, hash: u32, compact_revision: i64, revision: i64) -> (MemberId, Sample) {
        (MemberId::new(member), Sample { hash, compact_revision, revision })
    }

    #[test]
    fn full_hashes_are_compared_at_matching_revisions() {
        let good = (own(7, 3, 9), own(7, 3, 9), 9);
        let cases = [
            // Followers may have advanced as far as the leader, and may lag in compaction.
            (good, vec![other(2, 7, 3, 9), other(3, 8, -1, 9)], vec![]),
            ((own(7, 3, 9), own(9, 3, 12), 12), vec![other(2, 7, 3, 11), other(3, 7, 3, 12)], vec![]),
            ((own(7, 3, 9), own(9, 5, 9), 9), vec![other(2, 1, 5, 9), other(3, 7, 3, 9)], vec![]),
            (good, vec![other(2, 7, 3, 9), other(3, 8, 3, 9)], vec![3]),
            (good, vec![other(2, 8, 3, 9), other(3, 8, 3, 9)], vec![1]),
            (good, vec![other(2, 8, 3, 9)], vec![CLUSTER]),
            (good, vec![other(2, 7, 3, 10), other(3, 7, 3, 9)], vec![2]),
            (good, vec![other(2, 7, 4, 9), other(3, 7, 3, 9)], vec![2]),
            // Each member is named once.
            (good, vec![other(2, 8, 3, 10), other(3, 7, 3, 9)], vec![2]),
            ((own(7, 3, 9), own(8, 3, 9), 9), vec![other(2, 7, 3, 9), other(3, 7, 3, 9)], vec![1]),
            (good, vec![], vec![]),
        ];
        for (leader, others, expected) in cases {
            let found: Vec<u64> = of_all_data(MemberId::new(1), leader, &others, 3)
                .into_iter()
                .map(|suspect| suspect.member.get())
                .collect();
            assert_eq!(found, expected, "{leader:?} {others:?}");
        }
    }
}
