//! Stores the integrity gate's state in marker files, and maps each refusal to its error.
//!
//! A *refusal* is a reason why this member must not join its cluster, such as entries that it has lost. The
//! evidence comes from a peer, which may be down at the next startup, and a supervisor restarts whatever
//! exits. So each refusal is kept as a file in or beside `member/snap` until the data are replaced or
//! cleared.

use crate::{DataError, DataLoss, Divergence, FatalError, MembershipError};
use oxetcd_datadir::{Finding, Marker};
use oxetcd_gate::{Refusal, Stored, Subject};
use oxetcd_machine::MemberId;
use std::{io, path::Path};

/// The marker file of each refusal. [`Refusal::DiffersFromMajority`] is stored as a [`Finding`] instead, which `etcdutl`
/// respects too.
const MARKERS: [(Refusal, Marker); 6] = [
    (Refusal::Wiped, Marker::Wiped),
    (Refusal::LostEntries, Marker::LostEntries),
    (Refusal::ConflictingLog, Marker::ConflictingLog),
    (Refusal::UnlistedPeer, Marker::UnlistedPeer),
    (Refusal::Disputed, Marker::Disputed),
    (Refusal::OtherHistory, Marker::Diverged),
];

pub(crate) fn marker(refusal: Refusal) -> Option<Marker> {
    MARKERS.into_iter().find(|(known, _)| *known == refusal).map(|(_, marker)| marker)
}

/// Reads the markers. A file's existence is the record. Its note is written afterwards, and may be missing or
/// torn: a refusal then stands without a subject. The address of a forced startup counts only if its final
/// newline shows that it is complete, and is otherwise empty, which means unknown.
pub(crate) fn read(snap_dir: &Path) -> Stored {
    let read =
        |(refusal, marker): (Refusal, Marker)| Some((refusal, Subject::parse(&marker.note(snap_dir)?)));
    let differs =
        Finding::DiffersFromMajority.exists(snap_dir).then_some((Refusal::DiffersFromMajority, None));
    Stored {
        refusals: MARKERS.into_iter().filter_map(read).chain(differs).collect(),
        is_bootstrapped_empty: Marker::BootstrappedEmpty.exists(snap_dir),
        forced_at: Marker::Forced
            .note(snap_dir)
            .map(|note| note.strip_suffix('\n').unwrap_or_default().to_owned()),
    }
}

/// Lets `change` remove refusals and record the kind of this startup, and stores the result. New refusals are
/// not stored here.
///
/// # Errors
/// When a file cannot be removed. A failure to create a file is only logged, so that a full disk does not
/// prevent startup.
pub(crate) fn update(snap_dir: &Path, change: impl FnOnce(&mut Stored)) -> Result<(), FatalError> {
    let old = read(snap_dir);
    let mut new = old.clone();
    change(&mut new);
    let cannot_clear = |source| DataError::CleanUp { dir: snap_dir.to_owned(), source };
    for refusal in old.refusals.keys().filter(|refusal| !new.has(**refusal)) {
        clear(*refusal, snap_dir).map_err(cannot_clear)?;
    }
    let forced_at = new.forced_at.map(|address| if address.is_empty() { address } else { address + "\n" });
    // The marker of a forced startup is written last. If the process is killed earlier, the next startup with
    // the flag counts as the first, and forces again.
    for (marker, note) in [
        (Marker::BootstrappedEmpty, new.is_bootstrapped_empty.then(String::new)),
        (Marker::Forced, forced_at),
    ] {
        match note {
            None => marker.clear(snap_dir).map_err(cannot_clear)?,
            Some(note) if marker.note(snap_dir).as_ref() == Some(&note) => {}
            Some(note) => marker.store(snap_dir, &note).unwrap_or_else(|error| {
                let advice = "if it has --force-new-cluster, remove that before the next one";
                tracing::warn!(path = %marker.path(snap_dir).display(), %error, "cannot store a note of this start; {advice}");
            }),
        }
    }
    Ok(())
}

pub(crate) fn clear(refusal: Refusal, snap_dir: &Path) -> io::Result<()> {
    marker(refusal)
        .map_or_else(|| Finding::DiffersFromMajority.clear(snap_dir), |marker| marker.clear(snap_dir))
}

/// The error with which member `id` exits while `refusal` is stored.
pub(crate) fn error(id: MemberId, refusal: Refusal) -> MembershipError {
    let diverged = |evidence| MembershipError::Diverged { id, evidence };
    match refusal {
        Refusal::Wiped => MembershipError::DataLoss { id, kind: DataLoss::WipedEarlier },
        Refusal::LostEntries => MembershipError::DataLoss { id, kind: DataLoss::TruncatedEarlier },
        Refusal::UnlistedPeer => MembershipError::UnlistedPeer { id },
        Refusal::ConflictingLog => diverged(Divergence::EntryEarlier),
        Refusal::Disputed => diverged(Divergence::Disputed),
        Refusal::OtherHistory => diverged(Divergence::OtherHistory),
        Refusal::DiffersFromMajority => diverged(Divergence::DiffersFromMajority),
    }
}

/// An entry of the member list, as the integrity gate sees it.
pub(crate) fn peer(member: &oxetcd_machine::Member) -> oxetcd_gate::Peer {
    // A member publishes its client URLs through the log, so they prove that it has taken part in raft.
    let has_served = !member.client_urls.is_empty();
    oxetcd_gate::Peer {
        id: member.id.get(),
        urls: member.peer_urls.clone(),
        is_learner: member.is_learner,
        has_served,
    }
}
