//! The rule: whatever completes on the official server completes on ours, with its leases.
//!
//! Two more outcomes are allowed if the clients have over half the memory budget in flight:
//! `too many requests`, and a closed connection after a pause of 10 s. An incorrect response is never
//! allowed.

use std::{collections::BTreeMap, error::Error, time::Duration};
use tonic::{Code, Status};

const LONG_PAUSE: Duration = Duration::from_secs(10);

/// What went wrong for a client.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Failure {
    TooManyRequests,
    ClosedAfterLongPause,
    Closed,
    LeaseLost,
    Wrong(String),
    Error(String),
}

impl Failure {
    /// `paused` is how long the client has paused so far.
    pub(super) fn of(status: &Status, paused: Duration) -> Failure {
        // Only an error of the transport has a source.
        match (status.source(), status.code(), status.message()) {
            (Some(_), ..) if paused >= LONG_PAUSE => Failure::ClosedAfterLongPause,
            (Some(_), ..) => Failure::Closed,
            (None, _, "etcdserver: too many requests") => Failure::TooManyRequests,
            (None, Code::DataLoss, message) => Failure::Wrong(message.to_owned()),
            (None, code, message) => Failure::Error(format!("{code:?}: {message}")),
        }
    }
}

/// What the clients of one side saw.
pub(super) struct Outcome {
    pub(super) seconds: f64,
    pub(super) clients: Vec<Vec<Failure>>,
    pub(super) neighbour: Vec<Failure>,
}

pub(super) struct Verdict {
    pub(super) failed: bool,
    /// Our time over the official server's, if everything completed on both.
    pub(super) ratio: Option<f64>,
    /// A line for each kind of failure of each client.
    pub(super) remarks: Vec<String>,
}

impl Verdict {
    pub(super) fn of(is_overloaded: bool, official: &Outcome, ours: &Outcome) -> Verdict {
        let mut failed = false;
        let mut remarks = Vec::new();
        let clients = (1..).map(|n| format!("client {n}")).zip(official.clients.iter().zip(&ours.clients));
        for (name, (official, ours)) in
            clients.chain([("neighbour".into(), (&official.neighbour, &ours.neighbour))])
        {
            for (failure, count) in counted(official) {
                remarks.push(format!("etcd, {name}: {count} x {failure:?}"));
            }
            for (failure, count) in counted(ours) {
                let is_allowed = match failure {
                    Failure::Wrong(_) => false,
                    Failure::LeaseLost => official.contains(failure),
                    Failure::TooManyRequests | Failure::ClosedAfterLongPause if is_overloaded => true,
                    _ => official.iter().any(|failure| *failure != Failure::LeaseLost),
                };
                failed |= !is_allowed;
                let note = if is_allowed { " (allowed)" } else { "" };
                remarks.push(format!("ours, {name}: {count} x {failure:?}{note}"));
            }
        }
        Verdict { failed, ratio: remarks.is_empty().then_some(ours.seconds / official.seconds), remarks }
    }
}

fn counted(failures: &[Failure]) -> BTreeMap<&Failure, usize> {
    let mut counts = BTreeMap::new();
    for failure in failures {
        *counts.entry(failure).or_default() += 1;
    }
    counts
}

#[cfg(test)]
mod tests {
    use super::{Failure::*, *};
    use std::io;

    fn passes(is_overloaded: bool, official: &[Failure], ours: &[Failure]) -> bool {
        let outcome = |failures: &[Failure]| Outcome {
            seconds: 1.0,
            clients: vec![failures.to_vec()],
            neighbour: vec![],
        };
        !Verdict::of(is_overloaded, &outcome(official), &outcome(ours)).failed
    }

    #[test]
    fn refusals_and_stall_closes_pass_only_under_overload() {
        assert!(passes(false, &[], &[]));
        assert!(passes(true, &[], &[TooManyRequests, ClosedAfterLongPause]));
        assert!(!passes(false, &[], &[TooManyRequests]) && !passes(false, &[], &[ClosedAfterLongPause]));
        for failure in [Closed, LeaseLost, Error("timed out".into()), Wrong("1 of 2 values".into())] {
            assert!(!passes(true, &[], &[TooManyRequests, failure]));
        }
    }

    #[test]
    fn failure_on_etcd_excuses_failure_but_not_wrong_results() {
        assert!(passes(false, &[Closed], &[TooManyRequests]) && passes(false, &[LeaseLost], &[LeaseLost]));
        assert!(!passes(false, &[Closed], &[LeaseLost]) && !passes(false, &[LeaseLost], &[Closed]));
        assert!(!passes(true, &[Wrong(String::new())], &[Wrong(String::new())]));
    }

    #[test]
    fn server_status_is_not_classified_as_closed_connection() {
        let reset = Status::from_error(Box::new(io::Error::from(io::ErrorKind::ConnectionReset)));
        assert_eq!(Failure::of(&reset, LONG_PAUSE), ClosedAfterLongPause);
        assert_eq!(Failure::of(&reset, LONG_PAUSE / 2), Closed);
        assert!(matches!(Failure::of(&Status::unavailable("no leader"), LONG_PAUSE), Error(_)));
    }
}
