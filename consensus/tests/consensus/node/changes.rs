//! Membership changes and crashes: what a log proves, and what is synced before a change is seen.

use oxetcd_consensus::node::bootstrap;
use oxetcd_consensus::raftpb::{Entry, EntryType, Message, MessageType};
use oxetcd_consensus::{Node, NodeConfig, RestoredLog};

use super::support::*;

/// A log of the kinds in `shape`: `c` is a membership change, and `.` any other entry.
fn log(shape: &str, commit: u64) -> RestoredLog {
    let entries = (1..).zip(shape.chars()).map(|(index, kind)| Entry {
        r#type: (kind == 'c').then_some(EntryType::EntryConfChange.into()),
        ..entry(1, index)
    });
    RestoredLog {
        hard_state: state(1, commit),
        entries: entries.collect(),
        conf_state: voters(&[1, 2, 3]),
        ..RestoredLog::default()
    }
}

#[test]
fn a_logged_change_proves_that_the_one_before_it_is_committed() {
    for (shape, logged, proven) in [
        ("..c..", 1, 1),
        ("..c.c.", 1, 3),
        (".ccc.", 1, 3),
        (".c.c", 2, 2),
        (".c.c", 4, 4),
        // A bootstrap, or the first entries of a member that joins.
        ("cc", 0, 0),
        ("ccc..", 0, 0),
        ("ccc.c", 0, 3),
        ("ccc.c.c", 0, 5),
    ] {
        let mut node = Node::new(&NodeConfig::new(1), log(shape, logged)).unwrap();
        assert_eq!(node.commit(), proven, "{shape} from {logged}");
        let emitted = node.ready().and_then(|ready| ready.hard_state);
        assert_eq!(emitted, (proven > logged).then(|| state(1, proven)), "{shape} from {logged}");
    }
}

#[test]
fn an_initial_member_with_a_torn_first_write_does_not_lead_alone() {
    let mut torn = bootstrap(&[1, 2, 3].map(|id| (id, bytes(""))));
    torn.entries.truncate(2);
    let log = RestoredLog { entries: torn.entries, ..RestoredLog::default() };
    assert_eq!(Node::new(&NodeConfig::new(1), log).unwrap().ready(), None);
}

#[test]
fn only_the_commit_of_a_change_needs_a_sync() {
    for (shape, must_sync) in [("...", false), (".c.", true)] {
        let mut node = Node::new(&NodeConfig { applied: 1, ..NodeConfig::new(1) }, log(shape, 1)).unwrap();
        node.step(Message { commit: Some(3), ..message(MessageType::MsgHeartbeat, 2, 1) }).unwrap();
        let ready = node.ready().unwrap();
        assert_eq!((ready.committed.len(), ready.must_sync), (2, must_sync), "{shape}");
    }
}
