//! Several ReadIndex rounds in flight.

use super::support::*;
use oxetcd_consensus::raftpb::Message;
use oxetcd_consensus::raftpb::MessageType::{MsgReadIndex, MsgReadIndexResp};
use oxetcd_consensus::replica::{Input, Work};

/// Lets a read arrive at each of these times, which names it. Returns the requests.
fn read_at(member: &mut Member, times_ms: impl IntoIterator<Item = u64>) -> Vec<Message> {
    let read = |now_ms| {
        member.now_ms = now_ms;
        sent(&member.round([Input::Read(now_ms)]), MsgReadIndex)
    };
    times_ms.into_iter().flat_map(read).collect()
}

/// Answers `request`, and returns the reads that this serves.
fn answer(member: &mut Member, request: &Message) -> Vec<u64> {
    let term = member.replica.node().term();
    let answer =
        Message { entries: request.entries.clone(), ..message(MsgReadIndexResp, request.to(), term) };
    let served = |work| if let Work::ServeReads { reads, .. } = work { reads } else { Vec::new() };
    member.receive(answer).into_iter().flat_map(served).collect()
}

#[test]
fn an_answer_serves_exactly_the_reads_that_preceded_its_request() {
    let mut member = Member::follower();
    let requests = read_at(&mut member, [0, 1, 10, 20, 30, 31]);
    assert_eq!(answer(&mut member, &requests[0]), [0]);
    assert_eq!(answer(&mut member, &requests[2]), [1, 10, 20]);
    assert!(answer(&mut member, &requests[1]).is_empty());
    assert_eq!(answer(&mut member, &requests[3]), [30]);
}

#[test]
fn a_read_does_not_wait_for_the_round_in_flight() {
    let mut member = Member::follower();
    assert_eq!(read_at(&mut member, [0, 1, 2]).len(), 1);
    assert_eq!(member.times_of(MsgReadIndex, 900), [5, 500], "one request repeats both rounds");
}

#[test]
fn rounds_in_flight_are_bounded_and_repeated_to_a_new_leader() {
    let mut member = Member::follower();
    assert_eq!(read_at(&mut member, (0..400).step_by(10)).len(), 32);
    assert!(member.times_of(MsgReadIndex, 450).is_empty());
    let repeated = sent(&member.receive(heartbeat(1, 2)), MsgReadIndex);
    assert_eq!(answer(&mut member, &repeated[0]).len(), 32);
}
