//! `elect`: campaigns until ^C, or observes the leaders' proclamations.

use super::{bad_args, close_session, failed, held_key::HeldKey, open_session};
use crate::{
    args::{Command, Failure, Flag, Invocation},
    ctl::{CONCURRENCY, Session},
    interrupt::{Interrupt, exit_on_interrupt, released_by},
    waiting,
};
use oxetcd_api::etcdserverpb::{RangeRequest, RangeResponse};
use oxetcd_client::Client;
use oxetcd_concurrency::{self as concurrency, Election};

static LISTEN: Flag = Flag::switch("listen", "observe the election without campaigning").short('l');

/// The session's TTL: how long a crashed leader keeps its leadership.
const TTL_S: i64 = 60;

pub(super) static ELECT: Command = Command {
    usage: "<election-name> [proposal]",
    example: "  etcdctl elect scheduler node1\n  etcdctl elect scheduler --listen",
    group: Some(CONCURRENCY),
    long: "Campaigns with a proposal, prints it once elected, and leads until interrupted.
With --listen, prints the proposal of each leader.",
    flags: &[&LISTEN],
    run: Some(|invocation| Box::pin(run(invocation))),
    ..Command::new("elect", "Campaigns in an election, or observes it")
};

async fn run(invocation: &mut Invocation) -> Result<(), Failure> {
    let listens = invocation.matches.bool(&LISTEN);
    match &invocation.matches.args[..] {
        [name] if listens => {
            let name = name.clone();
            observe(invocation, &name).await
        }
        [name, proposal] if !listens => {
            let name = name.clone();
            let proposal = proposal.clone();
            campaign(invocation, &name, proposal).await
        }
        [_] => Err(bad_args("no proposal argument but -l not set")),
        [_, _] => Err(bad_args("proposal given but -l is set")),
        _ => Err(bad_args("elect takes one election name argument and an optional proposal argument")),
    }
}

async fn observe(invocation: &mut Invocation, name: &[u8]) -> Result<(), Failure> {
    let session = Session::begin(invocation)?;
    let client = session.connect().await?;
    exit_on_interrupt()?;
    // An observer needs no lease; the id does not matter.
    let observer = concurrency::Session::detached(client, 0);
    let mut leaders = Election::new(&observer, name).observe();
    let mut next = waiting::explain("a leader to be elected", leaders.next()).await;
    loop {
        let proclaimed = next.map_err(|_| failed("elect: observer lost"))?;
        let header = Some(proclaimed.header);
        let kvs = vec![proclaimed.kv];
        session.show(&RangeResponse { header, kvs, ..RangeResponse::default() })?;
        session.out.flush();
        next = leaders.next().await;
    }
}

async fn campaign(invocation: &mut Invocation, name: &[u8], proposal: Vec<u8>) -> Result<(), Failure> {
    let session = Session::begin(invocation)?;
    session.out.make_lossy()?;
    let client = session.connect().await?;
    let lease_session = open_session(&session, &client, TTL_S).await?;
    let mut interrupt = Interrupt::listen()?;
    let mut election = Election::new(&lease_session, name);
    let campaign = waiting::explain("the leadership; Ctrl+C ends the campaign", election.campaign(proposal));
    let elected = tokio::select! {
        elected = campaign => elected.map_err(failed),
        _ = interrupt.received() => Err(failed("context canceled")),
    };
    let result = match elected {
        Ok(()) => tokio::select! {
            lost = lead(&session, &client, &election, &lease_session) => lost,
            closed = session.out.closed() => Err(closed),
            signal = interrupt.received() => released_by(signal),
        },
        Err(failure) => Err(failure),
    };
    close_session(&session, lease_session).await;
    result
}

/// Prints the leader's key, and leads until the leadership is lost.
async fn lead(
    session: &Session,
    client: &Client,
    election: &Election<Client>,
    lease_session: &concurrency::Session<Client>,
) -> Result<(), Failure> {
    let (key, create_revision) =
        election.leader_key().map(|leader| (leader.key.clone(), leader.rev)).unwrap_or_default();
    let held = HeldKey { session: lease_session, key: key.clone(), create_revision };
    let found = client.range(RangeRequest { key, ..RangeRequest::default() }).await.map_err(failed)?;
    session.show(&found)?;
    session.out.flush();
    held.lost().await;
    Err(failed("elect: session expired"))
}
