//! Recovery instructions that end the error messages of a member whose data cannot be used.

use oxetcd_datadir::{Finding, Marker, checksum_file, index_cache::IndexCache};
use oxetcd_machine::MemberId;
use std::path::Path;

/// The directory of the database, relative to the data directory.
const SNAP_DIR: &str = "member/snap";

/// How to replace member `id`, with and without a quorum. The manual has the same steps.
pub(crate) fn replace_member(id: MemberId) -> String {
    format!(
        "Move its data dir aside and keep it. If the other members have a quorum, run `etcdctl member remove {id:x}` \
         and `etcdctl member add`, and start it with a new data dir and --initial-cluster-state=existing. If they \
         cannot regain one, stop them, copy their data dirs, find the best with `etcdutl recover --dry-run`, start \
         that member once with --force-new-cluster, and add the others to it. If no data dir is intact, restore a backup"
    )
}

/// What follows from a stored `finding`, and how to overrule it. Deleting its file alone would only make the
/// check find it again.
pub(crate) fn overrule(finding: Finding, snap_dir: &Path) -> String {
    let skip_check = match finding {
        Finding::DiffersFromMajority => {
            "start it once with --force-new-cluster, after stopping the others".to_owned()
        }
        Finding::CacheMismatch => IndexCache::path_beside(snap_dir).display().to_string(),
        Finding::ChecksumMismatch => return checksum_file::advice(snap_dir),
    };
    format!(
        "It serves nothing until its data are replaced, or the same check confirms them (to serve them anyway, delete {} and {skip_check})",
        finding.path(snap_dir).display()
    )
}

/// Names the file of `marker`, for messages that do not know the path of the data directory.
pub(crate) fn marker_path(marker: Marker) -> String {
    format!("{} in its data dir", marker.path(Path::new(SNAP_DIR)).display())
}

/// Names the file of `finding`, as [`marker_path`] does for a marker.
pub(crate) fn finding_path(finding: Finding) -> String {
    format!("{} in its data dir", finding.path(Path::new(SNAP_DIR)).display())
}

/// Recovery instructions for a damaged WAL.
pub(crate) const DAMAGED_LOG: &str = "Keep a copy of the data dir. If the other members have a quorum, run `etcdctl member remove` \
     and `etcdctl member add`, and start it with a new data dir and --initial-cluster-state=existing. Otherwise, to continue \
     alone from its database, which may lack the last writes, make a new data dir with `etcdutl snapshot restore \
     --skip-hash-check DATA_DIR/member/snap/db`. Give that command a new --data-dir, this member's --name and \
     --initial-advertise-peer-urls, and an --initial-cluster that lists only this member. With any engine but bolt, run \
     `etcdutl convert --backend bolt` first. The memory engine has no database: restore a backup";

/// Recovery instructions for a database that cannot be loaded.
pub(crate) const DAMAGED_DATABASE: &str = "Keep a copy of the data dir. If the member last stopped cleanly on an engine with \
     its own directory, and member/snap/db is there, that file has all data: move that engine's directory out of member/snap. \
     Else, if the other members have a quorum, run `etcdctl member remove` and `etcdctl member add`, and start it with a new data dir and \
     --initial-cluster-state=existing. Otherwise restore a backup";

/// Recovery instructions for a running member whose member list and raft configuration disagree.
/// docs/moving.md has the same steps.
pub(crate) fn fix_mismatch(mismatch: &oxetcd_datadir::members::Mismatch) -> String {
    let surplus = mismatch.surplus().map(|ids| {
        format!("If {ids} are former members or learners, remove them with `etcdctl member remove`. ")
    });
    format!(
        "Quorums may be counted wrongly. Compare `etcdctl endpoint hashkv --cluster`, and run `etcdctl snapshot save` at each member. \
         Change no membership until all members run this release. {}If then a majority does not report this, replace the others one by \
         one, with new data dirs. Otherwise stop all members, and make their new data dirs from one snapshot with `etcdutl snapshot \
         restore`; for a member that does not serve, DATA_DIR/member/snap/db with --skip-hash-check is one (with any engine but \
         bolt, run `etcdutl convert --backend bolt` first)",
        surplus.unwrap_or_default()
    )
}
