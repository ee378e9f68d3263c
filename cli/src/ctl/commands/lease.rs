//! `lease`: grants, renews, inspects and revokes leases.

use super::{bad_args, expect_args, parse_lease_id};
use crate::{
    args::{Command, Failure, Flag, Invocation},
    connectivity,
    ctl::{KEY_VALUE, Session},
    exit,
    go::number::parse_int,
    print::{Format, LeaseRevoked, TimeToLive},
};
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{LeaseGrantRequest, LeaseLeasesRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest},
};

static KEYS: Flag = Flag::switch("keys", "show the keys attached to the lease");
static ONCE: Flag = Flag::switch("once", "renew the lease once and exit");

pub(super) static LEASE: Command = Command {
    group: Some(KEY_VALUE),
    long: "Manages leases, which delete their attached keys when they expire",
    commands: &[&GRANT, &KEEP_ALIVE, &LIST, &REVOKE, &TIME_TO_LIVE],
    ..Command::new("lease", "Lease related commands. Use `etcdctl lease --help` to see subcommands")
};

static GRANT: Command = Command {
    usage: "<ttl>",
    example: "  etcdctl lease grant 60",
    run: Some(|invocation| Box::pin(grant(invocation))),
    ..Command::new("grant", "Grants a lease with a TTL of <ttl> seconds")
};

static REVOKE: Command = Command {
    usage: "<leaseID>",
    example: "  etcdctl lease revoke 694d77aa9e38260f",
    run: Some(|invocation| Box::pin(revoke(invocation))),
    ..Command::new("revoke", "Revokes a lease and deletes its attached keys")
};

static TIME_TO_LIVE: Command = Command {
    usage: "<leaseID> [options]",
    example: "  etcdctl lease timetolive 694d77aa9e38260f --keys",
    flags: &[&KEYS],
    run: Some(|invocation| Box::pin(time_to_live(invocation))),
    ..Command::new("timetolive", "Shows the remaining TTL of a lease")
};

static LIST: Command = Command {
    run: Some(|invocation| Box::pin(list(invocation))),
    ..Command::new("list", "Lists all leases")
};

static KEEP_ALIVE: Command = Command {
    usage: "[options] <leaseID>",
    example: "  etcdctl lease keep-alive 694d77aa9e38260f",
    flags: &[&ONCE],
    run: Some(|invocation| Box::pin(keep_alive(invocation))),
    ..Command::new("keep-alive", "Renews a lease until interrupted")
};

async fn grant(invocation: &mut Invocation) -> Result<(), Failure> {
    expect_args(invocation, 1, "lease grant command needs TTL argument")?;
    let ttl = parse_int(&invocation.matches.args[0], 10).map_err(|error| {
        bad_args(format!("bad TTL ({error})")).with_hint("a TTL is a whole number of seconds, such as 60")
    })?;
    let session = Session::begin(invocation)?;
    let client = session.connect_briefly().await?;
    let granted = client.lease_grant(LeaseGrantRequest { ttl, id: 0 }).await;
    session.show(&granted.map_err(|error| {
        Failure::new(exit::ERROR, error).reworded(|error| format!("failed to grant lease ({error})"))
    })?)
}

async fn revoke(invocation: &mut Invocation) -> Result<(), Failure> {
    expect_args(invocation, 1, "lease revoke command needs 1 argument")?;
    let id = lease_id(invocation)?;
    let session = Session::begin(invocation)?;
    let client = session.connect_briefly().await?;
    let response = client.lease_revoke(LeaseRevokeRequest { id }).await.map_err(|error| {
        Failure::new(exit::ERROR, error).reworded(|error| format!("failed to revoke lease ({error})"))
    })?;
    session.show(&LeaseRevoked { id, response })
}

async fn time_to_live(invocation: &mut Invocation) -> Result<(), Failure> {
    expect_args(invocation, 1, "lease timetolive command needs lease ID as argument")?;
    let keys = invocation.matches.bool(&KEYS);
    let session = Session::begin(invocation)?;
    let client = session.connect_patiently().await?;
    let id = lease_id(invocation)?;
    let response = client.lease_time_to_live(LeaseTimeToLiveRequest { id, keys }).await.map_err(lost)?;
    session.show(&TimeToLive { response, keys })
}

async fn list(invocation: &mut Invocation) -> Result<(), Failure> {
    let session = Session::begin(invocation)?;
    let client = session.connect_patiently().await?;
    session.show(&client.lease_leases(LeaseLeasesRequest {}).await.map_err(lost)?)
}

async fn keep_alive(invocation: &mut Invocation) -> Result<(), Failure> {
    expect_args(invocation, 1, "lease keep-alive command needs lease ID as argument")?;
    let id = lease_id(invocation)?;
    let session = Session::begin(invocation)?;
    if invocation.matches.bool(&ONCE) {
        let client = session.connect_patiently().await?;
        return session.show(&client.keep_alive_once(id).await.map_err(lost)?);
    }
    session.out.make_lossy()?;
    let mut renewals = session.connect().await?.keep_alive(id);
    loop {
        let renewal = tokio::select! {
            renewal = renewals.next() => renewal,
            closed = session.out.closed() => return Err(closed),
        };
        let Some(renewal) = renewal else { break };
        session.show(&renewal)?;
        session.out.flush();
    }
    if !renewals.is_lease_gone() {
        let cause = connectivity::failures().map(|causes| format!(": {causes}")).unwrap_or_default();
        let message = format!("no member renewed lease {id:016x} in time; it may still exist{cause}");
        return Err(Failure::new(exit::BAD_CONNECTION, message));
    }
    if session.style.format == Format::Simple {
        session.out.line(format_args!("lease {id:016x} expired or revoked."));
    }
    Ok(())
}

fn lease_id(invocation: &Invocation) -> Result<LeaseId, Failure> {
    parse_lease_id(&invocation.matches.args[0]).map_err(|error| {
        bad_args(format!("bad lease ID arg ({error}), expecting ID in Hex"))
            .with_hint(crate::remedy::LEASE_ID)
    })
}

fn lost(error: oxetcd_client::Error) -> Failure {
    Failure::new(exit::BAD_CONNECTION, error)
}
