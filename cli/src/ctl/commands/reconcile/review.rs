//! Tells whether a scope is still in the state that somebody has reviewed.
//!
//! Leased keys come and go by themselves, so they are no part of that state. Neither are the cluster's limits.

use super::{
    error::{NamedKeys, ReconcileError},
    scope::Scope,
};
use crate::{args::Failure, ctl::commands::paging::Keys};
use oxetcd_api::mvccpb::KeyValue;
use oxetcd_client::Client;
use std::{fmt, hash::Hasher as _, num::ParseIntError, str::FromStr};
use twox_hash::XxHash3_64;

/// A hash of the reviewed keys, with their modification revisions and values. A revision alone names a state only
/// until a compaction or a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Fingerprint(u64);

impl fmt::Display for Fingerprint {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:016x}", self.0)
    }
}

impl FromStr for Fingerprint {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<Self, ParseIntError> {
        u64::from_str_radix(text, 16).map(Fingerprint)
    }
}

/// The state that `--if-unchanged-since` and `--fingerprint` name.
#[derive(Clone, Copy, Debug)]
pub(super) struct Review {
    pub(super) revision: i64,
    pub(super) fingerprint: Option<Fingerprint>,
}

/// Whether `kv` belongs to the state that is reviewed.
pub(super) fn is_reviewed(scope: &Scope, kv: &KeyValue) -> bool {
    kv.lease == 0 && !scope.reserves(&kv.key)
}

/// Reads the scope at `revision`, where 0 is the current revision, and passes each key to `visit`. Returns the
/// fingerprint, and the revision that was read.
pub(super) async fn scan(
    client: &Client,
    scope: &Scope,
    revision: i64,
    visit: &mut dyn FnMut(&KeyValue),
) -> Result<(Fingerprint, i64), Failure> {
    let mut hasher = XxHash3_64::new();
    let mut keys = scope.keys(client, revision);
    while let Some(kv) = keys.next().await? {
        visit(&kv);
        if is_reviewed(scope, &kv) {
            hasher.write(&kv.mod_revision.to_le_bytes());
            for bytes in [&kv.key, &kv.value] {
                hasher.write(&(bytes.len() as u64).to_le_bytes());
                hasher.write(bytes);
            }
        }
    }
    Ok((Fingerprint(hasher.finish()), keys.revision()))
}

impl Review {
    /// The fingerprint of the reviewed state. If none was given, it is computed from the history.
    pub(super) async fn fingerprint(self, client: &Client, scope: &Scope) -> Result<Fingerprint, Failure> {
        if let Some(fingerprint) = self.fingerprint {
            return Ok(fingerprint);
        }
        let revision = self.revision;
        let explain = |message| {
            format!(
                "cannot check --if-unchanged-since {revision} without the --fingerprint that its dry run has \
                 printed: {message}"
            )
        };
        let scanned = scan(client, scope, revision, &mut |_| {}).await;
        Ok(scanned.map_err(|failure| failure.reworded(explain))?.0)
    }

    /// The error for a scope that has changed. It names the keys, as far as the history tells them.
    pub(super) async fn conflict(self, client: &Client, scope: &Scope) -> ReconcileError {
        let changed = match self.changed_keys(client, scope).await {
            Ok(changed) => changed,
            Err(_) => self.written_keys(client, scope).await.unwrap_or_default(),
        };
        if changed.is_empty() {
            ReconcileError::NotAsReviewed(self.revision)
        } else {
            ReconcileError::ChangedSince(self.revision, changed)
        }
    }

    /// The keys that were written or deleted since the review. This needs the history.
    async fn changed_keys(self, client: &Client, scope: &Scope) -> Result<NamedKeys, Failure> {
        let mut changed = NamedKeys::default();
        let mut old_keys = scope.keys(client, self.revision);
        let mut new_keys = scope.keys(client, 0);
        let mut old = next_reviewed(&mut old_keys, scope).await?;
        let mut new = next_reviewed(&mut new_keys, scope).await?;
        while let Some(key) = [&old, &new].into_iter().flatten().map(|kv| &kv.key).min().cloned() {
            let before = old.take_if(|kv| kv.key == key).map(|kv| kv.mod_revision);
            let after = new.take_if(|kv| kv.key == key).map(|kv| kv.mod_revision);
            if before != after {
                changed.add(&key, 0);
            }
            if before.is_some() {
                old = next_reviewed(&mut old_keys, scope).await?;
            }
            if after.is_some() {
                new = next_reviewed(&mut new_keys, scope).await?;
            }
        }
        Ok(changed)
    }

    /// The live keys that were written since the review.
    async fn written_keys(self, client: &Client, scope: &Scope) -> Result<NamedKeys, Failure> {
        let mut written = NamedKeys::default();
        let mut keys = scope.keys(client, 0);
        while let Some(kv) = next_reviewed(&mut keys, scope).await? {
            if kv.mod_revision > self.revision {
                written.add(&kv.key, 0);
            }
        }
        Ok(written)
    }
}

async fn next_reviewed(keys: &mut Keys<'_>, scope: &Scope) -> Result<Option<KeyValue>, Failure> {
    loop {
        match keys.next().await? {
            Some(kv) if !is_reviewed(scope, &kv) => {}
            found => return Ok(found),
        }
    }
}
