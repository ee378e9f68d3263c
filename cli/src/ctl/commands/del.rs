//! `del`: deletes keys.

use super::{bad_args, failed, get::key_range};
use crate::{
    args::{Command, Failure, Flag, Invocation, Matches},
    ctl::{KEY_VALUE, Session},
    go::quote::quote,
};
use oxetcd_api::etcdserverpb::DeleteRangeRequest;
use std::time::Duration;

/// The delay before deleting a range without `--range`, so that the user can interrupt.
const RANGE_DELETE_DELAY: Duration = Duration::from_secs(2);

static FROM_KEY: Flag =
    Flag::switch("from-key", "delete all keys greater than or equal to the key, in byte order");
static PREFIX: Flag = Flag::switch("prefix", "delete all keys with this prefix");
static PREV_KV: Flag = Flag::switch("prev-kv", "print the deleted key-value pairs");
static RANGE: Flag = Flag::switch("range", "delete a range without the confirmation delay");

pub(super) static DEL: Command = Command {
    usage: "[options] <key> [range_end]",
    example: "  etcdctl del /app/name\n  etcdctl del /app/cache/ --prefix",
    group: Some(KEY_VALUE),
    flags: &[&FROM_KEY, &PREFIX, &PREV_KV, &RANGE],
    run: Some(|invocation| Box::pin(run(invocation))),
    ..Command::new("del", "Deletes a key or the keys in [key, range_end)")
};

async fn run(invocation: &mut Invocation) -> Result<(), Failure> {
    let request = delete_request(&invocation.matches).await?;
    let session = Session::begin(invocation)?;
    let client = session.connect_briefly().await?;
    session.show(&client.delete_range(request).await.map_err(failed)?)
}

/// Builds the request from arguments and flags; `txn` uses it too. Delays an unconfirmed range.
pub(super) async fn delete_request(matches: &Matches) -> Result<DeleteRangeRequest, Failure> {
    let prefix = matches.bool(&PREFIX);
    let from_key = matches.bool(&FROM_KEY);
    let (key, end) = match &matches.args[..] {
        [key] => (key, None),
        [key, end] => (key, Some(end)),
        _ => {
            let usage = "del command needs one argument as key and an optional argument as range_end";
            return Err(bad_args(usage));
        }
    };
    if prefix && from_key {
        return Err(bad_args("`--prefix` and `--from-key` cannot be set at the same time, choose one"));
    }
    if let Some(end) = end {
        if prefix || from_key {
            return Err(bad_args(
                "too many arguments, only accept one argument when `--prefix` or `--from-key` is set",
            ));
        }
        if !matches.bool(&RANGE) {
            errln!(
                "Warning: Keys between {} and {} will be deleted. Please interrupt the command within next 2 \
                 seconds to cancel. You can provide `--range` flag to avoid the delay.",
                quote(key),
                quote(end)
            );
            tokio::time::sleep(RANGE_DELETE_DELAY).await;
        }
    }
    let (key, range_end) = key_range(key, end.map(Vec::as_slice), prefix, from_key);
    Ok(DeleteRangeRequest { key, range_end, prev_kv: matches.bool(&PREV_KV) })
}
