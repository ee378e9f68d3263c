//! The part of the page about an aged store, Kubernetes' requests, TLS and greedy clients.

use super::{
    measure,
    table::{Figure, number},
};
use crate::{
    bench::{
        Options,
        scenario::{AGED_KEYS, POLITE_PER_S, Scenario},
    },
    target::{Source, Target},
};
use anyhow::{Context, Result};

const AGED: &[(Scenario, &str)] = &[
    (Scenario::AgedGet, "Get, 200 clients"),
    (Scenario::AgedList, "List, pages of 500, 10 clients"),
    (Scenario::AgedSort, "Newest 10 of all keys, 2 clients"),
    (Scenario::KubeUpdate, "Kubernetes update, 200 clients"),
    (Scenario::KubeCreate, "Kubernetes create, 200 clients"),
];
const WITH_TLS: &[(Scenario, &str)] =
    &[(Scenario::AgedList, "TLS: list, pages of 500"), (Scenario::KubeUpdate, "TLS: Kubernetes update")];
/// The first is the baseline. The last ones grow the store most.
const BESIDE: &[(Scenario, &str)] = &[
    (Scenario::BesideNobody, "Polite client alone"),
    (Scenario::BesideGets, "Beside 1,000 concurrent gets"),
    (Scenario::BesideRanges, "Beside 50 concurrent lists"),
    (Scenario::BesideWatchers, "Beside 1,000 watchers of its key"),
    (Scenario::BesideLogins, "Beside 50 concurrent logins"),
    (Scenario::BesidePuts, "Beside 1,000 concurrent puts"),
    (Scenario::BesideTxns, "Beside 50 concurrent 128-put transactions"),
    (Scenario::BesideSorts, "Beside 50 concurrent sorts"),
    (Scenario::BesideConnections, "Beside 200 connections with five short sorts each"),
    (Scenario::BesideBigPuts, "Beside 50 concurrent puts of 1 MiB"),
    (Scenario::BesideLeaseKeys, "Beside 10 concurrent lists of a lease's 100,000 keys"),
    (Scenario::BesideGrants, "Beside 1,000 concurrent grants and revocations"),
    (Scenario::BesideRenewals, "Beside 50 streams of 1,000 pipelined renewals"),
    (Scenario::BesideStatuses, "Beside 1,000 concurrent status calls"),
    (Scenario::BesideRangeCompares, "Beside 10 concurrent writes that compare 100,000 versions"),
    (Scenario::BesideValueCompares, "Beside 10 concurrent writes that compare 20 values of 1 MiB"),
    (Scenario::BesideRevocations, "Beside revocations of 20,000 keys"),
    (Scenario::BesideDeletions, "Beside deletions that return 20,000 values of 1 KiB"),
    (Scenario::BesideRewrites, "Beside transactions that rewrite 20 stored values of 1 MiB"),
];

pub(super) fn run(
    source: &Source,
    options: &Options,
    record: &mut impl FnMut(&str, Figure, f64),
) -> Result<()> {
    let dir = options.dir.as_deref();
    measure(source, &Target::open(source, dir)?, AGED, options, record)?;
    measure(source, &Target::with_tls(source, dir)?, WITH_TLS, options, record)?;
    let (target, mut alone_ms) = (Target::open(source, dir)?, None);
    for (scenario, load) in BESIDE {
        let sample = scenario
            .run(&target, 1, options.scale())
            .with_context(|| format!("{load} on {}{}", source.name, target.log_tail()))?;
        eprintln!("{:<12} {load:<42} {sample}", source.name);
        let p99_ms = sample.quantile_us(0.99) / 1e3;
        record(load, Figure::P99, p99_ms);
        match alone_ms {
            Some(alone_ms) => record(load, Figure::Slowdown, p99_ms / alone_ms),
            None => alone_ms = Some(p99_ms),
        }
        if let Some(rate) = sample.greedy_rate {
            record(load, Figure::GreedyRate, rate);
        }
        if sample.errors > 0 {
            record(load, Figure::Failed, sample.errors as f64);
        }
    }
    Ok(())
}

pub(super) fn description() -> String {
    format!(
        "The store has {keys} keys that were written in random order, then updated and compacted twice. Four in five values\n\
         are below 1 KiB, and one in a hundred has 8 to 32 KiB. Reads are linearizable. Kubernetes' writes are transactions that\n\
         compare the key's revision, over four connections.\n\n\
         The polite client sends {POLITE_PER_S} requests a second: puts, gets, and renewals of a lease of 2 s. Each is timed from\n\
         its scheduled start, and the generator's timer adds about 1 ms. The greedy client has one connection unless stated, and runs at idle\n\
         priority. A row \"failed requests\" appears if a request of the polite client failed or it lost its lease.\n\n",
        keys = number(AGED_KEYS as f64),
    )
}
