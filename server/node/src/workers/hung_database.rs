//! The task that reports a database whose commits hang, and transfers leadership once that has stopped the
//! apply loop.
//!
//! The log may go on working, so no election follows. But such a leader neither renews nor expires the leases
//! that are granted from then on.

use super::slow_disk::LeadershipTransfer;
use crate::{database::Database, log_client::LogClient};
use oxetcd_machine::MemberId;
use std::time::Duration;

const INTERVAL: Duration = Duration::from_millis(500);
/// A commit is reported after three seconds, and then once a minute.
const CHECKS_BEFORE_WARNING: u32 = 6;
const CHECKS_PER_WARNING: u32 = 120;
/// The pause after an attempt to transfer leadership. A failed attempt delays writes for an election timeout.
const CHECKS_PER_ATTEMPT: u32 = 60;

/// `location` names the database in the log.
pub(crate) async fn watch_database(
    database: &Database,
    log: &LogClient,
    transfer: &LeadershipTransfer,
    may_transfer: bool,
    location: &str,
) {
    let mut has_warned = false;
    let mut next_attempt = 0;
    loop {
        let committed = log.progress().committed;
        tokio::time::sleep(INTERVAL).await;
        let checks = database.committing().check();
        if checks % CHECKS_PER_WARNING == CHECKS_BEFORE_WARNING {
            has_warned = true;
            tracing::warn!(
                database = location,
                waited = ?(INTERVAL * checks),
                defragmenting = database.is_defragmenting(),
                "a commit to the database has not finished; if this lasts, check its disk"
            );
        } else if checks < CHECKS_BEFORE_WARNING && std::mem::take(&mut has_warned) {
            tracing::info!(database = location, "the commit to the database has finished");
        }
        let checks = database.held_back().check();
        // By then this member's own clients have timed out, so a change of leader costs them nothing.
        if INTERVAL * checks < log.limits().request_timeout {
            next_attempt = 0;
        } else if may_transfer
            && checks >= next_attempt
            && let Some(to) = successor(log, transfer, committed).await
        {
            next_attempt = checks.saturating_add(CHECKS_PER_ATTEMPT);
            transfer.transfer_to(to, &format!("the database hangs: check the disk of {location}")).await;
        }
    }
}

/// Chooses a successor, if this member leads. The successor is a voter that has applied more than this
/// member, and all that was `committed` at the previous check.
async fn successor(log: &LogClient, transfer: &LeadershipTransfer, committed: u64) -> Option<MemberId> {
    let leads = || log.progress().leader == Some(log.member_id());
    let answers = if leads() { transfer.ask_voters().await } else { Vec::new() };
    let needed = committed.max(log.progress().applied + 1);
    let able =
        answers.iter().map(|(report, _)| report).filter(|report| transfer.could_take_over(report, needed));
    if leads() { able.max_by_key(|report| report.priority).map(|report| report.id) } else { None }
}
