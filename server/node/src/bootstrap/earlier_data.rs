//! Keeps a member from bootstrapping an empty cluster where something shows that there were data.
//!
//! A supervisor restarts a member whose disk or schema is gone, with the flags that once created the cluster. To
//! its clients, an empty store means that all keys were deleted, and that authentication is off.

use crate::EarlierData;
use oxetcd_archive::Store;
use oxetcd_config::Config;
use oxetcd_datadir::Marker;
use oxetcd_fs::make_dir;
use std::{path::Path, time::Duration};

/// An archive that does not answer within this time shows nothing. It must not keep a new cluster from starting.
pub(crate) const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(5);

/// Looks for evidence in the data directory and in the archive. Every cluster there counts, whatever its id: a
/// restore with a new token gives a cluster another id than its flags would. `--force-new-cluster` overrules
/// all evidence.
pub(crate) async fn find(config: &Config) -> Option<EarlierData> {
    if config.member.force_new_cluster {
        return None;
    }
    if let Some(datastore) = Marker::OnDatastore.note(&config.member.data_dir.join("member/snap")) {
        return Some(EarlierData::Served { datastore });
    }
    let url = config.archive.as_ref()?.url.clone();
    let list = move || Store::open(&url)?.has_data(ARCHIVE_TIMEOUT);
    tokio::task::spawn_blocking(list).await.ok()?.ok()?.then_some(EarlierData::Archive)
}

/// Notes in the data directory that this member serves from `datastore`. Such a member needs no directory, so
/// the default one is not created, and a failure is no error.
#[cfg_attr(not(feature = "postgres"), expect(dead_code))]
pub(super) fn note_datastore(config: &Config, datastore: &str) {
    let dir = &config.member.data_dir;
    if dir.exists() || dir != Path::new(&format!("{}.etcd", config.member.name)) {
        let made = make_dir(dir).and_then(|()| make_dir(&dir.join("member")));
        let _ = made.and_then(|()| Marker::OnDatastore.store(&dir.join("member/snap"), datastore));
    }
}
