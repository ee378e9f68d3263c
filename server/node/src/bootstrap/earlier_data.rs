//! Keeps a member from bootstrapping an empty cluster where something shows that there were data.
//!
//! A supervisor restarts a member whose disk or schema is gone, with the flags that once created the cluster. To
//! its clients, an empty store means that all keys were deleted, and that authentication is off.

use oxetcd_config::Config;
use oxetcd_datadir::Marker;

/// Looks for evidence in the data directory and among the backups, and describes it. `--force-new-cluster`
/// overrules all evidence.
pub async fn find(config: &Config) -> Option<String> {
    if config.member.force_new_cluster {
        return None;
    }
    // A build without the extra that has left this marker must respect it too.
    if let Some(datastore) = Marker::OnDatastore.note(&config.member.dir().snap()) {
        return Some(format!(
            "this member has served a cluster from the database {datastore} before. Check --datastore-endpoint, or wait \
             until the schema is restored"
        ));
    }
    let backups = config.delegated.backups.clone()?;
    tokio::task::spawn_blocking(move || backups.evidence()).await.ok()?
}
