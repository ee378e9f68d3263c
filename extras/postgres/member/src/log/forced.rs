//! Keeps a forgotten `--force-new-cluster` from lifting a halt.
//!
//! A *halt* is a mark in the external database that keeps all members from serving after it has lost commits.
//! The flag lifts the halt, and so accepts a loss that an operator has seen. If the flag stays in a member's
//! configuration, a supervisor's restart would accept the next loss too. Members have no disk on which to
//! note that the flag was used. So the halt itself records that a member already had the flag, and the flag
//! does not lift such a halt. The record is a suffix of the halt's reason, which any release can show.

use crate::DatastoreError;
use oxetcd_datastore::{Batch, Claim, Evidence, Head, LogStore, StoreFuture};
use oxetcd_storage_cached::CachedEngine;
use std::sync::Arc;

/// A log whose halts record the flag, if this member has it or has seen it on another.
pub(crate) struct RecordingFlag {
    pub(crate) log: Arc<dyn LogStore>,
    pub(crate) engine: Arc<CachedEngine>,
}

impl LogStore for RecordingFlag {
    fn halt_if_behind(&self, evidence: Evidence, reason: String) -> StoreFuture<'_, Option<String>> {
        if !self.engine.has_forced_reader() {
            return self.log.halt_if_behind(evidence, reason);
        }
        Box::pin(async move {
            let own = reason.clone() + DatastoreError::FORCED_SUFFIX;
            match self.log.halt_if_behind(evidence, own.clone()).await? {
                // The caller recognizes its own halt by the reason.
                Some(stored) if stored == own => Ok(Some(reason)),
                // Another member, which does not know of the flag, has halted the cluster first. The suffix
                // is added to its reason.
                Some(stored) if DatastoreError::is_lifted_by_flag(&stored) => {
                    let amended = Some(stored + DatastoreError::FORCED_SUFFIX);
                    self.log.set_halted(amended.clone()).await?;
                    Ok(amended)
                }
                stored => Ok(stored),
            }
        })
    }

    fn head(&self) -> StoreFuture<'_, Head> {
        self.log.head()
    }

    fn claim(&self, claim: Claim) -> StoreFuture<'_, Option<Head>> {
        self.log.claim(claim)
    }

    fn append(&self, batch: Batch) -> StoreFuture<'_, Option<u64>> {
        self.log.append(batch)
    }

    fn resign(&self, term: u64) -> StoreFuture<'_, ()> {
        self.log.resign(term)
    }

    fn read(&self, after: u64, through: u64) -> StoreFuture<'_, Vec<Batch>> {
        self.log.read(after, through)
    }

    fn set_halted(&self, reason: Option<String>) -> StoreFuture<'_, ()> {
        self.log.set_halted(reason)
    }

    fn reconnect(&self) {
        self.log.reconnect();
    }
}
