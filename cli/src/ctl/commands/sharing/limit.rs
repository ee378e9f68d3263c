//! `limit`: sets, lists and removes the limits of users and prefixes.

use super::{
    super::{bad_args, expect_args, failed, reconcile::CommandLine},
    Reports, show_rows,
    size::{self, Size, SizeError},
    suspension::{self, RESUME, SUSPEND},
};
use crate::{
    args::{Command, Failure, Flag, Invocation},
    ctl::{MAINTENANCE, Session},
    exit,
    print::{Format, counted, one_line},
};
use bytesize::ByteSize;
use oxetcd_api::etcdserverpb::{
    AuthStatusRequest, AuthUserGetRequest, DeleteRangeRequest, PutRequest, RequestOp, TxnRequest,
    response_op::Response,
};
use oxetcd_client::{Client, ErrorKind};
use oxetcd_sharing::{
    Kind,
    report::{LIMITS_PATH, LINEARIZABLE, LimitUse, NO_COMPACTION, Report},
};
use std::collections::BTreeMap;

/// The value that removes one limit.
const NONE: &str = "none";

static BYTES: Flag =
    Flag::text(Kind::Bytes.name(), "", "size of the keys and values with their history, such as 200MiB");
static KEYS: Flag = Flag::text(Kind::Keys.name(), "", "number of keys");
static REQUESTS: Flag = Flag::text(Kind::Requests.name(), "", "requests per second; 0 suspends the user");
static WRITE_BYTES: Flag =
    Flag::text(Kind::WriteBytes.name(), "", "size of the writes per second, such as 1MiB");
static LEASES: Flag = Flag::text(Kind::Leases.name(), "", "number of leases");
static WATCHERS: Flag = Flag::text(Kind::Watchers.name(), "", "number of watchers");

pub(in crate::ctl::commands) static LIMIT: Command = Command {
    group: Some(MAINTENANCE),
    long: "Limits what a user or a prefix may use of a shared cluster. With authentication, only root can change \
           limits, and root is never limited. The official etcdctl has no such command.",
    commands: &[&PREFIX, &USER, &LIST, &REMOVE, &SUSPEND, &RESUME],
    usage_exit_code: exit::BAD_ARGS,
    ..Command::new("limit", "Limits what users and prefixes may use")
};

static PREFIX: Command = Command {
    usage: "[options] <prefix>",
    example: "  etcdctl limit prefix /batch/ --bytes 200MiB --keys 50000",
    long: "Limits the size of the keys with a prefix. Limits that are not given stay, and the value none removes one.",
    flags: &[&BYTES, &KEYS],
    run: Some(|invocation| Box::pin(set(invocation))),
    ..Command::new("prefix", "Limits the size of the keys with a prefix")
};

static USER: Command = Command {
    usage: "[options] <user>",
    example: "  etcdctl limit user batch --requests 500 --write-bytes 1MiB --leases 1000 --watchers 1000",
    long: "Limits a user on each member. A user is the authenticated name, or else the common name of the client's \
           certificate. Limits that are not given stay, and the value none removes one.",
    flags: &[&REQUESTS, &WRITE_BYTES, &LEASES, &WATCHERS],
    run: Some(|invocation| Box::pin(set(invocation))),
    ..Command::new("user", "Limits a user's rates, leases and watchers")
};

static LIST: Command = Command {
    long: "Lists each limit with its highest use on any member, and its refusals on all members since their startup. \
           A user other than root sees only its own limits, and those of the prefixes in which it may write.",
    run: Some(|invocation| Box::pin(list(invocation))),
    ..Command::new("list", "Lists the limits, their use and their refusals")
};

static REMOVE: Command = Command {
    usage: "<user|prefix> <name>",
    example: "  etcdctl limit remove user batch",
    run: Some(|invocation| Box::pin(remove(invocation))),
    ..Command::new("remove", "Removes all limits of a user or a prefix")
};

fn is_size(kind: Kind) -> bool {
    matches!(kind, Kind::Bytes | Kind::WriteBytes)
}

pub(super) fn subject(scope: &str, argument: &[u8]) -> Result<String, Failure> {
    match str::from_utf8(argument) {
        Ok("") if scope == "user" => Err(bad_args("the user's name is empty")),
        Ok(subject) => Ok(subject.to_owned()),
        Err(_) => Err(bad_args(format!("the {scope} is not UTF-8"))),
    }
}

fn parse_max(kind: Kind, text: &str) -> Result<u64, Failure> {
    let flag = kind.name();
    let invalid = |expected| bad_args(format!("--{flag} must be {expected}, or {NONE}, but is {text:?}"));
    if !is_size(kind) {
        return text.parse().map_err(|_| invalid("a whole number"));
    }
    let is_rate = kind == Kind::WriteBytes;
    match size::parse(if is_rate { text.trim_end_matches("/s") } else { text }) {
        Ok(Size::Exact(bytes)) => Ok(bytes),
        Ok(Size::RoundedDown(bytes)) => {
            errln!("Warning: --{flag} {text} is rounded down to {}", counted(bytes, "byte"));
            Ok(bytes)
        }
        Err(SizeError::Malformed) => Err(invalid("a size such as 200MiB")),
        Err(error) => Err(bad_args(format!("--{flag} {text:?}: {error}"))),
    }
}

async fn set(invocation: &mut Invocation) -> Result<(), Failure> {
    let Command { name: scope, flags, .. } = *invocation.command();
    expect_args(invocation, 1, &format!("limit {scope} takes one {scope}"))?;
    let subject = subject(scope, &invocation.matches.args[0])?;
    let suspend =
        CommandLine::new(&invocation.matches).suggest("limit suspend", Some(subject.as_bytes()), "");
    let session = Session::begin_extension(invocation)?;
    let mut success: Vec<RequestOp> = Vec::new();
    let mut new_limits = Vec::new();
    for kind in Kind::ALL {
        let Some(flag) =
            flags.iter().find(|flag| flag.name == kind.name() && invocation.matches.is_set(flag))
        else {
            continue;
        };
        match invocation.matches.text(flag).as_str() {
            NONE => success.push(DeleteRangeRequest::key(kind.key(&subject)).into()),
            text => {
                success.push(PutRequest::new(kind.key(&subject), parse_max(kind, text)?.to_string()).into());
                new_limits.push(kind);
            }
        }
    }
    if success.is_empty() {
        let names: Vec<_> = flags.iter().map(|flag| format!("--{}", flag.name)).collect();
        return Err(bad_args(format!("give at least one of {}", names.join(", "))));
    }
    let client = session.connect_briefly().await?;
    if scope == "user" && !new_limits.is_empty() {
        check_user(&client, &subject).await?;
    }
    match client.txn(TxnRequest { success, ..TxnRequest::default() }).await {
        Err(error) if error.kind() == Some(ErrorKind::NoSpace) => {
            let can_suspend = scope == "user" && has_auth(&client).await;
            let advice = match can_suspend {
                true => format!(".\nTo stop the user until then: {suspend}"),
                false => String::new(),
            };
            let explain = |error| {
                format!("{error}; a limit is a key, so it can be set only once there is room{advice}")
            };
            return Err(failed(error).reworded(explain));
        }
        result => result.map_err(failed)?,
    };
    confirm(&session, "OK");
    warn_of_gaps(&session, &client, new_limits.contains(&Kind::Bytes)).await;
    Ok(())
}

/// Prints the outcome of a change.
pub(super) fn confirm(session: &Session, outcome: &str) {
    match session.style.format {
        Format::Json => session.out.line(serde_json::json!({ "result": outcome })),
        _ => session.out.line(outcome),
    }
}

/// Whether authentication is known to be enabled. A suspended client cannot ask, but may still change its limits
/// while authentication is disabled.
async fn has_auth(client: &Client) -> bool {
    client.auth_status(AuthStatusRequest {}).await.is_ok_and(|status| status.enabled)
}

/// Refuses a user on whom a limit would have no effect. Without authentication, any certificate can name a user.
pub(super) async fn check_user(client: &Client, name: &str) -> Result<(), Failure> {
    if !has_auth(client).await {
        return Ok(());
    }
    let user = client.user_get(AuthUserGetRequest { name: name.to_owned() }).await.map_err(failed)?;
    if user.roles.iter().any(|role| role == "root") {
        return Err(failed(format!("{name:?} has the role root, and root is never limited")));
    }
    Ok(())
}

/// Waits until the members enforce a new limit, and warns of those that may not. Also warns if a limit on bytes
/// will only ever fill up, or does not protect the quota.
pub(super) async fn warn_of_gaps(session: &Session, client: &Client, limits_bytes: bool) {
    let reports = match Reports::read(session, client, &format!("{LIMITS_PATH}?{LINEARIZABLE}")).await {
        Ok(reports) => reports,
        Err(_) => {
            return errln!(
                "Warning: no member has confirmed that it enforces limits; try etcdctl limit list"
            );
        }
    };
    for missing in &reports.missing {
        errln!("Warning: {missing}");
    }
    if limits_bytes
        && let Some((sum_bytes, quota_bytes)) = reports.members.iter().find_map(Report::overcommitment)
    {
        errln!(
            "Warning: the limits allow {}, which is more than half of the quota of {}. Tenants can still fill the cluster.",
            ByteSize(sum_bytes),
            ByteSize(quota_bytes)
        );
    }
    let (flag, disabled) = NO_COMPACTION;
    let retentions = || reports.members.iter().filter_map(|report| report.settings.get(flag));
    if limits_bytes && retentions().all(|retention| retention == disabled) {
        errln!(
            "Warning: the limit includes the history, and no member compacts that. Unless a client does, start the \
             members with --{flag}."
        );
    }
}

async fn remove(invocation: &mut Invocation) -> Result<(), Failure> {
    let (scope, name) = match &invocation.matches.args[..] {
        [scope, name] if scope == b"user" => ("user", name),
        [scope, name] if scope == b"prefix" => ("prefix", name),
        _ => return Err(bad_args("limit remove takes the word user or prefix, and then its name")),
    };
    let subject = subject(scope, name)?;
    let kinds = Kind::ALL.into_iter().filter(|kind| kind.scope() == scope);
    let success = kinds.map(|kind| DeleteRangeRequest::key(kind.key(&subject)).into()).collect();
    let session = Session::begin_extension(invocation)?;
    let client = session.connect_briefly().await?;
    let response = client.txn(TxnRequest { success, ..TxnRequest::default() }).await.map_err(failed)?;
    let removed = response.responses.iter().filter(|operation| {
        matches!(&operation.response, Some(Response::ResponseDeleteRange(delete)) if delete.deleted > 0)
    });
    let was_suspended = scope == "user" && suspension::revoke_role(&client, &subject).await?;
    confirm(
        &session,
        &format!("Removed {}", counted(removed.count() as u64 + u64::from(was_suspended), "limit")),
    );
    Ok(())
}

async fn list(invocation: &mut Invocation) -> Result<(), Failure> {
    expect_args(invocation, 0, "limit list takes no arguments")?;
    let session = Session::begin_extension(invocation)?;
    let reports = Reports::read(&session, &session.connect_for_batches().await?, LIMITS_PATH).await?;
    let mut merged = BTreeMap::new();
    for one in reports.members.iter().flat_map(|report| &report.limits) {
        let name = (one.limit.kind.scope(), &one.limit.subject, one.limit.kind);
        let all = merged.entry(name).or_insert_with(|| LimitUse { refusals: 0, ..one.clone() });
        all.used = all.used.max(one.used);
        all.refusals += one.refusals;
    }
    let rows: Vec<LimitUse> = merged.into_values().collect();
    show_rows(&session, ["scope", "name", "limit", "max", "used", "refusals"], &rows, |row| {
        let kind = row.limit.kind;
        let amount = |number: u64| {
            let number = if is_size(kind) { ByteSize(number).to_string() } else { number.to_string() };
            if kind.is_rate() { number + "/s" } else { number }
        };
        [
            kind.scope().to_owned(),
            one_line(row.limit.subject.as_bytes()),
            kind.name().to_owned(),
            amount(row.limit.max),
            amount(row.used),
            row.refusals.to_string(),
        ]
    })?;
    let malformed: BTreeMap<_, _> = reports.members.iter().flat_map(|report| &report.malformed).collect();
    for (key, reason) in malformed {
        errln!("Warning: {} is ignored: {}", one_line(key.as_bytes()), one_line(reason.as_bytes()));
    }
    reports.require_all()
}
