//! Tells a person at a terminal what a silent command waits for. Scripts are told nothing, as by etcd's
//! tools.

use crate::remedy;
use oxetcd_gotext::{hint, words::one_line};
use std::{
    fmt::Display,
    io::{self, IsTerminal as _},
    time::Duration,
};

/// A shorter wait needs no explanation.
const QUIET_TIME: Duration = Duration::from_secs(1);

/// Says that the command waits for `what`, on the line of a progress bar, which is then redrawn below.
pub(crate) fn announce_over_bar(what: impl Display) {
    if hint::is_enabled() {
        crate::stdio::write_over_bar(&format!("Waiting for {what}"));
    }
}

/// Runs `work`, and says `what` it waits for unless it ends soon.
pub(crate) async fn explain<T>(what: &str, work: impl Future<Output = T>) -> T {
    let mut work = std::pin::pin!(work);
    if let Ok(result) = tokio::time::timeout(QUIET_TIME, &mut work).await {
        return result;
    }
    hint::waiting_for(one_line(what.as_bytes()));
    work.await
}

/// Shows `advice` on what to type, if standard input is a terminal. Call it before a read that has no prompt.
pub(crate) fn for_input(advice: &str) {
    if io::stdin().is_terminal() {
        remedy::show(advice);
    }
}
