//! `set`, `mk`, `update` and the same for directories: they differ in their precondition.

use super::{cluster, key, key_among, key_failure};
use crate::{
    args::{Command, Failure, Flag, Invocation},
    exit, input,
    v2ctl::{
        failed,
        keys::{Exists, Keys, Write},
        show::{is_simple, show},
    },
};

static TTL: Flag = Flag::int("ttl", "time to live, in seconds");
static IN_ORDER: Flag = Flag::switch("in-order", "create an in-order key in the directory <key>");
static SWAP_WITH_VALUE: Flag = Flag::text("swap-with-value", "", "only if the current value equals this");
static SWAP_WITH_INDEX: Flag = Flag::int("swap-with-index", "only if the key was modified at this index");

pub(super) static SET: Command = Command {
    usage: "<key> <value>",
    example: "  ETCDCTL_API=2 etcdctl set /app/name shop --ttl 60",
    long: "A value that begins with '-' is parsed as a flag, unless '--' precedes the key.",
    flags: &[&TTL, &SWAP_WITH_VALUE, &SWAP_WITH_INDEX],
    run: Some(|invocation| Box::pin(write(invocation, Exists::Any))),
    ..Command::new("set", "sets the value of a key")
};
pub(super) static MK: Command = Command {
    usage: "<key> <value>",
    example: "  ETCDCTL_API=2 etcdctl mk /app/owner alice",
    flags: &[&IN_ORDER, &TTL],
    run: Some(|invocation| Box::pin(write(invocation, Exists::No))),
    ..Command::new("mk", "creates a key that must not exist")
};
pub(super) static UPDATE: Command = Command {
    usage: "<key> <value>",
    example: "  ETCDCTL_API=2 etcdctl update /app/name store",
    flags: &[&TTL],
    run: Some(|invocation| Box::pin(write(invocation, Exists::Yes))),
    ..Command::new("update", "updates an existing key")
};
pub(super) static SETDIR: Command = Command {
    usage: "<key>",
    example: "  ETCDCTL_API=2 etcdctl setdir /app/cache",
    flags: &[&TTL],
    run: Some(|invocation| Box::pin(write_directory(invocation, Exists::Any))),
    ..Command::new("setdir", "creates a directory, replacing any key of that name")
};
pub(super) static MKDIR: Command = Command {
    usage: "<key>",
    example: "  ETCDCTL_API=2 etcdctl mkdir /app/jobs",
    flags: &[&TTL],
    run: Some(|invocation| Box::pin(write_directory(invocation, Exists::No))),
    ..Command::new("mkdir", "creates a directory that must not exist")
};
pub(super) static UPDATEDIR: Command = Command {
    usage: "<key>",
    example: "  ETCDCTL_API=2 etcdctl updatedir /app/jobs --ttl 60",
    flags: &[&TTL],
    run: Some(|invocation| Box::pin(write_directory(invocation, Exists::Yes))),
    ..Command::new("updatedir", "changes the TTL of a directory")
};

async fn write(invocation: &mut Invocation, exists: Exists) -> Result<(), Failure> {
    let cluster = cluster(invocation).await?;
    let key = key_among(invocation, 2)?;
    let value = value(invocation)?;
    let matches = &invocation.matches;
    // Flags that a command does not have are not set.
    let ttl = matches.int(&TTL);
    let response = if matches.bool(&IN_ORDER) {
        Keys(&cluster).create_in_order(&key, &value, ttl).await
    } else {
        let options = Write {
            dir: false,
            ttl,
            exists,
            previous_value: matches.text(&SWAP_WITH_VALUE),
            previous_index: matches.int(&SWAP_WITH_INDEX).cast_unsigned(),
        };
        Keys(&cluster).set(&key, &value, &options).await
    };
    show(invocation, &response.map_err(key_failure)?);
    Ok(())
}

async fn write_directory(invocation: &mut Invocation, exists: Exists) -> Result<(), Failure> {
    let cluster = cluster(invocation).await?;
    let key = key(invocation)?;
    let options = Write { dir: true, ttl: invocation.matches.int(&TTL), exists, ..Write::default() };
    let response = Keys(&cluster).set(&key, "", &options).await.map_err(key_failure)?;
    if !is_simple(invocation) {
        show(invocation, &response);
    }
    Ok(())
}

/// The second argument, or else standard input.
fn value(invocation: &Invocation) -> Result<String, Failure> {
    let bytes =
        invocation.matches.args.get(1).map_or_else(input::read_value, |value| Ok(Some(value.clone())))?;
    String::from_utf8(bytes.ok_or_else(|| failed(exit::BAD_ARGS, "value required"))?).map_err(|_| {
        failed(
            exit::BAD_ARGS,
            "the value is not UTF-8, and the v2 API stores only text; encode it, such as with base64",
        )
    })
}
