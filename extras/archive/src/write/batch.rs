//! Records the entries of one turn of the apply loop.

use super::Context;
use crate::format::{Change, Record};
use bytes::{Bytes, BytesMut};
use oxetcd_api::etcdserverpb::{InternalRaftRequest, alarm_request::AlarmAction};
use oxetcd_machine::{Effects, Kind, Machine, MemberChange, Outcome, Response, meta::Applied};
use prost::Message;

/// Applied entries on their way to the archive.
pub struct Batch<'a> {
    context: &'a Context,
    machine: &'a Machine,
    /// The index of the v2 tree, which every change of the tree advances.
    v2_index: u64,
    /// Each with whether it changed the state.
    records: Vec<(Record, bool)>,
}

impl<'a> Batch<'a> {
    pub(super) fn new(context: &'a Context, machine: &'a Machine) -> Self {
        let v2_index = machine.v2().lock().index();
        Batch { context, machine, v2_index, records: Vec::new() }
    }

    /// Adds the entry that was just applied, with the results of `ApplyBatch::apply`.
    pub fn entry(&mut self, at: Applied, data: &Bytes, id: u64, outcome: &Outcome, effects: &Effects) {
        let is_change = self.is_change(data, outcome, effects);
        let data = match outcome {
            Ok(Response::LeaseGrant(granted)) => with_ttl(data, granted.ttl),
            // A login changes no stored state, and its entry holds the token.
            _ if matches!(effects.kind, Kind::Authenticate) => Bytes::new(),
            _ => data.clone(),
        };
        self.push(at, Record { id, data, ..Record::default() }, is_change);
    }

    /// Adds a membership change, with the arguments of `ApplyBatch::apply_conf_change`.
    pub fn conf_change(&mut self, at: Applied, change: Option<&MemberChange>, conf_state: &[u8]) {
        let record = Record { change: Some(Box::new(Change::new(change, conf_state))), ..Record::default() };
        self.push(at, record, change.is_some());
    }

    fn push(&mut self, Applied { index, term }: Applied, record: Record, is_change: bool) {
        let revision = self.machine.store().revision();
        self.records.push((Record { index, term, revision, ..record }, is_change));
    }

    /// Whether an entry counts as a change, which triggers an upload. Other entries, which even an idle
    /// cluster logs, are uploaded with the next change.
    fn is_change(&mut self, data: &Bytes, outcome: &Outcome, effects: &Effects) -> bool {
        match effects.kind {
            // A v2 request, or a leader's empty entry.
            Kind::Other => {
                let index = self.machine.v2().lock().index();
                std::mem::replace(&mut self.v2_index, index) != index
            }
            _ if outcome.is_err() => false,
            Kind::Put | Kind::Txn | Kind::DeleteRange => effects.events.is_some(),
            Kind::Alarm => InternalRaftRequest::decode(data.clone()).is_ok_and(|request| {
                request.alarm.is_some_and(|alarm| alarm.action != AlarmAction::Get as i32)
            }),
            Kind::Range
            | Kind::LeaseCheckpoint
            | Kind::Authenticate
            | Kind::AuthStatus
            | Kind::AuthUserGet
            | Kind::AuthUserList
            | Kind::AuthRoleGet
            | Kind::AuthRoleList => false,
            _ => true,
        }
    }

    /// Timestamps the entries and appends them to the tail. Call it before their clients get responses, so
    /// that a restore to a later time includes them.
    pub fn finish(self) {
        let now = self.context.now();
        // A copy, because an entry may be a slice of a much larger network buffer.
        let mut copy =
            BytesMut::with_capacity(self.records.iter().map(|(record, _)| record.data.len()).sum());
        for (record, _) in &self.records {
            copy.extend_from_slice(&record.data);
        }
        let mut copy = copy.freeze();
        let own = |(record, is_change): (Record, bool)| {
            (Record { data: copy.split_to(record.data.len()), ..record }, is_change)
        };
        self.context.tail.lock().extend(self.records.into_iter().map(own), now);
    }
}

/// Rewrites a lease grant to hold the TTL that was granted. The minimum TTL depends on the member's election
/// timeout, which a replay does not know.
fn with_ttl(data: &Bytes, ttl: i64) -> Bytes {
    let Ok(mut request) = InternalRaftRequest::decode(data.clone()) else { return data.clone() };
    match &mut request.lease_grant {
        Some(grant) if grant.ttl != ttl => grant.ttl = ttl,
        _ => return data.clone(),
    }
    request.encode_to_vec().into()
}
