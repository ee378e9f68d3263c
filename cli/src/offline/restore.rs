//! `snapshot restore`: creates a data directory from a snapshot.

use super::{failed, refuse_corrupt};
use crate::{
    args::{Command, Failure, Flag, Invocation, Kind, Matches},
    compression::with_unpacked,
    exit,
    go::os_error,
    progress,
};
use oxetcd_config::{ClusterError, Url, bootstrap_members, parse_urls};
use oxetcd_datadir::{EngineDir, Member, Offline, Restore, bump, member_id, members::stored_members};
use oxetcd_fs::DataDir;
use std::{
    fs,
    path::{self, Path, PathBuf},
    time::SystemTime,
};

static DATA_DIR: Flag = Flag::text("data-dir", "", "data directory to create (default: <name>.etcd)");
static WAL_DIR: Flag = Flag::text("wal-dir", "", "WAL directory (default: inside the data directory)");
static INITIAL_CLUSTER: Flag = Flag::text(
    "initial-cluster",
    "default=http://localhost:2380",
    "members of the new cluster, as name=peer-url pairs",
);
static INITIAL_CLUSTER_TOKEN: Flag =
    Flag::text("initial-cluster-token", "etcd-cluster", "token that identifies the new cluster");
static PEER_URLS: Flag = Flag::text(
    "initial-advertise-peer-urls",
    "http://localhost:2380",
    "peer URLs that this member advertises",
);
static NAME: Flag = Flag::text("name", "default", "name of this member");
static SKIP_HASH_CHECK: Flag = Flag::switch(
    "skip-hash-check",
    "skip the checksum verification (for a database copied from a data directory)",
);
static MAP_SIZE: Flag = Flag::new(
    "initial-memory-map-size",
    Kind::Uint,
    "10737418240",
    "accepted and ignored: the database is not memory-mapped",
);
static BUMP_REVISION: Flag = Flag::new(
    "bump-revision",
    Kind::Uint,
    "0",
    "amount to add to the snapshot's latest revision; 0 keeps the history. Without this flag, the revision is \
     bumped above all that clients can have seen, and marked compacted",
);
static MARK_COMPACTED: Flag = Flag::switch(
    "mark-compacted",
    "mark the bumped revision as compacted (required with --bump-revision > 0, invalid without)",
);
static BACKEND: Flag = Flag::text(
    "backend",
    "",
    "storage engine to restore into: bolt (the default, which etcd can open), lmdb, rocksdb or sled",
);
static DATASTORE: Flag = Flag::text(
    "datastore-endpoint",
    "",
    "URL of a PostgreSQL database to restore into, instead of a data directory",
);
static PASSWORD_FILE: Flag = Flag::text("datastore-password-file", "", "file with the database password");

pub(crate) static RESTORE: Command = Command {
    usage: "<filename> --data-dir {output dir} [options]",
    example: "  etcdutl snapshot restore backup.db --data-dir restored",
    flags: &[
        &BACKEND,
        &BUMP_REVISION,
        &DATA_DIR,
        &DATASTORE,
        &PASSWORD_FILE,
        &PEER_URLS,
        &INITIAL_CLUSTER,
        &INITIAL_CLUSTER_TOKEN,
        &MAP_SIZE,
        &MARK_COMPACTED,
        &NAME,
        &SKIP_HASH_CHECK,
        &WAL_DIR,
    ],
    run: Some(|invocation| Box::pin(run(invocation))),
    ..Command::new("restore", "Restores a snapshot to a data directory")
};

pub(crate) async fn run(invocation: &mut Invocation) -> Result<(), Failure> {
    let bad_args = |message| Failure::new(exit::BAD_ARGS, message);
    let matches = &invocation.matches;
    if matches.args.len() != 1 {
        return Err(bad_args("snapshot restore requires exactly one argument"));
    }
    if matches.bool(&MARK_COMPACTED) != (matches.uint(&BUMP_REVISION) > 0) {
        return Err(bad_args("--mark-compacted required if --revision-bump > 0"));
    }
    check_member_database(Path::new(&matches.arg(0)))?;
    if matches.is_set(&DATASTORE) || matches.is_set(&PASSWORD_FILE) {
        return to_datastore(matches).await;
    }
    let name = matches.text(&NAME);
    let token = matches.text(&INITIAL_CLUSTER_TOKEN);
    let (me, members) = members(&matches.text(&INITIAL_CLUSTER), &name, &matches.text(&PEER_URLS), &token)?;
    let data_dir = matches.path(&DATA_DIR).unwrap_or_else(|| PathBuf::from(format!("{name}.etcd")));
    let wal_dir = matches.path(&WAL_DIR);
    let restore = Restore {
        snapshot: matches.arg(0).into(),
        wal_dir: DataDir::at(&data_dir).wal(wal_dir.as_deref()),
        data_dir,
        me,
        // The amount depends on the snapshot's content.
        bump_revision: 0,
        members,
        skip_hash_check: matches.bool(&SKIP_HASH_CHECK),
        backend: Some(matches.text(&BACKEND)).filter(|name| !name.is_empty()),
    };
    log_step("restoring snapshot", &restore);
    let execute = async |snapshot: &Path| {
        let bump_revision = bump_amount(matches, snapshot, restore.members.len() == 1);
        to_data_dir(matches, &Restore { snapshot: snapshot.to_owned(), bump_revision, ..restore.clone() })?;
        log_step("restored snapshot", &restore);
        if !matches.is_set(&INITIAL_CLUSTER) {
            warn_if_cluster_shrinks(snapshot);
        }
        Ok(())
    };
    with_unpacked(&restore.snapshot, Some(&restore.data_dir), execute).await
}

fn to_data_dir(matches: &Matches, restore: &Restore) -> Result<(), Failure> {
    let bytes = fs::metadata(&restore.snapshot)
        .map_err(|error| failed(format!("open {}: {}", restore.snapshot.display(), os_error(&error))))?
        .len();
    let bar = progress::known_bytes(2 * bytes);
    let done = match restore.members.len() > 1 && !is_bump_chosen(matches) {
        true => restore.execute_provisionally(&mut |more| bar.inc(more)),
        false => restore.execute(&mut |more| bar.inc(more)),
    };
    bar.finish_and_clear();
    done.map_err(failed)?;
    log_bump(matches, restore.bump_revision);
    for member in &restore.members {
        let id = format!("{:x}", member.id);
        let urls = &member.peer_urls;
        tracing::info!("added-peer-id" = id, "added-peer-peer-urls" = ?urls, "added member");
    }
    Ok(())
}

fn is_bump_chosen(matches: &Matches) -> bool {
    matches.is_set(&BUMP_REVISION) || matches.is_set(&MARK_COMPACTED)
}

/// The number of revisions to skip. `runs_once` is false if other members are restored from the same file.
fn bump_amount(matches: &Matches, snapshot: &Path, runs_once: bool) -> u64 {
    if is_bump_chosen(matches) {
        return matches.uint(&BUMP_REVISION);
    }
    let clock = runs_once.then(|| bump::clock(SystemTime::now()));
    // The restore reports a file that cannot be read, after it has verified the checksum.
    bump::safe_amount(snapshot, clock).unwrap_or(bump::MARGIN as u64)
}

fn log_bump(matches: &Matches, amount: u64) {
    if amount > 0 {
        tracing::info!("bump-amount" = amount, "bumping latest revision");
        tracing::info!("marking revision compacted");
    }
    if !is_bump_chosen(matches) {
        tracing::info!(
            "clients will see no revision twice, and older revisions are gone. To keep the history instead, restore \
             with --bump-revision 0"
        );
    }
}

/// Warns if the snapshot is of several members, since the default flags restore a cluster of one.
fn warn_if_cluster_shrinks(snapshot: &Path) {
    let count = stored_members(&Offline::File(snapshot.to_owned())).map_or(0, |members| members.len());
    if count > 1 {
        tracing::warn!(
            "the snapshot is of a cluster of {count} members, but without --initial-cluster it was restored as a cluster \
             of one member. To restore several, give each its --name, its --initial-advertise-peer-urls and the whole \
             --initial-cluster"
        );
    }
}

/// If `snapshot` is a member's `db`, refuses corrupt data, and warns if the data are in an engine's
/// directory. After a crash that file is missing, or outdated if an earlier release left it.
fn check_member_database(snapshot: &Path) -> Result<(), Failure> {
    let database = path::absolute(snapshot).ok().filter(|path| path.ends_with("db"));
    let Some(snap_dir) = database.as_deref().and_then(Path::parent) else { return Ok(()) };
    refuse_corrupt(snap_dir).map_err(failed)?;
    if let Some(engine) = EngineDir::found_in(snap_dir) {
        tracing::warn!(
            engine,
            "this member's db is current only after a clean stop; otherwise run `etcdutl convert --backend bolt` first"
        );
    }
    Ok(())
}

async fn to_datastore(matches: &Matches) -> Result<(), Failure> {
    let url = matches.text(&DATASTORE);
    if url.is_empty() {
        return Err(Failure::new(exit::BAD_ARGS, "--datastore-endpoint needs a URL"));
    }
    let local = [&DATA_DIR, &WAL_DIR, &BACKEND, &NAME, &INITIAL_CLUSTER, &INITIAL_CLUSTER_TOKEN, &PEER_URLS];
    if let Some(flag) = local.into_iter().find(|flag| matches.is_set(flag)) {
        let message = format!(
            "--{} cannot be used with --datastore-endpoint: restore once, and members join by starting",
            flag.name
        );
        return Err(Failure::new(exit::BAD_ARGS, message));
    }
    #[cfg(not(feature = "postgres"))]
    return Err(Failure::new(
        exit::BAD_FEATURE,
        "--datastore-endpoint needs a build with the cargo feature \"postgres\"",
    ));
    #[cfg(feature = "postgres")]
    {
        let (path, password_file) = (matches.arg(0), matches.path(&PASSWORD_FILE));
        let skip_hash_check = matches.bool(&SKIP_HASH_CHECK);
        let execute = async |snapshot: &Path| {
            let amount = bump_amount(matches, snapshot, true);
            super::restore_datastore::run(
                &path,
                snapshot,
                &url,
                password_file.as_deref(),
                skip_hash_check,
                amount,
            )
            .await?;
            log_bump(matches, amount);
            Ok(())
        };
        with_unpacked(path.as_ref(), None, execute).await
    }
}

fn log_step(what: &str, restore: &Restore) {
    let path = restore.snapshot.display().to_string();
    let data_dir = restore.data_dir.display().to_string();
    let wal_dir = restore.wal_dir.display().to_string();
    tracing::info!(path, "wal-dir" = wal_dir, "data-dir" = data_dir, "{what}");
}

/// The ID of the member `name`, and all members of the new cluster.
fn members(initial: &str, name: &str, advertised: &str, token: &str) -> Result<(u64, Vec<Member>), Failure> {
    let advertised = parse_urls(advertised).map_err(failed)?;
    let initial_members = bootstrap_members(initial, name, &advertised).map_err(|error| match error {
        // etcdutl prints it without the server's prefix.
        ClusterError::Url(error) => failed(error),
        error => failed(error),
    })?;
    let member = |(name, urls): (String, Vec<Url>)| {
        let peer_urls: Vec<String> = urls.iter().map(Url::to_string).collect();
        Member { id: member_id(&peer_urls, token).get(), name, peer_urls, ..Member::default() }
    };
    let members: Vec<Member> = initial_members.into_iter().map(member).collect();
    let me = members
        .iter()
        .find(|member| member.name == name)
        .expect("the initial members include this member")
        .id;
    Ok((me, members))
}

#[cfg(test)]
mod tests {
    use super::members;
    use std::net::ToSocketAddrs as _;

    fn check(cluster: &str, name: &str, advertised: &str) -> String {
        members(cluster, name, advertised, "token").err().and_then(|error| error.message).unwrap_or_default()
    }

    #[test]
    fn a_host_name_matches_its_address() {
        let address = ("localhost", 1).to_socket_addrs().unwrap().next().unwrap();
        assert_eq!(check("m=http://localhost:1", "m", &format!("http://{address}")), "");
        assert_eq!(check(&format!("m=HTTP://{address}"), "m", "http://localhost:1"), "");
    }

    #[test]
    fn member_name_and_urls_must_match_initial_cluster() {
        let a = "http://127.0.0.1:1";
        let b = "http://127.0.0.1:2";
        assert_eq!(check(&format!("m={a},n={b}"), "m", a), "");
        assert_eq!(check(&format!("m={b},m={a}"), "m", &format!("{a},{b}")), "");
        let unknown = "couldn't find local name \"x\" in the initial cluster configuration";
        assert_eq!(check(&format!("m={a}"), "x", a), unknown);
        assert!(
            check(&format!("m={a}"), "m", b).starts_with("--initial-cluster has m=http://127.0.0.1:1 but")
        );
        assert!(
            check(&format!("m={a}"), "m", &format!("{a},{b}"))
                .starts_with("--initial-advertise-peer-urls has")
        );
        assert!(check(&format!("m={a},n={a}"), "m", a).ends_with("has duplicate url"));
        assert!(check("m", "m", a).starts_with("URL scheme must be"));
    }
}
