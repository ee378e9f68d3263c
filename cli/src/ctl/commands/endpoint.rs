//! `endpoint`: health, status and hash of individual members.

use crate::{
    args::{Command, Failure, Flag, Invocation},
    ctl::{MAINTENANCE, Session, discovery::Targets},
    exit,
    go::duration::GoDuration,
    print::{HashList, Health, HealthList, StatusList},
    remedy::readable,
};
use oxetcd_api::etcdserverpb::{AlarmRequest, AlarmType, HashKvRequest, RangeRequest, StatusRequest};
use oxetcd_client::{Client, Code, Error};
use tokio::time::Instant;

pub(super) static CLUSTER: Flag =
    Flag::switch("cluster", "use the client URLs of all members in the member list");
static REV: Flag = Flag::int("rev", "hash the history up to this revision (default: the latest)");

pub(super) static ENDPOINT: Command = Command {
    group: Some(MAINTENANCE),
    long: "Queries the health, status and hash of individual members",
    shared_flags: &[&CLUSTER],
    commands: &[&HASH_KV, &HEALTH, &STATUS],
    ..Command::new("endpoint", "Endpoint related commands. Use `etcdctl endpoint --help` to see subcommands")
};

static HEALTH: Command = Command {
    example: "  etcdctl endpoint health --cluster",
    run: Some(|invocation| Box::pin(health(invocation))),
    ..Command::new("health", "Checks the health of each member in `--endpoints`")
};

static STATUS: Command = Command {
    example: "  etcdctl endpoint status --cluster -w table",
    long: "Shows the status of members. The format \"simple\" prints a line of comma-separated values for each:
endpoint, ID, version, storage version, db size, size in use, percentage not in use, quota, is leader, is learner,
raft term, raft index, raft applied index, errors, downgrade target version, downgrade enabled.
",
    run: Some(|invocation| Box::pin(status(invocation))),
    ..Command::new("status", "Shows the status of each member in `--endpoints`")
};

static HASH_KV: Command = Command {
    example: "  etcdctl endpoint hashkv --cluster",
    shared_flags: &[&REV],
    run: Some(|invocation| Box::pin(hash_kv(invocation))),
    ..Command::new("hashkv", "Shows the hash of the key-value history of each member in `--endpoints`")
};

async fn health(invocation: &mut Invocation) -> Result<(), Failure> {
    let session = Session::begin_for(invocation, Targets::EachOrCluster(&CLUSTER))?;
    let members = session.members(invocation.matches.bool(&CLUSTER)).await?;
    let checks = members.iter().map(|member| check(&session, member));
    let list = HealthList(futures::future::join_all(checks).await);
    let unhealthy = list.0.iter().any(|health| !health.error.is_empty());
    session.show(&list)?;
    if unhealthy {
        Err(Failure::new(exit::ERROR, "unhealthy cluster").with_hint(crate::remedy::DOCTOR))
    } else {
        Ok(())
    }
}

/// A member is healthy if it serves a linearizable read and has no alarm.
async fn check(session: &Session, endpoint: &str) -> Health {
    let unhealthy =
        |error: String, took: String| Health { endpoint: endpoint.to_owned(), healthy: false, took, error };
    let client = match session.connect_to(endpoint).await {
        Ok(client) => client.with_deadline(session.deadline()),
        Err(error) => return unhealthy(error.to_string(), String::new()),
    };
    let start = Instant::now();
    let read = client.range(RangeRequest { key: "health".into(), ..RangeRequest::default() }).await;
    let took = GoDuration::from(start.elapsed()).to_string();
    match read {
        Err(error) if error.code() != Code::PermissionDenied => unhealthy(error.to_string(), took),
        // A denied read has passed the read barrier too.
        _ => match alarms(&client).await {
            Ok(alarms) if alarms.is_empty() => {
                Health { endpoint: endpoint.to_owned(), healthy: true, took, error: String::new() }
            }
            Ok(alarms) => unhealthy(format!("Active Alarm(s): {alarms}"), took),
            Err(_) => unhealthy("Unable to fetch the alarm list".to_owned(), took),
        },
    }
}

/// The names of the active alarms, each followed by a space.
async fn alarms(client: &Client) -> Result<String, Error> {
    let response = client.alarm(AlarmRequest::default()).await?;
    let name = |kind| match AlarmType::try_from(kind) {
        Ok(AlarmType::Nospace) => "NOSPACE ",
        Ok(AlarmType::Corrupt) => "CORRUPT ",
        _ => "UNKNOWN ",
    };
    Ok(response.alarms.iter().map(|alarm| name(alarm.alarm)).collect())
}

async fn status(invocation: &mut Invocation) -> Result<(), Failure> {
    let session = Session::begin_for(invocation, Targets::EachOrCluster(&CLUSTER))?;
    let mut list = StatusList(Vec::new());
    let mut failed = false;
    let mut members = Members::list(&session, invocation.matches.bool(&CLUSTER)).await?;
    while let Some((endpoint, client)) = members.connect_to_next().await? {
        match client.status(StatusRequest {}).await {
            Ok(status) => list.0.push((endpoint, status)),
            Err(error) => {
                errln!("Failed to get the status of endpoint {endpoint} ({})", readable(&error));
                failed = true;
            }
        }
    }
    session.show(&list)?;
    members.finish()?;
    if failed { Err(Failure::silent(exit::ERROR)) } else { Ok(()) }
}

async fn hash_kv(invocation: &mut Invocation) -> Result<(), Failure> {
    let session = Session::begin_for(invocation, Targets::EachOrCluster(&CLUSTER))?;
    let revision = invocation.matches.int(&REV);
    let mut list = HashList(Vec::new());
    let mut last_error = None;
    let mut members = Members::list(&session, invocation.matches.bool(&CLUSTER)).await?;
    while let Some((endpoint, client)) = members.connect_to_next().await? {
        match client.hash_kv(HashKvRequest { revision }).await {
            Ok(hash) => list.0.push((endpoint, hash)),
            Err(error) => {
                errln!("Failed to get the hash of endpoint {endpoint} ({})", readable(&error));
                last_error = Some(error);
            }
        }
    }
    session.show(&list)?;
    members.finish()?;
    match last_error {
        Some(error) => Err(Failure::new(exit::ERROR, error)),
        None => Ok(()),
    }
}

/// Connects to the members of a command one after the other, and skips those at which the login fails.
pub(super) struct Members<'a> {
    session: &'a Session,
    endpoints: std::vec::IntoIter<String>,
    /// Whether a login has succeeded, or none was needed.
    has_connected: bool,
    /// The latest failure of a login.
    failure: Option<Failure>,
}

impl<'a> Members<'a> {
    /// All members if `whole_cluster` is set, else the configured endpoints.
    pub(super) async fn list(session: &'a Session, whole_cluster: bool) -> Result<Self, Failure> {
        let endpoints = session.members(whole_cluster).await?.into_iter();
        Ok(Members { session, endpoints, has_connected: false, failure: None })
    }

    /// The next endpoint and its client, whose command timeout starts now.
    ///
    /// # Errors
    /// When the credentials are wrong, or the login has failed at every member.
    pub(super) async fn connect_to_next(&mut self) -> Result<Option<(String, Client)>, Failure> {
        while let Some(endpoint) = self.endpoints.next() {
            let error = match self.session.connect_to(&endpoint).await {
                Ok(client) => {
                    self.has_connected = true;
                    return Ok(Some((endpoint, client.with_deadline(self.session.deadline()))));
                }
                Err(error) => error,
            };
            let failure = Failure::new(exit::BAD_CONNECTION, error.clone());
            let has_failed_everywhere = !self.has_connected && self.endpoints.as_slice().is_empty();
            if error.code() == Code::InvalidArgument || has_failed_everywhere {
                return Err(failure);
            }
            errln!("Failed to log in at endpoint {endpoint} ({})", readable(&error));
            self.failure = Some(failure);
        }
        Ok(None)
    }

    /// Fails if a member was skipped.
    pub(super) fn finish(self) -> Result<(), Failure> {
        self.failure.map_or(Ok(()), Err)
    }
}
