//! `move-leader`: transfers leadership to another member.

use super::{bad_args, expect_args, failed, member_argument};
use crate::{
    args::{Command, Failure, Invocation},
    ctl::{MAINTENANCE, Session, discovery::Targets},
    exit,
    print::LeaderMoved,
    remedy,
};
use futures::{StreamExt as _, stream::FuturesUnordered};
use oxetcd_api::etcdserverpb::{MoveLeaderRequest, StatusRequest};
use oxetcd_client::Client;

pub(super) static MOVE_LEADER: Command = Command {
    usage: "<memberID or name>",
    example: "  etcdctl move-leader m2",
    group: Some(MAINTENANCE),
    run: Some(|invocation| Box::pin(run(invocation))),
    ..Command::new("move-leader", "Transfers leadership to another member")
};

async fn run(invocation: &mut Invocation) -> Result<(), Failure> {
    expect_args(invocation, 1, "move-leader command needs 1 argument")?;
    let session = Session::begin_for(invocation, Targets::Each)?;
    let endpoints = session.connect().await?.endpoints();
    let (client, from) = find_leader(&session, &endpoints).await?;
    let deadline = session.deadline();
    let to = member_argument::resolve(&invocation.matches.args[0], &client, deadline, bad_args).await?;
    let request = MoveLeaderRequest { target_id: to };
    let response = client.with_deadline(deadline).move_leader(request).await.map_err(failed)?;
    session.show(&LeaderMoved { from, to, response })
}

/// Returns a client of the leader, and the leader's id. All endpoints are asked at once, so that a dead one
/// delays nothing. Their failures are reported only if none of the others is the leader.
async fn find_leader(session: &Session, endpoints: &[String]) -> Result<(Client, u64), Failure> {
    let mut answers: FuturesUnordered<_> =
        endpoints.iter().map(async |endpoint| (endpoint, ask_if_leader(session, endpoint).await)).collect();
    let mut failures = Vec::new();
    while let Some((endpoint, answer)) = answers.next().await {
        match answer {
            Ok(Some(leader)) => return Ok(leader),
            Ok(None) => {}
            Err(failure) => failures.push((endpoint, failure)),
        }
    }
    if endpoints.len() > 1 {
        for (endpoint, failure) in &failures {
            let cause = remedy::readable(failure.message.as_deref().unwrap_or_default());
            errln!("Failed to get the status of endpoint {endpoint} ({cause})");
        }
    }
    Err(match failures.pop() {
        Some((_, failure)) => failure,
        None => bad_args(format!("no leader endpoint given at [{}]", endpoints.join(" "))).with_hint(
            "add the leader to --endpoints; `etcdctl endpoint status --cluster -w table` shows it",
        ),
    })
}

/// Returns a client and the id of the member at `endpoint` if it is the leader.
async fn ask_if_leader(session: &Session, endpoint: &str) -> Result<Option<(Client, u64)>, Failure> {
    let client = session.connect_to(endpoint).await;
    let client = client.map_err(|error| Failure::new(exit::BAD_CONNECTION, error))?;
    let status = client.with_deadline(session.deadline()).status(StatusRequest {}).await.map_err(failed)?;
    let is_leader = status.header.is_some_and(|header| header.member_id == status.leader);
    Ok(is_leader.then_some((client, status.leader)))
}
