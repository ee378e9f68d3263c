//! The syncs that make the log on a real disk durable. The tests start child processes, and so are a program
//! of their own.

use oxetcd_consensus::{Member, MemberConfig, Replicated};
use oxetcd_testkit::syncs::{Trace, step};
use std::{fs::File, io, time::Duration};

/// A state that begins a step of the trace when it applies a command.
struct Marking;

impl Replicated for Marking {
    type Output = ();

    fn apply(&mut self, _: &[u8]) -> io::Result<()> {
        step("applied");
        Ok(())
    }

    fn snapshot(&self) -> io::Result<Vec<u8>> {
        Ok(Vec::new())
    }

    fn restore(&mut self, _: &[u8]) -> io::Result<()> {
        Ok(())
    }
}

#[test]
fn a_member_syncs_its_new_directories_and_each_command_before_applying_it() {
    let trace = Trace::of(|root| {
        step("create");
        let mut member = Member::open(root.join("a/b"), MemberConfig::new(1, [1]), Marking)?;
        member.turn(Duration::ZERO, &mut ())?;
        step("propose");
        member.propose("command")?;
        member.turn(Duration::ZERO, &mut ())?;
        Ok(())
    });
    let Some(trace) = trace else { return };
    trace.assert_starts_with("create", &["create a/b/snap", "sync a/b", "sync a", "sync ."]);
    trace.assert_ends_with("create", &["write *.snap", "sync *.snap", "sync a/b/snap"]);
    trace.assert_starts_with("propose", &["write *.wal", "sync *.wal"]);
}

/// The files may just have been copied there.
#[test]
fn opening_syncs_all_segments_and_their_names() {
    let trace = Trace::of(|root| {
        let mut config = MemberConfig::new(1, [1]);
        config.wal.segment_bytes = 4096;
        let mut member = Member::open(root, config.clone(), Marking)?;
        member.propose(vec![1; 5000])?;
        member.turn(Duration::ZERO, &mut ())?;
        drop(member);
        step("open");
        Member::open(root, config, Marking)?;
        Ok(())
    });
    let Some(trace) = trace else { return };
    trace.assert_starts_with(
        "open",
        &["sync wal/0000000000000000-*", "sync wal/0000000000000001-*", "sync wal", "sync ."],
    );
}

#[test]
fn the_copy_of_a_torn_segment_is_synced_before_the_segment_is_truncated() {
    let trace = Trace::of(|root| {
        let mut member = Member::open(root, MemberConfig::new(1, [1]), Marking)?;
        member.turn(Duration::ZERO, &mut ())?;
        member.propose(vec![1; 5000])?;
        member.turn(Duration::ZERO, &mut ())?;
        drop(member);
        let segment = root.join("wal/0000000000000000-0000000000000000.wal");
        File::options().write(true).open(segment)?.set_len(4000)?;
        step("open");
        Member::open(root, MemberConfig::new(1, [1]), Marking)?;
        Ok(())
    });
    let Some(trace) = trace else { return };
    trace.assert_starts_with("open", &["write *.broken", "sync *.broken", "write *.wal"]);
}
