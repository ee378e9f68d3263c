//! The scenarios on the page, with their names there.

use crate::bench::scenario::Scenario;

pub(super) type Loads = &'static [(Scenario, &'static str)];

pub(super) const NEW_STORE: Loads = &[
    (Scenario::Put1, "Put, 1 client"),
    (Scenario::Put1000, "Put, 1,000 clients"),
    (Scenario::Txn8, "8-put transaction, 100 clients"),
    (Scenario::RangeLin, "Get, 1,000 clients"),
];
pub(super) const AGED: Loads = &[
    (Scenario::AgedList, "Aged: pages of 500, 10 clients"),
    (Scenario::AgedSort, "Aged: newest 10, 2 clients"),
    (Scenario::KubeUpdate, "Aged: Kubernetes update, 200 clients"),
];
pub(super) const WITH_TLS: Loads = &[(Scenario::KubeUpdate, "Aged: Kubernetes update over TLS")];
pub(super) const THREE_MEMBERS: Loads = &[
    (Scenario::Put1, "Put, 1 client"),
    (Scenario::Put1000, "Put, 1,000 clients"),
    (Scenario::RangeLin, "Get, 1,000 clients"),
];
pub(super) const POSTGRES: Loads = &[
    (Scenario::Put1, "Put, 1 client"),
    (Scenario::Put1000, "Put, 1,000 clients"),
    (Scenario::RangeLin, "Get, 1,000 clients"),
    (Scenario::AgedList, "Aged: pages of 500, 10 clients"),
    (Scenario::KubeUpdate, "Aged: Kubernetes update, 200 clients"),
];
/// The greedy loads. Those that grow the store most come last.
pub(super) const BESIDE: Loads = &[
    (Scenario::BesideNobody, "nobody"),
    (Scenario::BesideGets, "1,000 gets"),
    (Scenario::BesideRanges, "50 lists"),
    (Scenario::BesideWatchers, "1,000 watchers of its key"),
    (Scenario::BesideLogins, "50 logins"),
    (Scenario::BesidePuts, "1,000 puts"),
    (Scenario::BesideTxns, "50 128-put transactions"),
    (Scenario::BesideSorts, "50 sorts"),
    (Scenario::BesideConnections, "1,000 short sorts, 200 connections"),
    (Scenario::BesideBigPuts, "50 puts of 1 MiB"),
    (Scenario::BesideLeaseKeys, "10 lists of 100,000 leased keys"),
    (Scenario::BesideGrants, "1,000 grants and revocations"),
    (Scenario::BesideRenewals, "50 streams of 1,000 renewals"),
    (Scenario::BesideStatuses, "1,000 status calls"),
    (Scenario::BesideRangeCompares, "10 writes comparing 100,000 versions"),
    (Scenario::BesideValueCompares, "10 writes comparing 20 MiB"),
    (Scenario::BesideRevocations, "a revocation of 20,000 keys"),
    (Scenario::BesideDeletions, "a deletion returning 20 MB"),
    (Scenario::BesideRewrites, "a transaction rewriting 20 MiB"),
];
