//! `rm` and `rmdir`.

use super::{cluster, key, key_failure};
use crate::{
    args::{Command, Failure, Flag, Invocation},
    v2ctl::{
        keys::{Delete, Keys},
        show::{is_simple, show},
    },
};

static DIR: Flag = Flag::switch("dir", "also remove an empty directory");
static RECURSIVE: Flag = Flag::switch("recursive", "include the whole subtree").short('r');
static WITH_VALUE: Flag = Flag::text("with-value", "", "only if the current value equals this");
static WITH_INDEX: Flag = Flag::int("with-index", "only if the key was modified at this index");

pub(super) static RM: Command = Command {
    usage: "<key>",
    example: "  ETCDCTL_API=2 etcdctl rm /app/name",
    flags: &[&DIR, &RECURSIVE, &WITH_VALUE, &WITH_INDEX],
    run: Some(|invocation| Box::pin(remove(invocation, false))),
    ..Command::new("rm", "removes a key or a directory")
};
pub(super) static RMDIR: Command = Command {
    usage: "<key>",
    example: "  ETCDCTL_API=2 etcdctl rmdir /app/jobs",
    run: Some(|invocation| Box::pin(remove(invocation, true))),
    ..Command::new("rmdir", "removes a key or an empty directory")
};

async fn remove(invocation: &mut Invocation, dir: bool) -> Result<(), Failure> {
    let cluster = cluster(invocation).await?;
    let key = key(invocation)?;
    let matches = &invocation.matches;
    let options = Delete {
        dir: dir || matches.bool(&DIR),
        recursive: matches.bool(&RECURSIVE),
        previous_value: matches.text(&WITH_VALUE),
        previous_index: matches.int(&WITH_INDEX).cast_unsigned(),
    };
    let response = Keys(&cluster).delete(&key, &options).await.map_err(key_failure)?;
    if !response.node.dir || !is_simple(invocation) {
        show(invocation, &response);
    }
    Ok(())
}
