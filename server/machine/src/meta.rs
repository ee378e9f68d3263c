//! The member's metadata in table `meta`: applied index, raft configuration and storage version.
//!
//! The applied index is written in the same step as the data that it covers. After a crash the log is
//! replayed from there, so every entry is applied exactly once.

use oxetcd_storage::{Batch, Buffer, Engine, Result, Step, Table};

const APPLIED_INDEX: &[u8] = b"consistent_index";
const APPLIED_TERM: &[u8] = b"term";
const CONF_STATE: &[u8] = b"confState";
/// Key of the cluster version, in table `cluster`.
pub(crate) const CLUSTER_VERSION: &[u8] = b"clusterVersion";
/// Key of the storage version.
pub const STORAGE_VERSION: &[u8] = b"storageVersion";
/// Key that marks a database which etcd may have written last, or which came from another member. etcd does
/// not keep all records up to date, such as those of the v2 tree. They are rebuilt from the snapshot file and
/// the log, and this key is then deleted.
pub const V2_STALE: &[u8] = b"staleV2Records";
/// Key of the term in which the stored lease checkpoints were logged. Without it the checkpoints are ignored.
pub const CHECKPOINT_TERM: &[u8] = b"leaseCheckpointTerm";
/// The first storage version that is recorded in the database.
const FIRST_RECORDED_VERSION: (u64, u64) = (3, 6);

/// Index and term of the last applied entry; 0, 0 for a new member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Applied {
    /// Index of the entry.
    pub index: u64,
    /// Its term.
    pub term: u64,
}

pub(crate) fn number(value: Option<bytes::Bytes>) -> u64 {
    value.map_or(0, |value| decode_number(&value))
}

/// Decodes a big-endian number. A value that is not eight bytes long reads as 0, as a missing one does.
fn decode_number(value: &[u8]) -> u64 {
    value.try_into().map_or(0, u64::from_be_bytes)
}

/// The metadata as collected by a scan of the whole table, in a database file or a checkpoint.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Notes {
    /// The last applied entry.
    pub applied: Applied,
    /// The voters and learners as JSON.
    pub conf_state: Option<Vec<u8>>,
    /// The storage version.
    pub storage_version: Option<String>,
}

impl Notes {
    /// Reads one record of the table, ignoring unknown keys.
    pub fn take(&mut self, key: &[u8], value: &[u8]) {
        match key {
            APPLIED_INDEX => self.applied.index = decode_number(value),
            APPLIED_TERM => self.applied.term = decode_number(value),
            CONF_STATE => self.conf_state = Some(value.to_vec()),
            STORAGE_VERSION => self.storage_version = Some(String::from_utf8_lossy(value).into_owned()),
            _ => {}
        }
    }

    /// Adds the metadata to `batch`. Without a storage version, the stored one is left unchanged.
    pub fn put_into(&self, batch: &mut Batch) {
        batch.put(Table::Meta, APPLIED_INDEX, self.applied.index.to_be_bytes().to_vec());
        batch.put(Table::Meta, APPLIED_TERM, self.applied.term.to_be_bytes().to_vec());
        if let Some(json) = &self.conf_state {
            batch.put(Table::Meta, CONF_STATE, json.clone());
        }
        if let Some(version) = &self.storage_version {
            batch.put(Table::Meta, STORAGE_VERSION, version.clone().into_bytes());
        }
    }
}

/// The last applied entry, including uncommitted changes.
///
/// # Errors
/// When the engine cannot be read.
pub fn applied(buffer: &Buffer) -> Result<Applied> {
    let read = |key| buffer.get(Table::Meta, key).map(number);
    Ok(Applied { index: read(APPLIED_INDEX)?, term: read(APPLIED_TERM)? })
}

/// The last applied entry committed to the engine. The write buffer may be ahead.
///
/// # Errors
/// When the engine cannot be read.
pub fn applied_in(engine: &dyn Engine) -> Result<Applied> {
    let read = |key| engine.get(Table::Meta, key).map(number);
    // The index is read first, so a commit between the two reads can only make the term too new, never the
    // index.
    Ok(Applied { index: read(APPLIED_INDEX)?, term: read(APPLIED_TERM)? })
}

/// Stores `applied`, in the step whose changes it covers.
pub fn set_applied(step: &Step<'_>, applied: Applied) {
    step.put(Table::Meta, APPLIED_INDEX, applied.index.to_be_bytes().to_vec());
    step.put(Table::Meta, APPLIED_TERM, applied.term.to_be_bytes().to_vec());
}

/// The voters and learners as JSON, in etcd's form; `None` for a new member.
///
/// # Errors
/// When the engine cannot be read.
pub fn conf_state(buffer: &Buffer) -> Result<Option<bytes::Bytes>> {
    buffer.get(Table::Meta, CONF_STATE)
}

/// Stores the voters and learners, as JSON.
pub fn set_conf_state(step: &Step<'_>, json: Vec<u8>) {
    step.put(Table::Meta, CONF_STATE, json);
}

/// The storage version (`3.7.0`); `None` for a new member.
///
/// # Errors
/// When the engine cannot be read.
pub fn storage_version(buffer: &Buffer) -> Result<Option<String>> {
    let text = |value: bytes::Bytes| String::from_utf8_lossy(&value).into_owned();
    match buffer.get(Table::Meta, STORAGE_VERSION)? {
        Some(named) => Ok(Some(text(named))),
        // etcd 3.5 and older store no storage version, so it is inferred from the cluster version.
        None => Ok(buffer
            .get(Table::Cluster, CLUSTER_VERSION)?
            .map(text)
            .filter(|version| is_unrecorded(version))
            .map(|version| storage_version_under(&version).to_owned())),
    }
}

/// The storage version that `cluster_version` implies. Anything below 3.6, including the provisional 3.0,
/// gives 3.5.
pub(crate) fn storage_version_under(cluster_version: &str) -> &str {
    if is_unrecorded(cluster_version) { "3.5.0" } else { cluster_version }
}

/// Whether `version` is older than 3.6, and so stores no storage version.
fn is_unrecorded(version: &str) -> bool {
    version_parts(version).is_some_and(|version| version < FIRST_RECORDED_VERSION)
}

/// Sets the storage version to the cluster version. Version 3.5 is represented by the key's absence.
pub fn follow_cluster_version(step: &Step<'_>, version: &str) {
    if is_unrecorded(version) {
        step.delete(Table::Meta, STORAGE_VERSION);
    } else {
        set_storage_version(step, version);
    }
}

/// Major and minor of a version such as `3.7.0`.
pub fn version_parts(version: &str) -> Option<(u64, u64)> {
    oxetcd_gotext::version::major_minor(version)
}

/// Stores the storage version.
pub fn set_storage_version(step: &Step<'_>, version: &str) {
    step.put(Table::Meta, STORAGE_VERSION, version.as_bytes().to_vec());
}
