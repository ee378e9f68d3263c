//! Applies committed log entries to the state machine, in batches.
//!
//! An [`ApplyBatch`] is one batch. It holds one *step* of the write buffer, which is a group of changes that reaches
//! the storage engine in a single commit. The *applied index*, the index of the last completely applied
//! entry, is written in the same step as the records, leases, alarms and members. After a crash the member
//! replays its log from the stored applied index, so no entry is lost or applied twice.
//!
//! Every member applies the same entries and must reach the same state. An entry can therefore fail in two
//! ways, which must never be confused:
//!
//! * An [`ApplyError`], such as a missing lease or permission, depends only on the entry and on replicated
//!   state. Every member gets it. The entry counts as applied, and the error is its response.
//! * A [`Failure`] is local, such as a disk error. The other members may have applied the entry, so skipping
//!   it would make this member diverge. The member stops instead, and applies the entry again after a
//!   restart.
//!
//! The store has no rollback. If an engine error or a panic interrupts an entry halfway, the whole step is
//! discarded, and all entries of the batch are replayed from the log.

use crate::{
    ApplyError, Downgrade, Effects, Failure, Kind, Machine, MemberChange, MemberId, Outcome, Permissions,
    Response, auth, bump, go_strings,
    kind::Request,
    meta::{self, Applied},
    v2_apply, v2_request,
};
use bytes::Bytes;
use oxetcd_api::{
    EventBatch, LeaseId,
    etcdserverpb::{
        AlarmMember, AlarmRequest, AlarmResponse, AlarmType, CompactionRequest, CompactionResponse,
        InternalRaftRequest, LeaseCheckpointRequest, LeaseGrantRequest, LeaseGrantResponse,
        LeaseRevokeRequest, LeaseRevokeResponse, RequestHeader, ResponseHeader, TxnRequest,
        alarm_request::AlarmAction,
    },
};
use oxetcd_auth::AuthError;
use oxetcd_lease::{LeaseBook, LeaseError};
use oxetcd_mvcc::{LeaseBinding, Ranges};
use oxetcd_storage::Step;
use parking_lot::Mutex;
use prost::Message;

/// A batch of entries whose changes reach the engine atomically. Dropping it stores the applied index.
pub struct ApplyBatch<'a> {
    machine: &'a Machine,
    step: Step<'a>,
    /// The lease book. It is locked for one operation at a time, so that a renewal never waits for a whole
    /// batch.
    leases: &'a Mutex<LeaseBook>,
    now_ms: u64,
    /// The last completely applied entry; `None` until this batch has applied one.
    applied: Option<Applied>,
}

/// Forwards the store's lease attachments to the lease book.
struct Bindings<'a>(&'a Mutex<LeaseBook>);

impl LeaseBinding for Bindings<'_> {
    fn exists(&self, id: LeaseId) -> bool {
        self.0.lock().contains(id)
    }

    fn lease_of(&self, key: &[u8]) -> Option<LeaseId> {
        // The book knows every attachment, so a missing one means lease 0 (none). Returning `None` would make
        // the store read the key's record.
        Some(self.0.lock().lease_of(key).unwrap_or(0))
    }

    fn attach(&mut self, id: LeaseId, key: &[u8]) {
        // With `ignore_lease`, a key of restored data can keep naming a lease that is gone. It then stays unattached, as in etcd.
        let _ = self.0.lock().attach(id, key);
    }

    fn detach(&mut self, _: LeaseId, key: &[u8]) {
        self.0.lock().detach(key);
    }
}

/// The lease bindings during a revocation, which detach nothing. The keys are detached afterwards in the
/// lease book's own order, which is faster.
struct Revoking(LeaseId);

impl LeaseBinding for Revoking {
    fn exists(&self, id: LeaseId) -> bool {
        id == self.0
    }

    fn lease_of(&self, _: &[u8]) -> Option<LeaseId> {
        Some(self.0)
    }
}

/// The number of keys that a revocation detaches each time it locks the lease book. Renewals run in between.
const DETACH_KEYS: usize = 512;

impl Machine {
    /// Begins a batch at `now_ms` of the member's clock. Blocks while another step is open. The time only
    /// sets the deadlines of new leases, which are not replicated.
    pub fn begin(&self, now_ms: u64) -> ApplyBatch<'_> {
        ApplyBatch {
            machine: self,
            step: self.buffer().begin(),
            leases: self.leases(),
            now_ms,
            applied: None,
        }
    }

    /// Checks the permissions for `entry` as [`ApplyBatch::apply`] would in this state.
    ///
    /// # Errors
    /// The reason why it would be denied.
    pub fn authorize(
        &self,
        entry: &InternalRaftRequest,
        permissions: &Permissions<'_>,
    ) -> Result<(), AuthError> {
        match Request::of(entry) {
            request @ (Request::Put(_)
            | Request::Txn(_)
            | Request::DeleteRange(_)
            | Request::LeaseRevoke(_)
            | Request::LeaseGrant(_)
            | Request::Compaction(_)
            | Request::Alarm(_)) => self.check_permissions(request, permissions),
            // Clients propose nothing else but auth requests.
            request => auth::authorize(self.auth(), request, permissions),
        }
    }

    /// Checks the user's permissions on a request's keys.
    fn check_permissions(
        &self,
        request: Request<'_>,
        permissions: &Permissions<'_>,
    ) -> Result<(), AuthError> {
        let keys_of = &|id| self.leases().lock().keys_of(id);
        match request {
            Request::Put(put) => permissions.put_with(put, keys_of),
            Request::Txn(txn) => permissions.txn_with(txn, keys_of),
            Request::DeleteRange(delete) => permissions.delete_range(delete),
            Request::Range(range) => permissions.range(range),
            Request::LeaseRevoke(revoke) => permissions.revoke(revoke.id, keys_of),
            // Other requests come only from members, or are checked by `auth` or by the receiving member.
            _ => Ok(()),
        }
    }

    /// Fetches the records that [`ApplyBatch::apply`] will read for `entries`, so that the batch does not wait for
    /// a remote engine while it holds its locks. This call waits through an outage of the engine. It does
    /// nothing on a local engine. `awaited` is as in [`ApplyBatch::apply`].
    ///
    /// # Errors
    /// When this member must stop.
    pub fn prefetch(
        &self,
        entries: impl Iterator<Item = Bytes>,
        awaited: &dyn Fn(u64) -> bool,
    ) -> Result<(), Failure> {
        let Some(mut prefetch) = self.store().prefetch() else { return Ok(()) };
        // Prefetching changes no state, so an entry that does not decode here is left to `ApplyBatch::apply`.
        for request in entries.filter_map(|data| InternalRaftRequest::decode(data).ok()) {
            let id = request.header.as_ref().map_or(request.id, |header| header.id);
            match Request::of(&request) {
                Request::Put(put) => prefetch.put(put),
                Request::DeleteRange(delete) => prefetch.delete_range(delete),
                Request::Txn(txn) => {
                    prefetch.txn(txn, if awaited(id) { Ranges::Execute } else { Ranges::Skip })
                }
                _ => {}
            }
        }
        oxetcd_storage::retrying(|| prefetch.run()).map_err(Failure::Store)
    }
}

impl ApplyBatch<'_> {
    /// Applies the entry at `at`, which holds an encoded request, or nothing (a new leader's first entry).
    /// Returns the request's id and outcome. `awaited` says whether a local client waits for the response to
    /// an id; if not, data needed only for the response is not computed.
    ///
    /// # Errors
    /// When this member must stop.
    pub fn apply(
        &mut self,
        at: Applied,
        data: Bytes,
        awaited: &dyn Fn(u64) -> bool,
    ) -> Result<(u64, Outcome, Effects), Failure> {
        let mut effects = Effects::default();
        self.begin_entry(at);
        if data.is_empty() {
            self.applied = Some(at);
            return Ok((0, Ok(Response::Done), effects));
        }
        if let Some(clock) = bump::clock_of_entry(&data) {
            let effects = self.bump(clock)?;
            self.applied = Some(at);
            return Ok((0, Ok(Response::Done), effects));
        }
        let damaged =
            |error: prost::DecodeError| Failure::Entry { index: at.index, message: error.to_string() };
        // v2 and v3 requests share one entry type, and only their encoding tells them apart.
        if let Some(request) = v2_request::decode(&data) {
            let request = request.map_err(damaged)?;
            let outcome = v2_apply::request(self.machine, &self.step, at.index, &request);
            self.applied = Some(at);
            return Ok((request.id(), outcome, effects));
        }
        // An entry that cannot be decoded has changed nothing, so the earlier entries of the step may still
        // commit. The applied index stays before it.
        let request = go_strings::decode_request(&data).map_err(damaged)?;
        let id = request.header.as_ref().map_or(request.id, |header| header.id);
        let header = request.header.as_ref();
        let request = Request::of(&request);
        effects.kind = request.kind();
        let revision = self.machine.store().revision();
        match self.execute(at.index, request, header, &|| awaited(id), &mut effects) {
            Err(ApplyError::Store(error)) if !error.is_deterministic() => {
                // The entry may be half applied. Failing the step keeps that half out of the engine;
                // otherwise the replay after a restart would apply it twice.
                self.step.fail(&error);
                Err(Failure::Store(error))
            }
            outcome => {
                let raised_by = self.machine.store().revision() - revision;
                assert!(
                    (0..=i64::from(outcome.is_ok())).contains(&raised_by),
                    "an entry makes at most one revision, and a refused one none"
                );
                debug_assert_eq!(
                    effects.events.as_ref().map(|batch| batch.revision),
                    (raised_by == 1).then_some(revision + 1),
                    "watchers get the events of exactly the revision that an entry has made"
                );
                debug_assert!(
                    outcome.is_ok() || effects.compaction.is_none() && effects.revoked_lease.is_none(),
                    "a refused entry compacts and revokes nothing"
                );
                self.applied = Some(at);
                Ok((id, outcome, effects))
            }
        }
    }

    /// Applies a configuration change. `conf_state` is raft's resulting configuration as JSON. `change` is
    /// the change of the member list, or `None` if it was rejected; a rejected change still advances the
    /// applied index.
    pub fn apply_conf_change(&mut self, at: Applied, change: Option<MemberChange>, conf_state: Vec<u8>) {
        self.begin_entry(at);
        if let Some(change) = change {
            let counted = v2_apply::of_change(&change);
            self.machine.members().make(&self.step, change);
            v2_apply::members_changed(self.machine, &self.step, at.index, counted);
        }
        meta::set_conf_state(&self.step, conf_state);
        self.applied = Some(at);
    }

    /// Notes the term of the entry at `at`. Every entry passes here, empty ones too: a leader's empty first
    /// entry may be the only sign that it has led, and that decides whether lease checkpoints are still
    /// valid.
    fn begin_entry(&self, at: Applied) {
        debug_assert!(
            self.applied.is_none_or(|last| last.index < at.index),
            "no entry is applied twice: {at:?}"
        );
        self.machine.checkpoint_term.note_entry(at.term);
    }

    /// Runs the v3 request at log index `index`. Alarms and permissions are checked here, whatever the
    /// proposer has checked, because an earlier entry may have changed them since the proposal.
    fn execute(
        &mut self,
        index: u64,
        request: Request<'_>,
        header: Option<&RequestHeader>,
        awaited: &dyn Fn() -> bool,
        effects: &mut Effects,
    ) -> Outcome {
        let machine = self.machine;
        let permissions = || Permissions::of_entry(machine.auth(), header);
        self.check_alarms(request)?;
        if machine.auth().is_enabled() {
            machine.check_permissions(request, &permissions()).map_err(ApplyError::Auth)?;
        }
        let store = machine.store();
        let bindings = &mut Bindings(self.leases);
        match request {
            Request::Put(put) => {
                write_outcome(store.apply_put(&self.step, put, bindings), Response::Put, effects)
            }
            Request::Txn(txn) => {
                // Ranges change no state, so a member may skip them if no local client waits for the
                // response.
                let ranges = if awaited() { Ranges::Execute } else { Ranges::Skip };
                write_outcome(store.apply_txn(&self.step, txn, bindings, ranges), Response::Txn, effects)
            }
            Request::DeleteRange(delete) => {
                let deleted = store.apply_delete_range(&self.step, delete, bindings);
                write_outcome(deleted, Response::DeleteRange, effects)
            }
            Request::Range(range) => {
                let found = store.range(range).and_then(|result| result.to_message());
                found.map(Response::Range).map_err(ApplyError::Store)
            }
            Request::Compaction(compaction) => self.compact(compaction, effects),
            Request::LeaseGrant(grant) => self.grant(grant),
            Request::LeaseRevoke(revoke) => self.revoke(revoke, effects),
            Request::LeaseCheckpoint(checkpoint) => self.checkpoint(checkpoint),
            Request::Alarm(alarm) => Ok(self.alarm(alarm)),
            // Only members propose the next three requests, so they need no permission and never fail.
            Request::ClusterVersionSet(set) => {
                v2_apply::set_cluster_version(machine, &self.step, index, set.ver.clone());
                Ok(Response::Done)
            }
            Request::ClusterMemberAttrSet(set) => {
                let attributes = set.member_attributes.clone().unwrap_or_default();
                v2_apply::set_attributes(
                    machine,
                    &self.step,
                    index,
                    MemberId::new(set.member_id),
                    attributes.name,
                    attributes.client_urls,
                );
                Ok(Response::Done)
            }
            Request::DowngradeInfoSet(set) => {
                machine.members().set_downgrade(&self.step, Downgrade::of(set.enabled, set.ver.clone()));
                Ok(Response::Done)
            }
            Request::DowngradeVersionTest(_) | Request::Other => Err(ApplyError::Unsupported("this request")),
            // All remaining requests concern users, roles or logins.
            _ => auth::apply(machine.auth(), &self.step, request, &permissions(), index, &mut effects.auth)
                .map_err(ApplyError::Auth),
        }
    }

    /// Rejects a request that an active alarm forbids. `NOSPACE` lets deletions, revocations and compactions
    /// pass, because they are how an operator frees space. Alarm requests always pass, or no alarm could be
    /// disarmed. As in etcd, an alarm is reported before a missing permission.
    fn check_alarms(&self, request: Request<'_>) -> Result<(), ApplyError> {
        match request {
            Request::Put(_) | Request::LeaseGrant(_) => self.may_grow(),
            Request::Txn(txn) if txn_grows(txn) => self.may_grow(),
            Request::Txn(_) | Request::DeleteRange(_) | Request::Compaction(_) | Request::LeaseRevoke(_) => {
                self.may_write()
            }
            _ => Ok(()),
        }
    }

    /// Schedules a compaction. Its records are deleted in the background, so that later entries do not wait.
    fn compact(&mut self, request: &CompactionRequest, effects: &mut Effects) -> Outcome {
        let compaction =
            self.machine.store().compact(&self.step, request.revision).map_err(ApplyError::Store)?;
        effects.compaction = Some(compaction);
        Ok(Response::Compaction(CompactionResponse { header: self.header() }))
    }

    /// Skips to a revision that no client has seen, and schedules a compaction there.
    fn bump(&mut self, clock: i64) -> Result<Effects, Failure> {
        let store = self.machine.store();
        let revision = bump::safe_revision(store.revision(), clock);
        let compaction = store.skip_to(&self.step, revision).inspect_err(|error| self.step.fail(error));
        let compaction = Some(compaction.map_err(Failure::Store)?);
        debug_assert_eq!(store.compacted(), store.revision(), "no revision before a bump stays readable");
        Ok(Effects { kind: Kind::Compaction, compaction, ..Effects::default() })
    }

    fn grant(&mut self, grant: &LeaseGrantRequest) -> Outcome {
        let ttl =
            self.leases.lock().grant(&self.step, self.now_ms, grant.id, grant.ttl).map_err(lease_error)?;
        let header = self.header();
        Ok(Response::LeaseGrant(LeaseGrantResponse { header, id: grant.id, ttl, error: String::new() }))
    }

    /// Revokes a lease, deleting all its keys in one revision.
    fn revoke(&mut self, revoke: &LeaseRevokeRequest, effects: &mut Effects) -> Outcome {
        let keys = self.leases.lock().keys_of(revoke.id).ok_or(ApplyError::LeaseNotFound)?;
        let mut bindings = Revoking(revoke.id);
        let mut txn = self.machine.store().begin(&self.step, &mut bindings);
        // The order of the deletions sets their sub-revisions, so it must be the same on every member. The
        // book's own order depends on when the member last restarted; sorted order does not.
        let deleted = txn.delete_keys(&keys.sorted(&|| {})).map_err(ApplyError::Store)?;
        debug_assert_eq!(deleted, keys.len() as i64, "every key that is attached to a lease is live");
        // `keys` is a copy-on-write snapshot. While it lives, detaching would copy the lease's key set.
        drop(keys);
        while self.leases.lock().detach_some(revoke.id, DETACH_KEYS) {}
        // The book stays locked while the deletions become visible and the lease is removed. Otherwise a
        // client could see that the keys are gone, and still find their lease.
        let mut leases = self.leases.lock();
        effects.events = txn.end();
        let attached = leases.revoke(&self.step, revoke.id).map_err(lease_error)?;
        debug_assert!(attached.is_empty(), "a lease is removed only after its keys are detached");
        effects.revoked_lease = Some(revoke.id);
        Ok(Response::LeaseRevoke(LeaseRevokeResponse { header: self.header() }))
    }

    /// Stores the remaining TTLs of leases. A remaining TTL of 0 clears the checkpoint of its lease.
    fn checkpoint(&mut self, request: &LeaseCheckpointRequest) -> Outcome {
        // Only one term is stored for all checkpoints, so the first checkpoint of a term clears the older
        // ones. They would otherwise pass for checkpoints of this term, although a later renewal may have
        // outdated them.
        let sets_any = request.checkpoints.iter().any(|checkpoint| checkpoint.remaining_ttl != 0);
        if sets_any && self.machine.checkpoint_term.note_checkpoint(&self.step) {
            self.leases.lock().clear_checkpoints_in(&mut &self.step);
        }
        for checkpoint in &request.checkpoints {
            self.leases.lock().apply_checkpoint(&self.step, checkpoint.id, checkpoint.remaining_ttl);
        }
        Ok(Response::Done)
    }

    /// Lists, raises or disarms alarms. An unknown action does nothing, and an unknown type is never raised.
    fn alarm(&mut self, request: &AlarmRequest) -> Response {
        let alarms = self.machine.alarms();
        let kind = AlarmType::try_from(request.alarm).ok().filter(|kind| *kind != AlarmType::None);
        let member = AlarmMember { member_id: request.member_id, alarm: kind.map_or(0, |kind| kind as i32) };
        let alarms = match AlarmAction::try_from(request.action) {
            Ok(AlarmAction::Get) => alarms.list(kind),
            Ok(AlarmAction::Activate) if kind.is_some() => vec![alarms.raise(&self.step, member)],
            Ok(AlarmAction::Deactivate) => alarms.disarm(&self.step, member).into_iter().collect(),
            _ => Vec::new(),
        };
        Response::Alarm(AlarmResponse { header: self.header(), alarms })
    }

    fn header(&self) -> Option<ResponseHeader> {
        Some(ResponseHeader { revision: self.machine.store().revision(), ..Default::default() })
    }

    /// Fails while a `CORRUPT` alarm is active.
    fn may_write(&self) -> Result<(), ApplyError> {
        if self.machine.alarms().corrupt() { Err(ApplyError::Corrupt) } else { Ok(()) }
    }

    /// Fails while a `CORRUPT` or `NOSPACE` alarm is active.
    fn may_grow(&self) -> Result<(), ApplyError> {
        self.may_write()?;
        if self.machine.alarms().no_space() { Err(ApplyError::NoSpace) } else { Ok(()) }
    }
}

impl Drop for ApplyBatch<'_> {
    fn drop(&mut self) {
        // Fields are dropped after this runs, so the step is still open, and the index commits with the data.
        if let Some(applied) = self.applied {
            meta::set_applied(&self.step, applied);
        }
    }
}

/// Converts the store's result for a write into an outcome, and adds the write's events to `effects`.
fn write_outcome<R>(
    result: oxetcd_mvcc::Result<(R, Option<EventBatch>)>,
    to_response: fn(R) -> Response,
    effects: &mut Effects,
) -> Outcome {
    let (response, events) = result.map_err(ApplyError::Store)?;
    effects.events = events;
    Ok(to_response(response))
}

/// Whether either branch of a transaction contains a put, at any depth.
fn txn_grows(txn: &TxnRequest) -> bool {
    use oxetcd_api::etcdserverpb::request_op::Request;
    txn.success.iter().chain(&txn.failure).any(|op| match &op.request {
        Some(Request::RequestPut(_)) => true,
        Some(Request::RequestTxn(txn)) => txn_grows(txn),
        _ => false,
    })
}

/// Converts an error of a grant or a revocation. Neither of them returns `NotPrimary` or `Expired`, which
/// depend on local state.
fn lease_error(error: LeaseError) -> ApplyError {
    match error {
        LeaseError::Exists => ApplyError::LeaseExists,
        LeaseError::TtlTooLarge => ApplyError::LeaseTtlTooLarge,
        _ => ApplyError::LeaseNotFound,
    }
}
