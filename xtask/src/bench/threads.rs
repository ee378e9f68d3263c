//! `cargo xtask bench --by-thread`: a request's time by thread, from scheduler statistics and the leader's metrics.

use crate::target::Target;
use anyhow::Result;
use oxetcd_testkit::Scrape;
use oxetcd_testkit::usage;
use std::collections::BTreeMap;

/// Microseconds since the start, by what they were spent on. Threads of one name are added up.
pub(super) struct Times(BTreeMap<String, f64>);

impl Times {
    pub(super) fn of(target: &Target) -> Result<Times> {
        let mut times = BTreeMap::new();
        for (member, pid) in target.pids().enumerate() {
            let role = if member == 0 { "leader" } else { "followers" };
            for thread in usage::thread_times(pid)? {
                for (state, time) in [("running", thread.running), ("waiting for a core", thread.waiting)] {
                    *times.entry(format!("{role}: {} {state}", thread.name)).or_default() +=
                        time.as_secs_f64() * 1e6;
                }
            }
        }
        if let Some(address) = target.address() {
            let seconds = Scrape::of(address)?.value("etcd_disk_wal_fsync_duration_seconds_sum");
            times.insert("leader: WAL syncs".to_owned(), seconds * 1e6);
        }
        Ok(Times(times))
    }

    pub(super) fn print_since(&self, before: &Times, requests: usize) {
        for (what, micros) in &self.0 {
            let each = (micros - before.0.get(what).unwrap_or(&0.0)) / requests as f64;
            if each >= 1.0 {
                println!("{each:>8.0} us/req  {what}");
            }
        }
    }
}
