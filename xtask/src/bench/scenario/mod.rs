//! The scenarios, one file per kind of request.

mod aged;
mod beside;
mod data;
mod greed;
mod keep_alive;
mod logins;
mod put;
mod range;
mod txn;
mod watch;

use super::{
    drive::{self, Client, Load},
    sample::Sample,
};
use crate::target::Target;
use aged::Kind;
use anyhow::Result;
use clap::ValueEnum;
use greed::Greed;
use logins::Mix;
use std::fmt;

/// Seconds for which load at a fixed pace is measured.
const PACED_S: f64 = 10.0;
/// The same beside a greedy client.
const BESIDE_S: f64 = 4.0;

/// A scenario; its name on the command line is its name in lower case.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Scenario {
    /// One client puts 256-byte values.
    #[value(name = "put-1")]
    Put1,
    /// A thousand clients put 256-byte values.
    #[value(name = "put-1000")]
    Put1000,
    /// A hundred clients run transactions of eight puts.
    #[value(name = "txn-8")]
    Txn8,
    /// A hundred clients compare and swap.
    #[value(name = "txn-cas")]
    TxnCas,
    /// A thousand clients read one key, linearizable.
    #[value(name = "range-lin")]
    RangeLin,
    /// A thousand clients read one key, serializable.
    #[value(name = "range-ser")]
    RangeSer,
    /// Ten clients read a thousand keys each time.
    #[value(name = "range-1000")]
    Range1000,
    /// Each put notifies a thousand watchers; counts the events received.
    #[value(name = "watch-fanout")]
    WatchFanout,
    /// A hundred clients renew one lease each.
    #[value(name = "keep-alive")]
    KeepAlive,
    /// Fifty users log in repeatedly, 1,000 times a second.
    #[value(name = "logins")]
    Logins,
    /// 500 puts a second, with authentication.
    #[value(name = "put-paced")]
    PutPaced,
    /// The same during 1,000 logins a second; measures the puts.
    #[value(name = "put-logins")]
    PutLogins,
    /// 200 clients read random keys of an aged store.
    AgedGet,
    /// Ten clients read pages of 500 keys of it.
    AgedList,
    /// Two clients read its ten newest keys, which sorts all.
    AgedSort,
    /// 200 clients update keys of it as kube-apiserver does.
    KubeUpdate,
    /// 200 clients create keys as kube-apiserver does.
    KubeCreate,
    /// A polite client puts, gets and renews a lease, 500 times a second.
    BesideNobody,
    /// The same beside a client with 1,000 concurrent gets.
    BesideGets,
    /// The same beside 50 concurrent pages of 500 keys.
    BesideRanges,
    /// The same beside 1,000 watchers of its key.
    BesideWatchers,
    /// The same beside 50 concurrent logins, a tenth with a wrong password.
    BesideLogins,
    /// The same beside 1,000 concurrent puts.
    BesidePuts,
    /// The same beside 50 concurrent transactions of 128 puts.
    BesideTxns,
    /// The same beside 50 concurrent sorts.
    BesideSorts,
    /// The same beside 200 connections, each with five sorts of 100 keys by value.
    BesideConnections,
    /// The same beside 50 concurrent puts of 1 MiB.
    BesideBigPuts,
    /// The same beside 10 concurrent lists of a lease's 100,000 keys.
    BesideLeaseKeys,
    /// The same beside 1,000 concurrent grants and revocations.
    BesideGrants,
    /// The same beside 50 streams of 1,000 pipelined renewals.
    BesideRenewals,
    /// The same beside 1,000 concurrent status calls.
    BesideStatuses,
    /// The same beside 10 concurrent writes that compare 100,000 versions.
    BesideRangeCompares,
    /// The same beside 10 concurrent writes that compare 20 values of 1 MiB.
    BesideValueCompares,
    /// The same beside revocations of 20,000 keys.
    BesideRevocations,
    /// The same beside deletions that return 20,000 values of 1 KiB.
    BesideDeletions,
    /// The same beside transactions that rewrite 20 stored values of 1 MiB.
    BesideRewrites,
}

impl Scenario {
    /// All of them, in the order in which they run.
    pub(crate) fn all() -> Vec<Scenario> {
        Self::value_variants().to_vec()
    }

    /// Prepares the server, then measures it.
    pub(crate) fn run(self, target: &Target, threads: usize, scale: f64) -> Result<Sample> {
        let load = |clients, connections, total: usize| {
            let total = (total as f64 * scale).max(1.0) as usize;
            Load { clients, connections, total }
        };
        let beside = |greed| beside::run(target, greed, BESIDE_S * scale);
        match self {
            Scenario::Put1 => put::run(target, threads, load(1, 1, 2_000)),
            Scenario::Put1000 => put::run(target, threads, load(1_000, 100, 100_000)),
            Scenario::Txn8 => txn::puts(target, threads, load(100, 10, 20_000)),
            Scenario::TxnCas => txn::compare_and_swap(target, threads, load(100, 10, 40_000)),
            Scenario::RangeLin => range::one_key(target, threads, load(1_000, 100, 100_000), false),
            Scenario::RangeSer => range::one_key(target, threads, load(1_000, 100, 100_000), true),
            Scenario::Range1000 => range::thousand_keys(target, threads, load(10, 10, 2_000)),
            Scenario::WatchFanout => watch::run(target, (500.0 * scale).max(1.0) as usize),
            Scenario::KeepAlive => keep_alive::run(target, threads, load(100, 10, 100_000)),
            Scenario::Logins => logins::run(target, Mix::Logins, PACED_S * scale),
            Scenario::PutPaced => logins::run(target, Mix::Puts, PACED_S * scale),
            Scenario::PutLogins => logins::run(target, Mix::PutsBesideLogins, PACED_S * scale),
            Scenario::AgedGet => aged::run(target, threads, load(200, 4, 60_000), Kind::Get),
            Scenario::AgedList => aged::run(target, threads, load(10, 4, 1_000), Kind::List),
            Scenario::AgedSort => aged::run(target, threads, load(2, 2, 30), Kind::Sort),
            Scenario::KubeUpdate => aged::run(target, threads, load(200, 4, 40_000), Kind::Update),
            Scenario::KubeCreate => aged::run(target, threads, load(200, 4, 40_000), Kind::Create),
            Scenario::BesideNobody => beside(Greed::Nothing),
            Scenario::BesideGets => beside(Greed::Gets),
            Scenario::BesideRanges => beside(Greed::Ranges),
            Scenario::BesideWatchers => beside(Greed::Watchers),
            Scenario::BesideLogins => beside(Greed::Logins),
            Scenario::BesidePuts => beside(Greed::Puts),
            Scenario::BesideTxns => beside(Greed::Txns),
            Scenario::BesideSorts => beside(Greed::Sorts),
            Scenario::BesideConnections => beside(Greed::Connections),
            Scenario::BesideBigPuts => beside(Greed::BigPuts),
            Scenario::BesideLeaseKeys => beside(Greed::LeaseKeys),
            Scenario::BesideGrants => beside(Greed::Grants),
            Scenario::BesideRenewals => beside(Greed::Renewals),
            Scenario::BesideStatuses => beside(Greed::Statuses),
            Scenario::BesideRangeCompares => beside(Greed::RangeCompares),
            Scenario::BesideValueCompares => beside(Greed::ValueCompares),
            Scenario::BesideRevocations => beside(Greed::Revocations),
            Scenario::BesideDeletions => beside(Greed::Deletions),
            Scenario::BesideRewrites => beside(Greed::Rewrites),
        }
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let value = self.to_possible_value();
        out.pad(value.as_ref().map_or("", |value| value.get_name()))
    }
}
