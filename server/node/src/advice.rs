//! Recovery instructions that end the error messages of a member whose data cannot be used.

/// How to replace member `id`, with and without a quorum. docs/recovery.md has the same steps.
pub(crate) fn replace_member(id: u64) -> String {
    format!(
        "Move its data dir aside and keep it. If the other members have a quorum, run `etcdctl member remove {id:x}` \
         and `etcdctl member add`, and start it with a new data dir and --initial-cluster-state=existing. If they \
         cannot regain one, stop them, copy their data dirs, find the best with `etcdutl recover --dry-run`, start \
         that member once with --force-new-cluster, and add the others to it. If no data dir is intact, restore a backup"
    )
}

/// The ways out of a damaged log.
pub(crate) const DAMAGED_LOG: &str = "Keep a copy of the data dir. If the other members have a quorum, run `etcdctl member remove` \
     and `etcdctl member add`, and start it with a new data dir and --initial-cluster-state=existing. Otherwise, to continue \
     alone from its database, which may lack the last writes, make a new data dir with `etcdutl snapshot restore \
     --skip-hash-check DATA_DIR/member/snap/db` (with lmdb, sled or rocksdb, run `etcdutl convert --backend bolt` first). The \
     memory engine has no database: restore a backup";

/// The ways out of a database that cannot be loaded.
pub(crate) const DAMAGED_DATABASE: &str = "Keep a copy of the data dir. If the member last stopped cleanly on lmdb, sled or \
     rocksdb, member/snap/db has all data: move that engine's directory out of member/snap. Else, if the other members have a \
     quorum, run `etcdctl member remove` and `etcdctl member add`, and start it with a new data dir and \
     --initial-cluster-state=existing. Otherwise restore a backup";
