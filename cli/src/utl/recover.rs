//! `recover --dry-run`: after quorum loss, shows which member to recover from and which entries that would
//! lose.

use super::{failed, usage, wait, with_wal_advice};
use crate::{
    args::{Command, Failure, Flag, Invocation, Kind},
    go::quote::quote,
    offline::{ReadError, refuse_damaged},
    print::Output,
};
use jiff::Timestamp;
use oxetcd_datadir::{
    Finding, Loss, Marker, Offline, Recovery, Survivor, Window, read_applied_index, short_log_end,
};
use oxetcd_fs::DataDir;
use oxetcd_mvcc::Store;
use std::{
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

static DATA_DIR: Flag = Flag::new(
    "data-dir",
    Kind::List,
    "",
    "data directory of a stopped surviving member; repeat for each (required)",
);
static WAL_DIR: Flag = Flag::new(
    "wal-dir",
    Kind::List,
    "",
    "WAL directory, if a member ran with --wal-dir; give one for each --data-dir, in the same order",
);
static DRY_RUN: Flag =
    Flag::switch("dry-run", "only report what would be lost (required; there is no other mode)");

pub(super) static RECOVER: Command = Command {
    example: "  etcdutl recover --dry-run --data-dir m1.etcd --data-dir m2.etcd",
    long: "Reads the logs of the surviving members of a cluster that has lost its quorum, and prints for each which \
           entries would be lost by restarting it with `etcd --force-new-cluster`. Modifies nothing. The official \
           etcdutl has no such command.",
    flags: &[&DATA_DIR, &DRY_RUN, &WAL_DIR],
    run: Some(|invocation| Box::pin(run(invocation))),
    ..Command::new("recover", "Shows what recovery from quorum loss would discard")
};

/// A surviving member's log, applied index and revision.
struct MemberState {
    survivor: Survivor,
    applied: u64,
    revision: i64,
}

impl MemberState {
    fn snap_dir(&self) -> PathBuf {
        DataDir::at(&self.survivor.data_dir).snap()
    }

    /// Whether the member stopped because its data differed from that of the majority.
    fn has_diverged(&self) -> bool {
        let dir = self.snap_dir();
        let markers = [Marker::Disputed, Marker::Diverged, Marker::ConflictingLog];
        Finding::DiffersFromMajority.exists(&dir) || markers.iter().any(|marker| marker.exists(&dir))
    }
}

async fn run(invocation: &mut Invocation) -> Result<(), Failure> {
    let paths = |flag| -> Vec<PathBuf> {
        invocation.matches.list(flag).into_iter().filter(|dir| !dir.is_empty()).map(PathBuf::from).collect()
    };
    let dirs = paths(&DATA_DIR);
    let wal_dirs = paths(&WAL_DIR);
    if dirs.is_empty() {
        return Err(usage(invocation, "required flag(s) \"data-dir\" not set"));
    }
    if !invocation.matches.bool(&DRY_RUN) {
        let advice = "required flag(s) \"dry-run\" not set: to recover, start the member of your choice with \
                      `etcd --force-new-cluster`";
        return Err(usage(invocation, advice));
    }
    if !wal_dirs.is_empty() && wal_dirs.len() != dirs.len() {
        let advice = "give one --wal-dir for each --data-dir, in the same order; a member without that flag has its WAL in \
                      member/wal of its data directory";
        return Err(usage(invocation, advice));
    }
    let wait = wait(invocation);
    let mut members = Vec::new();
    for (at, dir) in dirs.iter().enumerate() {
        let wal_dir = wal_dirs.get(at).map(PathBuf::as_path);
        let member = inspect(dir, wal_dir, wait);
        members.push(member.map_err(|error| failed(with_wal_advice(error, dir, wal_dir)))?);
    }
    let out = &invocation.out;
    let recovery = assess(&members)?;
    let cluster_id = members[0].survivor.cluster_id;
    out.line(format_args!(
        "cluster {cluster_id:x}: {} voters, {} members inspected",
        recovery.voters,
        members.len()
    ));
    if members.iter().any(MemberState::has_diverged) {
        return show_histories(out, members);
    }
    out.line(if recovery.is_complete {
        "these logs contain every acknowledged write"
    } else {
        "WARNING: too few members were inspected to find every acknowledged write; entries that only the missing \
         members had are not counted below"
    });
    for (at, (one, loss)) in members.iter().zip(&recovery.losses).enumerate() {
        show(out, one, loss, if at == recovery.best { "   <- loses least" } else { "" });
        if loss.lost.is_empty() && loss.in_doubt.is_empty() {
            out.line("    nothing in these logs is lost");
        }
    }
    Ok(())
}

fn assess(members: &[MemberState]) -> Result<Recovery, Failure> {
    let applied: Vec<u64> = members.iter().map(|one| one.applied).collect();
    let survivors: Vec<Survivor> = members.iter().map(|one| one.survivor.clone()).collect();
    Recovery::assess(&survivors, &applied).map_err(failed)
}

/// Reports on diverged members separately, because equal indexes of two histories hold different entries.
fn show_histories(out: &Output, members: Vec<MemberState>) -> Result<(), Failure> {
    out.line(
        "WARNING: a member has diverged from the majority. It is either damaged, or has writes that the others lack, because they were wiped, \
         restored or rolled back. Keep all data directories, and see \"A diverged member\" in docs/recovery.md",
    );
    let (diverged, others): (Vec<_>, Vec<_>) = members.into_iter().partition(MemberState::has_diverged);
    for (side, name, opposite) in
        [(diverged, "diverged", "the majority"), (others, "not diverged", "a diverged member")]
    {
        if side.is_empty() {
            continue;
        }
        for (one, loss) in side.iter().zip(&assess(&side)?.losses) {
            show(out, one, loss, &format!("   <- {name}"));
            out.line(format_args!("    lost: any writes that only {opposite} has"));
            let finding = Finding::DiffersFromMajority.path(&one.snap_dir());
            if finding.exists() {
                out.line(format_args!("    first delete {}", finding.display()));
            }
        }
    }
    Ok(())
}

fn inspect(dir: &Path, wal_dir: Option<&Path>, wait: Duration) -> Result<MemberState, ReadError> {
    refuse_damaged(&DataDir::at(dir).snap())?;
    let survivor = Survivor::from_wal(dir, wal_dir).map_err(|error| match error.is_damaged_log() {
        true => ReadError::DamagedLog(Box::new(error)),
        false => error.into(),
    })?;
    // A member that never applied an entry has no database.
    let buffer = match DataDir::at(dir).snap().is_dir() {
        true => Some(Offline::find_read_only(dir, wait)?.open_buffer(wait)?),
        false => None,
    };
    let applied = buffer.as_deref().map_or(Ok(0), read_applied_index)?;
    Offline::check_reaches(&DataDir::at(dir).snap(), applied, survivor.snapshot_index)?;
    let committed = applied.max(survivor.committed);
    if let Some(last) = short_log_end(survivor.snapshot_index, &survivor.entries, committed) {
        return Err(ReadError::ShortLog { data_dir: dir.to_owned(), committed, last });
    }
    let Some(buffer) = buffer else { return Ok(MemberState { survivor, applied, revision: 0 }) };
    let (store, _compaction) = Store::open(buffer, &mut |_, _| {})?;
    Ok(MemberState { survivor, applied, revision: store.revision() })
}

fn show(out: &Output, one: &MemberState, loss: &Loss, remark: &str) {
    let survivor = &one.survivor;
    let (last_term, last_index) = survivor.last();
    out.line("");
    out.line(format_args!("{}: member {:x}{remark}", survivor.data_dir.display(), survivor.member_id));
    out.line(format_args!(
        "  log: last entry {last_index} of term {last_term}, known to be committed up to {}, last written {}",
        loss.committed,
        survivor.written.map_or_else(|| "at an unknown time".to_owned(), format_age)
    ));
    out.line(format_args!("  data: revision {}, applied up to entry {}", one.revision, one.applied));
    out.line("  with --force-new-cluster:");
    window(out, "lost, although acknowledged", &loss.lost);
    window(out, "lost, possibly acknowledged", &loss.in_doubt);
}

fn window(out: &Output, what: &str, window: &Window) {
    if window.is_empty() {
        return;
    }
    out.line(format_args!(
        "    {what}: entries {} to {} ({} entries, {} change keys)",
        window.first,
        window.last,
        window.len(),
        window.changes
    ));
    if window.unseen > 0 {
        out.line(format_args!(
            "      {} entries are no longer in any log, only applied in another member's database",
            window.unseen
        ));
    }
    let keys: Vec<String> = window.keys.iter().filter(|key| !key.is_empty()).map(quote).collect();
    if !keys.is_empty() {
        let more = if window.changes > keys.len() { ", ..." } else { "" };
        out.line(format_args!("      keys: {}{more}", keys.join(", ")));
    }
}

/// Formats a time as its age and its Unix time.
fn format_age(time: SystemTime) -> String {
    let time = Timestamp::try_from(time).unwrap_or_default();
    let ago_s = Timestamp::now().duration_since(time).as_secs().max(0);
    format!("{ago_s} s ago (unix time {})", time.as_second())
}
