//! `watch` and `exec-watch`: the next changes of a key.

use super::{cluster, key, key_failure};
use crate::{
    args::{Command, Failure, Flag, Invocation},
    ctl::describe_spawn_error,
    exit,
    interrupt::{exit_on_interrupt, fail_on_interrupt},
    v2ctl::{
        failed,
        keys::{Keys, KeysResponse},
        show::show,
    },
};
use std::{ffi::OsString, os::unix::ffi::OsStringExt as _, process::Stdio};

static FOREVER: Flag = Flag::switch("forever", "keep watching until interrupted").short('f');
static AFTER_INDEX: Flag = Flag::int("after-index", "begin with the change after this index");
static RECURSIVE: Flag = Flag::switch("recursive", "include the whole subtree").short('r');

pub(super) static WATCH: Command = Command {
    usage: "<key>",
    example: "  ETCDCTL_API=2 etcdctl watch /app --recursive --forever",
    flags: &[&FOREVER, &AFTER_INDEX, &RECURSIVE],
    run: Some(|invocation| Box::pin(watch(invocation))),
    ..Command::new("watch", "waits for a change of a key")
};
pub(super) static EXEC_WATCH: Command = Command {
    usage: "<key> <command> [args...]",
    example: "  ETCDCTL_API=2 etcdctl exec-watch /app/name -- sh -c 'echo $ETCD_WATCH_VALUE'",
    flags: &[&AFTER_INDEX, &RECURSIVE],
    run: Some(|invocation| Box::pin(exec_watch(invocation))),
    ..Command::new("exec-watch", "runs a command for each change of a key")
};

async fn watch(invocation: &mut Invocation) -> Result<(), Failure> {
    let cluster = cluster(invocation).await?;
    let key = key(invocation)?;
    let recursive = invocation.matches.bool(&RECURSIVE);
    let mut index = first_index(invocation);
    let is_forever = invocation.matches.bool(&FOREVER);
    if is_forever {
        exit_on_interrupt()?;
    } else {
        fail_on_interrupt()?;
    }
    loop {
        let response = next(&Keys(&cluster), &key, &mut index, recursive).await?;
        if response.node.dir {
            continue;
        }
        if recursive {
            invocation.out.line(format_args!("[{}] {}", response.action, response.node.key));
        }
        show(invocation, &response);
        invocation.out.flush();
        if !is_forever {
            return Ok(());
        }
    }
}

/// The index to wait for; 0 means the next change.
fn first_index(invocation: &Invocation) -> u64 {
    match invocation.matches.int(&AFTER_INDEX) {
        0 => 0,
        after => after.cast_unsigned().wrapping_add(1),
    }
}

/// Waits for the change at or after `index`, and moves `index` past it.
async fn next(keys: &Keys<'_>, key: &str, index: &mut u64, recursive: bool) -> Result<KeysResponse, Failure> {
    let response = keys.wait(key, *index, recursive).await.map_err(key_failure)?;
    *index = response.node.modified_index + 1;
    Ok(response)
}

async fn exec_watch(invocation: &mut Invocation) -> Result<(), Failure> {
    let cluster = cluster(invocation).await?;
    let args = &invocation.matches.args;
    if args.len() < 2 {
        return Err(failed(exit::BAD_ARGS, "key and command to exec required"));
    }
    // Reordering flags moves the key before `--`; without `--` the key is the last argument.
    let dashes = args.iter().skip(1).any(|arg| arg == b"--");
    let (key, command) = match dashes {
        true => (&args[0], &args[2..]),
        false => (&args[args.len() - 1], &args[..args.len() - 1]),
    };
    let key = String::from_utf8_lossy(key).into_owned();
    let words: Vec<OsString> = command.iter().map(|word| OsString::from_vec(word.clone())).collect();
    let Some((program, program_args)) = words.split_first() else {
        return Err(failed(exit::BAD_ARGS, "key and command to exec required"));
    };
    let recursive = invocation.matches.bool(&RECURSIVE);
    let mut index = first_index(invocation);
    exit_on_interrupt()?;
    loop {
        let response = next(&Keys(&cluster), &key, &mut index, recursive).await?;
        if response.node.dir {
            errln!("Ignored dir {} change", response.node.key);
            continue;
        }
        let mut child = tokio::process::Command::new(program)
            .args(program_args)
            .env("ETCD_WATCH_ACTION", &response.action)
            .env("ETCD_WATCH_MODIFIED_INDEX", response.node.modified_index.to_string())
            .env("ETCD_WATCH_KEY", &response.node.key)
            .env("ETCD_WATCH_VALUE", &response.node.value)
            .stdin(Stdio::null())
            .spawn()
            .map_err(|error| {
                Failure::new(exit::ERROR, describe_spawn_error(program.as_encoded_bytes(), &error))
            })?;
        // Reaped in the background, so that the next change is not delayed.
        tokio::spawn(async move { child.wait().await });
    }
}
