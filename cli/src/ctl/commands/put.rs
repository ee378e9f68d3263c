//! `put`: writes a key.

use super::{bad_args, failed, parse_lease_id};
use crate::{
    args::{Command, Failure, Flag, Invocation, Matches},
    ctl::{KEY_VALUE, Session},
    input,
};
use oxetcd_api::etcdserverpb::PutRequest;

static IGNORE_LEASE: Flag = Flag::switch("ignore-lease", "keep the key's current lease");
static IGNORE_VALUE: Flag = Flag::switch("ignore-value", "keep the key's current value");
static LEASE: Flag = Flag::text("lease", "0", "ID of the lease to attach, in hexadecimal");
static PREV_KV: Flag = Flag::switch("prev-kv", "print the previous key-value pair");

pub(super) static PUT: Command = Command {
    usage: "[options] <key> <value> (<value> can also be given from stdin)",
    example: "  etcdctl put /app/name shop\n  etcdctl put /app/config < config.json",
    long: "
Writes a key.

A <value> that starts with '-' would be read as a flag. Put '--' before it:

$ put <key> -- <value>
$ put -- <key> <value>

Without a <value> argument, and without '--ignore-value', the value is read from standard input to its end.
So this stores a file:

$ cat file | put <key>
",
    group: Some(KEY_VALUE),
    flags: &[&IGNORE_LEASE, &IGNORE_VALUE, &LEASE, &PREV_KV],
    run: Some(|invocation| Box::pin(run(invocation))),
    ..Command::new("put", "Writes a key")
};

async fn run(invocation: &mut Invocation) -> Result<(), Failure> {
    let request = put_request(&invocation.matches, input::read_value)?;
    let session = Session::begin(invocation)?;
    let client = session.connect_briefly().await?;
    session.show(&client.put(request).await.map_err(failed)?)
}

/// Builds the request from arguments and flags; `txn` uses it too. `read` supplies the value if it is not an
/// argument.
pub(super) fn put_request(
    matches: &Matches,
    read: impl FnOnce() -> Result<Option<Vec<u8>>, Failure>,
) -> Result<PutRequest, Failure> {
    const USAGE: &str = "put command needs 1 argument and input from stdin or 2 arguments";
    let Some(key) = matches.args.first() else { return Err(bad_args(USAGE)) };
    let ignore_value = matches.bool(&IGNORE_VALUE);
    let value = match matches.args.get(1) {
        Some(_) if ignore_value => {
            return Err(bad_args("put command needs only 1 argument when 'ignore-value' is set"));
        }
        Some(value) => value.clone(),
        None if ignore_value => Vec::new(),
        None => read()?.ok_or_else(|| bad_args(USAGE))?,
    };
    if let Some(extra) = input::extra_arguments("put", &matches.args, 2) {
        return Err(bad_args(extra));
    }
    let lease = parse_lease_id(&matches.bytes(&LEASE)).map_err(|error| {
        bad_args(format!("bad lease ID ({error}), expecting ID in Hex")).with_hint(crate::remedy::LEASE_ID)
    })?;
    Ok(PutRequest {
        key: key.clone().into(),
        value: value.into(),
        lease,
        prev_kv: matches.bool(&PREV_KV),
        ignore_value,
        ignore_lease: matches.bool(&IGNORE_LEASE),
    })
}
