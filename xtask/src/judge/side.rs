//! Plays a scenario on one program.

use super::{
    client::Client,
    data::{self, with_timeout},
    members::{Members, Ports},
    scenario::{Scenario, Work},
    verdict::{Failure, Outcome},
};
use crate::dial;
use anyhow::{Context, Result, bail};
use futures::future::try_join_all;
use oxetcd_api::etcdserverpb::RangeRequest;
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;
use std::{cell::Cell, net::SocketAddr, path::Path, time::Instant};

/// # Errors
/// If the members cannot be started or filled, or one of them exits.
pub(super) fn play(scenario: &Scenario, program: &Path, ports: &Ports) -> Result<Outcome> {
    // Relays and connections run on the worker, so a client that parses a response does not stop them.
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    runtime.block_on(async {
        let (members, address) = Members::start(scenario, program, ports).await?;
        let outcome = run_clients(scenario, address).await;
        if let Some(crash) = members.crash() {
            bail!("a member ended with {crash}");
        }
        outcome
    })
}

async fn run_clients(scenario: &Scenario, member: SocketAddr) -> Result<Outcome> {
    let uri = format!("http://{member}");
    let direct = dial::connect(&uri).await?;
    let neighbours = dial::connect(&uri).await?;
    for plan in scenario.clients.iter().filter(|plan| !matches!(plan.work, Work::Puts | Work::LiveWatches)) {
        data::fill(plan, &direct).await.context("cannot write the first values")?;
    }
    let began = Instant::now();
    let is_done = Cell::new(false);
    let clients = async {
        let all = scenario.clients.iter().map(|plan| Client::new(&direct).follow(plan, member));
        let failures = try_join_all(all).await;
        is_done.set(true);
        (failures, began.elapsed().as_secs_f64())
    };
    let neighbour = async {
        if !scenario.has_neighbour {
            return Vec::new();
        }
        Client::new(&direct).be_neighbour(neighbours, &is_done).await
    };
    let ((failures, seconds), neighbour) = tokio::join!(clients, neighbour);
    let mut clients = failures?;
    for (plan, failures) in
        scenario.clients.iter().zip(&mut clients).filter(|(_, failures)| failures.is_empty())
    {
        let count = RangeRequest { count_only: true, ..RangeRequest::prefix(format!("/{}/", plan.number)) };
        let left =
            with_timeout(KvClient::new(direct.clone()).range(count)).await?.into_inner().count as usize;
        let expected = if plan.work == Work::DeletionsWithPrevKv { 0 } else { plan.groups() * plan.keys };
        if left != expected {
            failures.push(Failure::Wrong(format!("{left} keys are stored, not {expected}")));
        }
    }
    Ok(Outcome { seconds, clients, neighbour })
}
