//! The same cores in orders that the simulator's seeds reach too rarely, or not at all.

use crate::{
    clients::by,
    engine::Lossy,
    lease_host::{Call, Host},
    member::open_machine,
    order::{Published, Saving},
};
use futures::FutureExt;
use oxetcd_api::etcdserverpb::{InternalRaftRequest, LeaseGrantRequest, LeaseRevokeRequest, PutRequest};
use oxetcd_node::{
    FatalError,
    protocol::{
        Entry, Payload,
        apply::{self, ApplyHost},
        leases::LessorError,
        snapshots::Snapshots,
    },
};
use std::{pin::pin, sync::Arc};

const LEASE: i64 = 7;

/// The primary of term 1 at time 0, with a lease of 10 s and an election timeout of 1 s.
struct Primary {
    engine: Arc<Lossy>,
    shared: Published,
    host: Host,
}

fn entry(index: u64, term: u64, request: InternalRaftRequest) -> Entry {
    Entry { index, term, payload: Payload::Data(by("root", request).into()) }
}

impl Primary {
    fn new() -> Primary {
        let engine = Arc::default();
        let shared = Published::new(open_machine(&engine).unwrap());
        let primary = Primary { engine, host: Host::new(shared.machine.clone(), None), shared };
        primary.host.election_ms.set(1000);
        primary.elect(1);
        let lease_grant = Some(LeaseGrantRequest { id: LEASE, ttl: 10 });
        primary.commit(InternalRaftRequest { lease_grant, ..Default::default() }, 1);
        primary
    }

    fn turn(&self, entries: Vec<Entry>) -> Result<(), FatalError> {
        apply::batch(&self.shared, &self.shared.machine.load(), &mut entries.into_iter(), || ())
    }

    fn commit(&self, request: InternalRaftRequest, term: u64) {
        self.turn(vec![entry(self.shared.applied() + 1, term, request)]).unwrap();
    }

    /// Runs `task`, and answers the calls that it waits for, each after `meanwhile`. Returns those calls too.
    fn run<T>(&self, task: impl Future<Output = T>, meanwhile: impl Fn()) -> (T, Vec<Call>) {
        let mut task = pin!(task);
        let mut answered = Vec::new();
        loop {
            if let Some(result) = (&mut task).now_or_never() {
                return (result, answered);
            }
            meanwhile();
            let (call, sender) = self.host.calls.borrow_mut().remove(0);
            if let Call::Propose(request, term) = &call {
                self.commit((**request).clone(), *term);
            }
            let _ = sender.send(());
            answered.push(call);
        }
    }

    fn elect(&self, term: u64) {
        self.host.leads_in.set(Some(term));
        let (promotion, calls) = self.run(self.host.lessor.follow_leadership(&self.host), || ());
        assert_eq!(calls, [Call::Barrier], "a new leader waits for its predecessors' entries");
        self.host.lessor.promote(&self.host, promotion.unwrap());
    }

    fn renew(&self, meanwhile: impl Fn()) -> (Result<i64, LessorError>, Vec<Call>) {
        self.run(self.host.lessor.renew(&self.host, LEASE), meanwhile)
    }

    fn remaining_s(&self) -> Result<i64, LessorError> {
        Ok(self.run(self.host.lessor.time_to_live(&self.host, LEASE, false), || ()).0?.0.remaining_s)
    }
}

#[test]
fn a_confirmation_lasts_half_an_election_timeout_from_its_question() {
    let primary = Primary::new();
    assert_eq!(primary.renew(|| primary.host.now_ms.set(499)).1, [Call::Confirm]);
    assert_eq!(primary.renew(|| ()).1, []);
    primary.host.now_ms.set(500);
    assert_eq!(primary.renew(|| ()).1, [Call::Confirm]);
    primary.elect(2);
    let query = primary.host.lessor.time_to_live(&primary.host, LEASE, false);
    assert_eq!(primary.run(query, || ()).1, [Call::Confirm], "and only in its term");
    assert_eq!(primary.remaining_s().unwrap(), 11, "a successor adds a whole one");
}

#[test]
fn a_confirmation_by_a_successor_or_a_failed_one_does_not_count() {
    let primary = Primary::new();
    let mut renewal = pin!(primary.host.lessor.renew(&primary.host, LEASE));
    assert!((&mut renewal).now_or_never().is_none());
    primary.host.calls.take();
    assert!(matches!(renewal.now_or_never(), Some(Err(LessorError::Failed(_)))));
    assert!(matches!(primary.renew(|| primary.host.leads_in.set(None)).0, Err(LessorError::Retry(_))));
}

#[test]
fn a_leader_that_is_elected_again_does_not_use_its_old_deadlines() {
    let primary = Primary::new();
    primary.host.leads_in.set(Some(4));
    assert!(matches!(primary.renew(|| ()).0, Err(LessorError::Retry(_))));
    assert!(matches!(primary.remaining_s(), Err(LessorError::Retry(_))));
    primary.host.now_ms.set(10_000);
    assert_eq!(primary.run(primary.host.lessor.resign(&primary.host), || ()).1, []);
    assert_eq!(primary.host.lessor.revoke_expired(&primary.host, 10), 1);
    assert!(matches!(primary.host.calls.take()[..], [(Call::Propose(_, 1), _)]), "the log drops this");
    primary.elect(4);
    assert_eq!(primary.renew(|| ()).0.unwrap(), 10);
}

#[test]
fn a_renewal_is_answered_after_it_has_cleared_a_checkpoint_in_flight() {
    let primary = Primary::new();
    primary.host.now_ms.set(5000);
    assert_eq!(primary.remaining_s().unwrap(), 5);
    primary.host.lessor.checkpoint_due(&primary.host);
    let mut failing = pin!(primary.host.lessor.renew(&primary.host, LEASE));
    assert!((&mut failing).now_or_never().is_none());
    primary.host.calls.borrow_mut().pop();
    assert!(matches!(failing.now_or_never(), Some(Err(LessorError::Failed(_)))));
    assert!(matches!(primary.renew(|| ()).1[..], [Call::Propose(..), Call::Propose(..)]));
    assert_eq!(primary.renew(|| ()).1, []);
    primary.elect(2);
    assert_eq!(primary.remaining_s().unwrap(), 11);
}

#[test]
fn a_slow_clearing_does_not_cover_a_later_checkpoint() {
    let primary = Primary::new();
    primary.host.now_ms.set(5000);
    assert_eq!(primary.remaining_s().unwrap(), 5);
    primary.host.lessor.checkpoint_due(&primary.host);
    let mut slow = pin!(primary.host.lessor.renew(&primary.host, LEASE));
    assert!((&mut slow).now_or_never().is_none());
    primary.host.now_ms.set(10_000);
    primary.host.lessor.checkpoint_due(&primary.host);
    primary.run(slow, || ()).0.unwrap();
    assert_eq!(primary.host.calls.take().len(), 1, "the later checkpoint is still in flight");
    assert!(matches!(primary.renew(|| ()).1[..], [Call::Confirm, Call::Propose(..)]));
}

#[test]
fn a_primary_that_has_resigned_renews_nothing() {
    let primary = Primary::new();
    primary.host.now_ms.set(4000);
    let (_, calls) = primary.run(primary.host.lessor.resign(&primary.host), || ());
    let [Call::Propose(logged, 1)] = &calls[..] else { panic!("{calls:?}") };
    assert_eq!(logged.lease_checkpoint.as_ref().unwrap().checkpoints[0].remaining_ttl, -6);
    assert!(primary.run(primary.host.lessor.follow_leadership(&primary.host), || ()).0.is_none());
    assert!(matches!(primary.renew(|| ()).0, Err(LessorError::Retry(_))));
    primary.elect(2);
    assert_eq!(primary.remaining_s().unwrap(), 7);
}

#[test]
fn a_checkpoint_does_not_count_after_another_leader() {
    let primary = Primary::new();
    primary.host.now_ms.set(4000);
    primary.run(primary.host.lessor.resign(&primary.host), || ()).0.unwrap();
    primary.commit(InternalRaftRequest::default(), 3);
    primary.elect(4);
    assert_eq!(primary.remaining_s().unwrap(), 11);
}

#[test]
fn a_renewal_waits_for_a_committed_revocation_or_grant() {
    let primary = Primary::new();
    primary.renew(|| ()).0.unwrap();
    primary.host.is_revoking.set(true);
    let lease_revoke = Some(LeaseRevokeRequest { id: LEASE });
    let revoked =
        primary.renew(|| primary.commit(InternalRaftRequest { lease_revoke, ..Default::default() }, 1));
    assert!(matches!(revoked.0, Err(LessorError::NotFound)));
    primary.host.is_revoking.set(false);
    let lease_grant = Some(LeaseGrantRequest { id: LEASE, ttl: 5 });
    let granted =
        primary.renew(|| primary.commit(InternalRaftRequest { lease_grant, ..Default::default() }, 1));
    assert_eq!(granted.0.unwrap(), 5);
}

#[test]
fn repeated_entries_are_skipped_and_a_gap_stops_the_member() {
    let primary = Primary::new();
    let put = |index| {
        entry(index, 1, InternalRaftRequest { put: Some(PutRequest::new("k", "")), ..Default::default() })
    };
    primary.turn([1, 2, 3].map(put).into()).unwrap();
    assert!(!apply::needs_snapshot(&primary.shared, 3) && apply::needs_snapshot(&primary.shared, 4));
    let stopped = primary.turn([3, 4, 6].map(put).into());
    assert!(matches!(stopped, Err(FatalError::LogGap { applied: 4, next: 6 })));
    let machine = primary.shared.machine.load();
    assert_eq!((machine.applied().unwrap().index, machine.store().revision()), (4, 4));
}

#[test]
fn the_log_is_released_when_a_snapshot_is_due_and_never_over_a_volatile_engine() {
    let primary = Primary::new();
    let save = |snapshots: &mut Snapshots| {
        let mut saving = Saving::new(&primary.shared.machine.load(), &primary.engine);
        snapshots.save(&mut saving).unwrap();
        saving.released
    };
    let mut snapshots = Snapshots { index: 0, interval: 10, is_outdated: true, is_engine_volatile: true };
    assert_eq!(save(&mut snapshots), None);
    snapshots.is_engine_volatile = false;
    assert!(snapshots.is_due(1, false));
    assert_eq!((save(&mut snapshots), save(&mut snapshots)), (Some(1), None));
    assert!(!snapshots.is_due(10, false) && snapshots.is_due(11, false));
    assert!(!snapshots.is_due(1, true) && snapshots.is_due(2, true));
}
