//! Lease checkpoints count only for the direct successor of the leader that logged them.

use oxetcd_api::etcdserverpb::{
    InternalRaftRequest, LeaseCheckpoint, LeaseCheckpointRequest, LeaseGrantRequest,
};
use oxetcd_lease::LeaseConfig;
use oxetcd_machine::{Machine, meta::Applied};
use oxetcd_storage::{Buffer, Memory};
use prost::Message;
use std::sync::Arc;

fn apply(machine: &Machine, term: u64, request: &InternalRaftRequest) {
    let at = Applied { index: machine.applied().unwrap().index + 1, term };
    machine.begin(0).apply(at, request.encode_to_vec().into(), &|_| false).unwrap().1.unwrap();
}

/// A leader's first entry is empty.
fn elect(machine: &Machine, term: u64) {
    apply(machine, term, &InternalRaftRequest::default());
}

fn log(machine: &Machine, term: u64, checkpoints: Vec<LeaseCheckpoint>) {
    let lease_checkpoint = Some(LeaseCheckpointRequest { checkpoints });
    apply(machine, term, &InternalRaftRequest { lease_checkpoint, ..Default::default() });
}

fn restart(machine: &Machine) -> Machine {
    Machine::open(machine.buffer().clone(), LeaseConfig::default(), oxetcd_mvcc::Store::open).unwrap().0
}

/// Leases 1 and 2 of 90 s; in term 2 the first had 30 s left.
fn checkpointed() -> Machine {
    let machine = Machine::open(
        Arc::new(Buffer::new(Arc::new(Memory::new()))),
        LeaseConfig::default(),
        oxetcd_mvcc::Store::open,
    )
    .unwrap()
    .0;
    for id in [1, 2] {
        let lease_grant = Some(LeaseGrantRequest { id, ttl: 90 });
        apply(&machine, 2, &InternalRaftRequest { lease_grant, ..Default::default() });
    }
    log(&machine, 2, vec![LeaseCheckpoint { id: 1, remaining_ttl: -30 }]);
    machine
}

/// Leads `term` as the server does. Returns the seconds that the leases get.
fn lead(machine: &Machine, term: u64) -> [i64; 2] {
    elect(machine, term);
    let repeated = machine.leases().lock().promote_and_checkpoint(0, 0, machine.checkpoints_count_in(term));
    log(machine, term, repeated);
    [1, 2].map(|id| machine.leases().lock().time_to_live(0, id, false).unwrap().remaining_s)
}

#[test]
fn checkpoints_pass_from_leader_to_leader_across_restarts() {
    let mut machine = checkpointed();
    for term in [3, 7, 8] {
        assert_eq!(lead(&machine, term), [30, 90]);
        machine = restart(&machine);
    }
}

#[test]
fn checkpoints_are_voided_by_a_leader_that_logs_none() {
    for is_restarted in [false, true] {
        let machine = checkpointed();
        elect(&machine, 3);
        let machine = if is_restarted { restart(&machine) } else { machine };
        assert_eq!([lead(&machine, 4), lead(&machine, 5)], [[90, 90]; 2]);
    }
}

#[test]
fn voided_checkpoints_stay_void_after_a_new_checkpoint() {
    let machine = checkpointed();
    elect(&machine, 3);
    log(&machine, 4, vec![LeaseCheckpoint { id: 2, remaining_ttl: -20 }]);
    assert_eq!(lead(&restart(&machine), 5), [90, 20]);
}
