//! The loads that `cargo xtask bench` can measure. Most are rows of a table in docs/performance.md.

mod aged;
mod beside;
mod greedy;
mod tenant;

use super::{
    data,
    drive::{Client, Load, Sample, drive},
};
use crate::target::{Target, runtime};
use anyhow::{Context, Result};
use greedy::GREEDY_LOADS;
use oxetcd_api::etcdserverpb::RangeRequest;

/// The number of keys that puts are spread over.
const WRITTEN_KEYS: usize = 100_000;
/// The number of keys that gets are spread over.
const READ_KEYS: usize = 1_000;
/// Seconds for which the polite client is measured beside a greedy one.
const BESIDE_S: f64 = 4.0;

#[derive(Clone, Copy)]
pub(super) struct Scenario {
    /// Its name on the command line.
    name: &'static str,
    /// Its name in a table.
    pub(super) row: &'static str,
    work: Work,
}

#[derive(Clone, Copy)]
enum Work {
    ClosedLoop(Request, Load),
    /// A polite client runs beside a greedy one, which has this many calls in flight.
    Beside(greedy::Call, usize),
    /// The same beside a tenant that has limits.
    Tenant(tenant::Noise, usize),
}

#[derive(Clone, Copy)]
enum Request {
    Put,
    EightPuts,
    Get,
    AgedList,
    AgedSort,
    AgedUpdate,
}

/// A closed-loop scenario.
const fn closed(name: &'static str, row: &'static str, request: Request, load: Load) -> Scenario {
    Scenario { name, row, work: Work::ClosedLoop(request, load) }
}

const ONE_CLIENT: Load = Load { clients: 1, connections: 1, requests: 2_000 };
const MANY_CLIENTS: Load = Load { clients: 1_000, connections: 100, requests: 100_000 };
const TRANSACTIONS: Load = Load { clients: 100, connections: 10, requests: 20_000 };
const LISTS: Load = Load { clients: 10, connections: 4, requests: 1_000 };
const SORTS: Load = Load { clients: 2, connections: 2, requests: 30 };
const UPDATES: Load = Load { clients: 200, connections: 4, requests: 40_000 };

pub(super) const PUT_1: Scenario = closed("put-1", "Put, 1 client", Request::Put, ONE_CLIENT);
pub(super) const PUT_1000: Scenario = closed("put-1000", "Put, 1,000 clients", Request::Put, MANY_CLIENTS);
pub(super) const TXN_8: Scenario =
    closed("txn-8", "8-put transaction, 100 clients", Request::EightPuts, TRANSACTIONS);
pub(super) const GET: Scenario = closed("range-lin", "Get, 1,000 clients", Request::Get, MANY_CLIENTS);
pub(super) const AGED_LIST: Scenario =
    closed("aged-list", "Aged: pages of 500, 10 clients", Request::AgedList, LISTS);
pub(super) const AGED_SORT: Scenario =
    closed("aged-sort", "Aged: newest 10, 2 clients", Request::AgedSort, SORTS);
pub(super) const KUBE_UPDATE: Scenario =
    closed("kube-update", "Aged: Kubernetes update, 200 clients", Request::AgedUpdate, UPDATES);

/// The scenarios with a greedy client.
pub(super) fn beside_greedy() -> Vec<Scenario> {
    GREEDY_LOADS
        .map(|(name, row, call, in_flight)| Scenario { name, row, work: Work::Beside(call, in_flight) })
        .into()
}

/// All scenarios, in the order in which they run by default.
pub(super) fn all() -> Vec<Scenario> {
    let tenants = tenant::TENANT_LOADS.map(|(name, row, noise, in_flight)| Scenario {
        name,
        row,
        work: Work::Tenant(noise, in_flight),
    });
    [vec![PUT_1, PUT_1000, TXN_8, GET, AGED_LIST, AGED_SORT, KUBE_UPDATE], beside_greedy(), tenants.into()]
        .concat()
}

impl Scenario {
    pub(super) fn named(name: &str) -> Result<Scenario> {
        let names = || all().iter().map(|scenario| scenario.name).collect::<Vec<_>>().join(", ");
        all()
            .into_iter()
            .find(|scenario| scenario.name == name)
            .with_context(|| format!("choose from {}", names()))
    }

    /// The same load under another name in a table.
    pub(super) fn in_row(self, row: &'static str) -> Scenario {
        Scenario { row, ..self }
    }

    /// Prepares the store, and then measures the load. `scale` multiplies its length.
    pub(super) fn run(self, target: &Target, threads: usize, scale: f64) -> Result<Sample> {
        match self.work {
            Work::Beside(call, in_flight) => {
                runtime()?.block_on(beside::measure(target, call, in_flight, BESIDE_S * scale))
            }
            Work::Tenant(noise, in_flight) => {
                runtime()?.block_on(tenant::measure(target, noise, in_flight, BESIDE_S * scale))
            }
            Work::ClosedLoop(request, load) => {
                runtime()?.block_on(request.prepare(target))?;
                data::settle_disk();
                let load = Load { requests: (load.requests as f64 * scale).max(1.0) as usize, ..load };
                drive(target, threads, load, async |client, number| request.send(client, number).await)
            }
        }
    }
}

impl Request {
    async fn prepare(self, target: &Target) -> Result<()> {
        let channel = target.connect().await?;
        match self {
            Request::Put | Request::EightPuts => Ok(()),
            Request::Get => data::write_all(&channel, (0..READ_KEYS).map(data::put), 1, 100).await,
            Request::AgedList | Request::AgedSort | Request::AgedUpdate => aged::prepare(&channel).await,
        }
    }

    async fn send(self, client: &mut Client, number: usize) -> Result<()> {
        match self {
            Request::Put => {
                client.kv.put(data::put(data::scattered(number, WRITTEN_KEYS))).await?;
            }
            Request::EightPuts => {
                // The keys are consecutive, because a transaction may not repeat one.
                let first = data::scattered(number, WRITTEN_KEYS) / 8 * 8;
                client.kv.txn(data::txn((first..first + 8).map(data::put))).await?;
            }
            Request::Get => {
                let key = data::key(data::scattered(number, READ_KEYS));
                data::read(client, RangeRequest::key(key), 1).await?;
            }
            Request::AgedList => data::read(client, aged::page(number), aged::KEYS_PER_PAGE).await?,
            Request::AgedSort => data::read(client, aged::newest(), 10).await?,
            Request::AgedUpdate => {
                let key = aged::key(client.number * aged::KEYS / UPDATES.clients);
                aged::update(client, key, number).await?;
            }
        }
        Ok(())
    }
}
