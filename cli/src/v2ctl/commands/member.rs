//! `member`: lists and changes the cluster's members.

use super::{cluster, expect_none, expect_one, plain};
use crate::{
    args::{Command, Failure, Invocation},
    go::quote::quote,
    member_lookup,
    v2ctl::members::Members,
};
use tokio::time::Instant;

pub(super) static MEMBER: Command = Command {
    commands: &[&LIST, &ADD, &REMOVE, &UPDATE],
    ..Command::new("member", "lists, adds, removes and updates members")
};
static LIST: Command = Command {
    run: Some(|invocation| Box::pin(list(invocation))),
    ..Command::new("list", "lists the members")
};
static ADD: Command = Command {
    usage: "<name> <peerURL>",
    example: "  ETCDCTL_API=2 etcdctl member add m4 http://10.0.0.4:2380",
    run: Some(|invocation| Box::pin(add(invocation))),
    ..Command::new("add", "adds a member")
};
static REMOVE: Command = Command {
    usage: "<memberID or name>",
    example: "  ETCDCTL_API=2 etcdctl member remove m3",
    run: Some(|invocation| Box::pin(remove(invocation))),
    ..Command::new("remove", "removes a member")
};
static UPDATE: Command = Command {
    usage: "<memberID or name> <peerURLs>",
    example: "  ETCDCTL_API=2 etcdctl member update m3 http://10.0.0.5:2380",
    run: Some(|invocation| Box::pin(update(invocation))),
    ..Command::new("update", "changes the peer URLs of a member")
};

async fn list(invocation: &mut Invocation) -> Result<(), Failure> {
    expect_none(invocation)?;
    let cluster = cluster(invocation).await?;
    let members = Members(&cluster);
    let deadline = cluster.deadline();
    let all = members.list(deadline).await.map_err(plain)?;
    let leader = members.leader(deadline).await;
    let leader = leader.map_err(|error| plain(format!("Failed to get leader:  {error}")))?;
    for member in all {
        let id = &member.id;
        let peers = member.peer_urls.join(",");
        if member.name.is_empty() {
            invocation.out.line(format_args!("{id}[unstarted]: peerURLs={peers}"));
        } else {
            invocation.out.line(format_args!(
                "{id}: name={} peerURLs={peers} clientURLs={} isLeader={}",
                member.name,
                member.client_urls.join(","),
                member.id == leader.id
            ));
        }
    }
    Ok(())
}

async fn add(invocation: &mut Invocation) -> Result<(), Failure> {
    if invocation.matches.args.len() != 2 {
        return Err(plain("Provide a name and a single member peerURL"));
    }
    let name = invocation.matches.arg(0);
    let url = invocation.matches.arg(1);
    let cluster = cluster(invocation).await?;
    let members = Members(&cluster);
    let deadline = cluster.deadline();
    let added = members.add(&url, deadline).await.map_err(plain)?;
    let out = &invocation.out;
    out.line(format_args!("Added member named {name} with ID {} to cluster", added.id));
    let all = members.list(deadline).await.map_err(plain)?;
    let peers = all.iter().flat_map(|member| {
        let name = if member.id == added.id { &name } else { &member.name };
        member.peer_urls.iter().map(move |url| format!("{name}={url}"))
    });
    let peers = peers.collect::<Vec<_>>().join(",");
    out.line(format_args!("\nETCD_NAME={}", quote(&name)));
    out.line(format_args!("ETCD_INITIAL_CLUSTER={}", quote(&peers)));
    out.line("ETCD_INITIAL_CLUSTER_STATE=\"existing\"");
    Ok(())
}

async fn remove(invocation: &mut Invocation) -> Result<(), Failure> {
    let member = expect_one(invocation, "Provide a single member ID")?;
    let cluster = cluster(invocation).await?;
    let members = Members(&cluster);
    let deadline = cluster.deadline();
    let id = id_of(member, &members, deadline).await?;
    let all = members.list(deadline).await;
    let all =
        all.map_err(|error| plain(format!("Error while verifying ID against known members: {error}")))?;
    if !all.iter().any(|member| member.id == id) {
        return Err(plain(format!("Couldn't find a member in the cluster with an ID of {id}.")));
    }
    let removed = members.remove(&id, deadline).await;
    removed.map_err(|error| plain(format!("Received an error trying to remove member {id}: {error}")))?;
    invocation.out.line(format_args!("Removed member {id} from cluster"));
    Ok(())
}

async fn update(invocation: &mut Invocation) -> Result<(), Failure> {
    if invocation.matches.args.len() != 2 {
        return Err(plain(
            "Provide an ID and a list of comma separated peerURL (0xabcd http://example.com,http://example1.com)",
        ));
    }
    let urls = invocation.matches.arg(1);
    let cluster = cluster(invocation).await?;
    let urls: Vec<&str> = urls.split(',').collect();
    let members = Members(&cluster);
    let deadline = cluster.deadline();
    let id = id_of(invocation.matches.arg(0), &members, deadline).await?;
    members.update(&id, &urls, deadline).await.map_err(plain)?;
    invocation.out.line(format_args!("Updated member with ID {id} in cluster"));
    Ok(())
}

/// Returns the id of the member with this id or name. An argument that matches no member is returned unchanged.
async fn id_of(argument: String, members: &Members<'_>, deadline: Instant) -> Result<String, Failure> {
    let found = member_lookup::find(argument.as_bytes(), members, deadline).await?;
    Ok(found.map_or(argument, |id| format!("{id:x}")))
}
