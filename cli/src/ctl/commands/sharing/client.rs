//! `client list`: the connections of all members.

use super::{super::expect_args, Reports, show_rows, shown_user};
use crate::{
    args::{Command, Failure, Invocation},
    ctl::{MAINTENANCE, Session},
    exit,
    go::words::human_bytes,
    print::one_line,
};
use oxetcd_sharing::report::{Connection, PATH};
use serde::Serialize;
use std::cmp::Reverse;

pub(in crate::ctl::commands) static CLIENT: Command = Command {
    group: Some(MAINTENANCE),
    long: "Shows who is connected to the cluster. The official etcdctl has no such command.",
    commands: &[&LIST],
    usage_exit_code: exit::BAD_ARGS,
    ..Command::new("client", "Shows the clients of the cluster")
};

static LIST: Command = Command {
    long: "Lists the connections of all members, those with a slow watcher first, and then the busiest. The counts \
           begin when a connection opens. LAG is how many revisions its slowest watcher is behind. Needs the role root.",
    run: Some(|invocation| Box::pin(list(invocation))),
    ..Command::new("list", "Lists the connections of all members")
};

#[derive(Serialize)]
struct Row<'a> {
    member: &'a str,
    #[serde(flatten)]
    connection: &'a Connection,
}

async fn list(invocation: &mut Invocation) -> Result<(), Failure> {
    expect_args(invocation, 0, "client list takes no arguments")?;
    let session = Session::begin_extension(invocation)?;
    let reports = Reports::read(&session, &session.connect().await?, PATH).await?;
    let mut rows = Vec::new();
    for report in &reports.members {
        rows.extend(report.connections.iter().map(|connection| Row { member: &report.member, connection }));
    }
    rows.sort_by_key(|row| Reverse((row.connection.lag, row.connection.traffic.requests)));
    let header = ["member", "user", "address", "requests", "refusals", "received", "sent", "watchers", "lag"];
    show_rows(&session, header, &rows, |Row { member, connection }| {
        let lagging_key =
            connection.lagging_key.as_ref().map(|key| format!(" at {}", one_line(key.as_bytes())));
        [
            one_line(member.as_bytes()),
            shown_user(&connection.user),
            one_line(connection.address.as_bytes()),
            connection.traffic.requests.to_string(),
            connection.traffic.refusals.to_string(),
            human_bytes(connection.traffic.received_bytes),
            human_bytes(connection.traffic.sent_bytes),
            connection.watchers.to_string(),
            format!("{}{}", connection.lag, lagging_key.unwrap_or_default()),
        ]
    })?;
    reports.require_all()
}
