//! `snapshot restore --datastore-endpoint`: fills an empty schema of a PostgreSQL database from a snapshot.

use super::{failed, stat};
use crate::{args::Failure, progress};
use indicatif::ProgressBar;
use oxetcd_datadir::RestoreSource;
use oxetcd_postgres::{Database, Settings};
use oxetcd_storage_cached::Restore;
use std::{ops::ControlFlow, path::Path};

/// Restores `snapshot`, which the user has named `path`, to the database at `url`.
pub(super) async fn run(
    path: &str,
    snapshot: &Path,
    url: &str,
    password_file: Option<&Path>,
    skip_hash_check: bool,
    bump_revision: u64,
) -> Result<(), Failure> {
    let settings = Settings::parse(url, password_file).map_err(failed)?;
    let datastore = settings.to_string();
    tracing::info!(path, datastore, "restoring snapshot");
    // Once for the checksum, and once for the copy.
    let bar = progress::known_bytes(2 * stat(snapshot).map_err(failed)?.len());
    let done = copy(snapshot, &settings, skip_hash_check, bump_revision, &bar).await;
    bar.finish_and_clear();
    let cluster_id = format!("{:x}", done?);
    tracing::info!(path, datastore, "cluster-id" = cluster_id, "restored snapshot");
    Ok(())
}

/// Returns the new cluster's id. The database is not changed before the snapshot is verified.
async fn copy(
    snapshot: &Path,
    settings: &Settings,
    skip_hash_check: bool,
    bump_revision: u64,
    bar: &ProgressBar,
) -> Result<u64, Failure> {
    let source =
        RestoreSource::open(snapshot, skip_hash_check, &mut |bytes| bar.inc(bytes)).map_err(failed)?;
    let contents = source.contents(bump_revision).map_err(failed)?;
    let database = Database::open_for_restore(settings).await.map_err(failed)?;
    let records = database.records();
    let mut restore = Restore::begin(&*records).map_err(failed)?;
    let copied = contents.visit(&mut |bytes| bar.inc(bytes), |table, key, value| {
        restore.put(table, key, value).map_or_else(ControlFlow::Break, ControlFlow::Continue)
    });
    match copied.map_err(failed)? {
        ControlFlow::Break(error) => Err(error),
        ControlFlow::Continue(()) => restore.finish(),
    }
    .map_err(failed)?;
    Ok(database.cluster_id())
}
