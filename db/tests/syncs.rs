//! The syncs that make a database's writes and snapshots durable. The tests start child processes, and so are
//! a program of their own.

use oxetcd_db::Db;
use oxetcd_storage_bolt::Bolt;
use oxetcd_testkit::syncs::{Trace, step};

#[test]
fn writes_and_snapshots_are_synced_when_their_calls_return() {
    let trace = Trace::of(|root| {
        let db = Db::open(Bolt::open(root.join("db"))?)?;
        step("put");
        db.put("key", "value")?;
        step("save");
        db.save_snapshot(root.join("backup"))?;
        step("restore");
        let _restored = Db::restore(root.join("backup"), Bolt::open(root.join("restored"))?)?;
        step("close");
        Ok(())
    });
    let Some(trace) = trace else { return };
    trace.assert_ends_with("put", &["write db", "sync db"]);
    trace.assert_ends_with("save", &["write *.part", "sync *.part", "rename *.part backup", "sync ."]);
    trace.assert_ends_with("restore", &["write restored", "sync restored"]);
}
