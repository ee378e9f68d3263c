//! `ls`: lists a directory.

use super::{
    cluster, key_failure,
    read::{QUORUM, SORT},
};
use crate::{
    args::{Command, Failure, Flag, Invocation},
    print::Output,
    v2ctl::{
        keys::{Get, Keys, Node},
        show::{is_simple, show},
    },
};

static RECURSIVE: Flag = Flag::switch("recursive", "include the whole subtree").short('r');
/// `-p`, which has no long form.
static SLASHES: Flag = Flag::switch("p", "append a slash to directories");

pub(super) static LS: Command = Command {
    usage: "[key]",
    example: "  ETCDCTL_API=2 etcdctl ls /app --recursive",
    flags: &[&SORT, &RECURSIVE, &SLASHES, &QUORUM],
    run: Some(|invocation| Box::pin(run(invocation))),
    ..Command::new("ls", "lists a directory")
};

async fn run(invocation: &mut Invocation) -> Result<(), Failure> {
    let cluster = cluster(invocation).await?;
    let matches = &invocation.matches;
    let key = if matches.args.is_empty() { "/".to_owned() } else { matches.arg(0) };
    let options = Get {
        recursive: matches.bool(&RECURSIVE),
        sorted: matches.bool(&SORT),
        quorum: matches.bool(&QUORUM),
        hidden: false,
    };
    let response = Keys(&cluster).get(&key, options).await.map_err(key_failure)?;
    if !is_simple(invocation) {
        show(invocation, &response);
        return Ok(());
    }
    if !response.node.dir {
        invocation.out.line(&response.node.key);
    }
    list(response.node.nodes.as_deref().unwrap_or_default(), matches.bool(&SLASHES), &invocation.out);
    Ok(())
}

fn list(nodes: &[Node], slashes: bool, out: &Output) {
    for node in nodes {
        let slash = if node.dir && slashes { "/" } else { "" };
        out.line(format_args!("{}{slash}", node.key));
        list(node.nodes.as_deref().unwrap_or_default(), slashes, out);
    }
}
