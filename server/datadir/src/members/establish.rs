//! Determines the cluster's membership, at startup and when a leader's snapshot arrives.
//!
//! The membership has two halves that must agree. The *member list* holds names, URLs and removed ids. Raft's
//! *configuration* holds the ids of voters and learners. A difference between them is a *mismatch*. A member
//! that trusted the wrong half would count its quorums wrongly, and could lose committed writes.
//!
//! A *takeover* opens a database that etcd wrote last, or that another member sent. Each release of etcd lets
//! the records that it does not read go stale, so each half is taken from where the last writer reads it:
//!
//! * etcd 3.5 and older read both halves from the `.snap` file and the log after it.
//! * etcd 3.6 reads the list from the database, and the configuration as 3.5 does.
//! * etcd 3.7 reads the list from the database, and derives the configuration from it.
//!
//! If a directory from the `backup` command of etcd 3.5 has no raft snapshot, nothing ties its database to
//! its WAL. A mix of the files of two such backups goes unnoticed, as in etcd.

use super::{EstablishError, Membership, RaftFiles, Refusal, Replayed, Roles, replay::BOOTSTRAP_TERM};
use crate::encode_state;
use oxetcd_machine::{
    Member, MemberId, Members, V2Records,
    meta::{self, Applied},
};
use oxetcd_storage::{Buffer, Table};
use oxetcd_v2::Tree;
use std::ops::ControlFlow;

/// Key in table `meta` with the index of a snapshot that etcd could not start from. The mark lasts until the
/// member has written a newer snapshot.
const OUTDATED_SNAPSHOT: &[u8] = b"outdatedSnapshot";

/// The peer URL of the only member in a directory from `backup`, ours or that of etcd 3.5. It is unreachable,
/// and its host name tells the operator what to do.
pub(crate) const BACKUP_PEER_URL: &str = "http://use-flag--force-new-cluster:2080";

/// When the membership is established.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Occasion {
    /// The startup of the member with this id.
    Start(MemberId),
    /// A startup with `--force-new-cluster`. The other members are gone, so the member list settles a
    /// mismatch.
    ForcedStart(MemberId),
    /// A leader's snapshot. Raft has already adopted its configuration, so a mismatch is kept, for the caller
    /// to report.
    Snapshot,
}

/// The result of [`establish`].
#[derive(Debug)]
pub struct Established {
    /// The membership as of the applied index. It has a mismatch only if that can be neither refused nor
    /// repaired.
    pub membership: Membership,
    /// Whether etcd could not start from the newest snapshot, because it is unreadable or may name the wrong
    /// members.
    pub is_snapshot_outdated: bool,
    /// Warnings for the operator.
    pub warnings: Vec<String>,
}

/// The releases of etcd, grouped by where they read the membership. `V35` includes all older releases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Release {
    V35,
    V36,
    V37,
}

/// Establishes the members, learners, removed ids, URLs and raft's configuration as of the applied index, and
/// writes them to `buffer` without committing it. If the database is marked with [`meta::V2_STALE`], it also
/// rebuilds the other records that etcd lets go stale. No key changes, so `HashKV` stays the same.
///
/// The applied index must lie between the log's snapshot and its end.
///
/// # Errors
/// When the engine cannot be read; and a [`Refusal`], after which `buffer` must not be committed.
pub fn establish(
    buffer: &Buffer,
    files: &RaftFiles<'_>,
    occasion: Occasion,
) -> Result<Established, EstablishError> {
    let applied = meta::applied(buffer)?;
    let is_takeover = buffer.get(Table::Meta, meta::V2_STALE)?.is_some();
    let mut found =
        Established { membership: Membership::default(), is_snapshot_outdated: false, warnings: Vec::new() };
    if applied.index == 0 {
        // The members arrive with the log's first entries.
        found.membership.raft = Roles::of(&files.log.conf_state);
        buffer.begin().delete(Table::Meta, meta::V2_STALE);
        return Ok(found);
    }
    if is_takeover {
        take_over(buffer, files, occasion, &mut found)?;
    } else {
        read_own_database(buffer, files, applied, &mut found)?;
    }
    match (found.membership.mismatch(), occasion) {
        (Some(_), Occasion::ForcedStart(_)) => {
            found.membership.raft = found.membership.listed_roles();
            found.is_snapshot_outdated = true;
        }
        // Only a takeover is refused, because etcd can still run on the directory, and the operator can
        // repair it there. Any other mismatch is returned for the caller to report.
        (Some(mismatch), Occasion::Start(_)) if is_takeover => return Err(Refusal::Mismatch(mismatch).into()),
        _ => {}
    }
    // A restore can give a member an id that the old cluster had removed. Its peers must not tell it to stop.
    let Membership { members, removed, raft } = &mut found.membership;
    removed.retain(|id| !members.contains_key(id) || !raft.has(*id));
    store(buffer, &found.membership)?;
    // The mark is stored, so that a restart before the next snapshot does not forget it. It names one
    // snapshot, and so lapses when a newer one is written.
    let index = files.log.snapshot_index.to_be_bytes();
    if found.is_snapshot_outdated {
        buffer.begin().put(Table::Meta, OUTDATED_SNAPSHOT, index.to_vec());
    }
    found.is_snapshot_outdated =
        buffer.get(Table::Meta, OUTDATED_SNAPSHOT)?.is_some_and(|outdated| outdated[..] == index);
    Ok(found)
}

/// Whether the directory of member `id`, whose database lists `members`, comes from the `backup` command of
/// etcd 3.5. That command replaces all members by a placeholder with a new id, and removes the membership
/// changes from the log. The WAL keeps the old id, so only a forced startup makes this member part of it.
pub fn is_etcd_backup<'a>(members: impl IntoIterator<Item = &'a Member>, id: MemberId) -> bool {
    let members = Vec::from_iter(members);
    matches!(members[..], [only] if only.id != id && only.peer_urls == [BACKUP_PEER_URL])
}

/// Reads a database that oxetcd wrote last.
fn read_own_database(
    buffer: &Buffer,
    files: &RaftFiles<'_>,
    applied: Applied,
    found: &mut Established,
) -> Result<(), EstablishError> {
    let mut stored = Membership::stored(buffer)?;
    if stored.raft.voters.is_empty() {
        // Early releases of oxetcd stored no raft configuration after taking over from etcd 3.4.
        stored.raft = stored.listed_roles();
    }
    // A mismatch in the bootstrap term is normal: raft's configuration has all initial members before the
    // member list does.
    if let Some(mismatch) = stored.mismatch().filter(|_| applied.term != BOOTSTRAP_TERM)
        && let Some(proven) = proven_repair(&stored, files, applied.index)
    {
        found.warnings.push(format!("{mismatch}; repaired both to {}, which the log proves", proven.raft));
        (stored, found.is_snapshot_outdated) = (proven, true);
    }
    found.membership = stored;
    Ok(())
}

/// Reads a database that etcd wrote last, or another member sent.
fn take_over(
    buffer: &Buffer,
    files: &RaftFiles<'_>,
    occasion: Occasion,
    found: &mut Established,
) -> Result<(), EstablishError> {
    let applied = applied_in_log(buffer, files)?;
    let release = release(buffer)?;
    // If no leader was ever elected, a restore wrote the database last. etcd 3.4's restore leaves the old
    // cluster's member tables in place.
    let is_fresh_restore = applied.term == BOOTSTRAP_TERM && applied.index == files.log.snapshot_index;
    let listed = Membership::listed_in(buffer)?;
    let is_backup = match occasion {
        Occasion::Start(id) | Occasion::ForcedStart(id) => is_etcd_backup(listed.members.values(), id),
        Occasion::Snapshot => false,
    };
    let replayed = files.replay(applied.index, &listed, |found| is_backup || !found.members.is_empty());
    let replayed = replayed
        .map_err(|error| error.to_string())
        .and_then(|found| found.ok_or("it lists no members".to_owned()));
    found.membership = match replayed {
        Ok(mut replayed) => {
            if replayed.snapshot_index != files.log.snapshot_index {
                found.is_snapshot_outdated = true;
                let index = replayed.snapshot_index;
                found
                    .warnings
                    .push(format!("the newest .snap file is unusable; replayed the log from entry {index}"));
            }
            // A backup's database always lists the placeholder. The replay finds it only in a `.snap` file.
            if is_backup {
                replayed.membership = listed.clone();
                found.is_snapshot_outdated = true;
            }
            store_tree(buffer, &mut replayed.tree, release, &mut found.warnings)?;
            // The stored version can be too low. etcd 3.6 cannot raise the cluster version while it lists
            // members that no longer exist, so it may run at version 3.5 for years. The way in which this
            // member last published its name shows whether it ran 3.6 or later.
            let is_newer = matches!(occasion, Occasion::Start(id) | Occasion::ForcedStart(id) if replayed.newer_than_3_5.contains(&id));
            match if is_newer { release.max(Release::V36) } else { release } {
                _ if is_fresh_restore => from_v2_store(buffer, replayed, &listed)?,
                Release::V35 => match doubtful_learner(&replayed, &listed) {
                    Some(id) if matches!(occasion, Occasion::Start(_)) => {
                        return Err(Refusal::UpdatedLearner(id).into());
                    }
                    _ => from_v2_store(buffer, replayed, &listed)?,
                },
                Release::V36 => with_promotions(Membership { raft: replayed.membership.raft, ..listed }),
                Release::V37 => listed,
            }
        }
        Err(cause) if release == Release::V35 => return Err(Refusal::NoSnapshot(cause).into()),
        // etcd 3.6 and 3.7 have no v2 keys to lose, and 3.7 starts without a `.snap` file.
        Err(cause) => {
            found.is_snapshot_outdated = true;
            found
                .warnings
                .push(format!("no .snap file is usable, so the members are those of the database: {cause}"));
            listed
        }
    };
    // Raft has already adopted the snapshot's configuration, so that configuration must be the stored one.
    if occasion == Occasion::Snapshot {
        found.membership.raft = Roles::of(&files.log.conf_state);
    }
    match invalid_name(buffer)? {
        // Only warns: refusing a snapshot, a forced start or a restore would keep a cluster from recovering.
        Some(name) if !matches!(occasion, Occasion::Start(_)) || is_fresh_restore => {
            found.warnings.push(name.to_string())
        }
        Some(name) => return Err(name.into()),
        None => {}
    }
    let step = buffer.begin();
    meta::set_applied(&step, applied);
    // Invalidates the lease checkpoints: etcd 3.5 does not store the entries that clear them.
    step.delete(Table::Meta, meta::CHECKPOINT_TERM);
    step.delete(Table::Meta, meta::V2_STALE);
    Ok(())
}

/// The applied index with its term from the log: etcd 3.4 stores no term, and its restore leaves the old
/// cluster's.
fn applied_in_log(buffer: &Buffer, files: &RaftFiles<'_>) -> Result<Applied, EstablishError> {
    let Applied { index, term } = meta::applied(buffer)?;
    let log = files.log;
    let logged = match index == log.snapshot_index {
        true => Some(log.snapshot_term),
        false => files.entries.and_then(|entries| entries.term(index)),
    };
    Ok(Applied { index, term: logged.unwrap_or(term) })
}

/// The oldest release that can have written the database last. etcd 3.5 leaves the storage version of a newer
/// backup in place, but it sets the cluster version.
fn release(buffer: &Buffer) -> Result<Release, EstablishError> {
    let versions = [meta::storage_version(buffer)?, Members::open(buffer)?.cluster_version()];
    Ok(match versions.iter().flatten().filter_map(|version| meta::version_parts(version)).min() {
        Some((3, 6)) => Release::V36,
        Some(version) if version > (3, 6) => Release::V37,
        _ => Release::V35,
    })
}

/// Finds a member whose role depends on which patch release of etcd 3.5 ran. Early releases list a learner as
/// a voter once its URLs are updated, and then refuse to promote it, while raft keeps it a learner. There is
/// no doubt if the database lists the member as a learner with the new URLs, as only later releases do.
fn doubtful_learner(replayed: &Replayed, listed: &Membership) -> Option<MemberId> {
    let mut updated = replayed.updated_learners.iter().filter_map(|id| replayed.membership.members.get(id));
    let is_confirmed = |member: &Member| {
        listed
            .members
            .get(&member.id)
            .is_some_and(|stored| stored.is_learner && stored.peer_urls == member.peer_urls)
    };
    updated.find(|member| !is_confirmed(member)).map(|member| member.id)
}

/// The membership as etcd 3.5 sees it. Also stores its cluster version.
fn from_v2_store(
    buffer: &Buffer,
    replayed: Replayed,
    listed: &Membership,
) -> Result<Membership, EstablishError> {
    if let Some(version) = replayed.cluster_version {
        let members = Members::open(buffer)?;
        let step = buffer.begin();
        members.set_versions(&step, version);
    }
    let mut membership = replayed.membership;
    // The v2 store has an initial member's name only after that member has started.
    for member in membership.members.values_mut().filter(|member| member.name.is_empty()) {
        member.name = listed.members.get(&member.id).map(|listed| listed.name.clone()).unwrap_or_default();
    }
    Ok(membership)
}

/// Lists raft's voters as voters. etcd 3.5 did not store promotions in the database, and 3.6 makes up for
/// that at each start.
fn with_promotions(mut membership: Membership) -> Membership {
    for member in membership.members.values_mut() {
        member.is_learner &= !membership.raft.voters.contains(&member.id);
    }
    membership
}

/// Stores the replayed v2 tree.
///
/// etcd 3.6 silently drops the hidden keys and empty directories in a `.snap` file of 3.5. Members that have
/// written a newer file no longer have them, so they are dropped here too. The exception is a tree that the
/// database has at the same index: then oxetcd wrote it, and no etcd ran since.
fn store_tree(
    buffer: &Buffer,
    tree: &mut Tree,
    release: Release,
    warnings: &mut Vec<String>,
) -> Result<(), EstablishError> {
    let stored = V2Records::in_buffer(buffer)?.to_tree();
    warnings.extend(stored.as_ref().ok().and_then(|stored| lost_tree(stored, tree)));
    let is_ours = stored.is_ok_and(|stored| stored.is_in_use() && stored.index() == tree.index());
    if release != Release::V35 && !is_ours && !tree.has_visible_content() {
        if tree.holds_anything() {
            warnings.push(
                "dropped hidden v2 keys or empty v2 directories from before etcd 3.6, as that release does"
                    .to_owned(),
            );
        }
        *tree = Tree::untouched(tree.index());
    }
    Ok(V2Records::replace(buffer, tree)?)
}

/// A warning if the database has v2 data, and etcd's files know of no v2 write. The official `etcdutl`
/// restores a backup of oxetcd like that. The data cannot be kept: official members restored from the same
/// backup have an empty tree.
fn lost_tree(stored: &Tree, replayed: &Tree) -> Option<String> {
    (stored.holds_anything() && !replayed.is_in_use()).then(|| {
        let keys = stored.files("/1").iter().filter(|file| file.value.is_some()).count();
        format!(
            "dropped the database's v2 keys ({keys}) and any v2 users, because etcd's .snap file and log lack them; if the \
             official etcdutl has restored a backup of oxetcd here, restore it again with oxetcd's etcdutl to keep them"
        )
    })
}

/// The first user or role whose name is not UTF-8.
fn invalid_name(buffer: &Buffer) -> Result<Option<Refusal>, EstablishError> {
    let mut found = None;
    for (kind, table) in [("user", Table::AuthUsers), ("role", Table::AuthRoles)] {
        buffer.scan(table, &[], None, &mut |name, _| {
            if found.is_none() && std::str::from_utf8(name).is_err() {
                found = Some(Refusal::Name { kind, name: name.escape_ascii().to_string() });
            }
            ControlFlow::Continue(())
        })?;
    }
    Ok(found)
}

/// Writes what differs from the database's records.
fn store(buffer: &Buffer, membership: &Membership) -> Result<(), EstablishError> {
    let listed = Membership::listed_in(buffer)?;
    if (&listed.members, &listed.removed) != (&membership.members, &membership.removed) {
        Members::open(buffer)?.replace(
            &buffer.begin(),
            membership.members.clone(),
            membership.removed.clone(),
        );
    }
    let state = meta::conf_state(buffer)?.and_then(|json| crate::decode_conf_state(&json).ok());
    if state.is_none_or(|state| Roles::of(&state) != membership.raft) {
        meta::set_conf_state(&buffer.begin(), encode_state(&membership.raft.to_conf_state()));
    }
    Ok(())
}

// Repairs a membership that an earlier release of oxetcd took from etcd's stale records, and has stored
// since.
//
// The membership has two halves, the member list and raft's configuration, and here they disagree. Replaying
// the log from a snapshot in which they still agreed gives a third opinion.
//
// That release validated later changes against its wrong list, so a replay is a proof only if it confirms
// either the stored member list or the stored raft configuration. Otherwise nothing is changed.

/// The right membership as of entry `applied`, if the files prove it and adopting it is safe.
fn proven_repair(stored: &Membership, files: &RaftFiles<'_>, applied: u64) -> Option<Membership> {
    // Snapshots that were written since the takeover repeat the mismatch, so the replay skips them.
    let agrees = |found: &Membership| !found.members.is_empty() && found.mismatch().is_none();
    let replayed = files.replay(applied, stored, agrees).ok()??;
    let proof = replayed.membership;
    if proof.raft == stored.raft {
        // Only the list was wrong, and no quorum depends on that.
        return Some(proof);
    }
    // A repair is unsafe after a membership change: the stored configuration then no longer shows which
    // quorums committed the earlier entries.
    let is_safe = !replayed.has_changed && needed_true_majority(&stored.raft, &proof.raft);
    (is_safe && proof.raft == stored.listed_roles())
        .then(|| Membership { raft: proof.raft, ..stored.clone() })
}

/// Whether every quorum under the configuration `used` contains a majority of the voters of `right`. If not,
/// a minority may have committed an entry. Under the right configuration, the other members could overwrite
/// that entry, or may already have another in its place.
fn needed_true_majority(used: &Roles, right: &Roles) -> bool {
    let quorum = |roles: &Roles| roles.voters.len() / 2 + 1;
    // Only real members are counted: any other id cannot have acknowledged an entry.
    let members = used.voters.iter().filter(|id| right.has(**id)).count();
    let learners = used.voters.intersection(&right.learners).count();
    // Either no quorum could form at all, or a quorum that includes every miscounted learner still has enough
    // true voters.
    members < quorum(used) || quorum(used) >= quorum(right) + learners
}
