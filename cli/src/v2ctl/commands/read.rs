//! `get`: the value of a key.

use super::{cluster, key, key_failure};
use crate::{
    args::{Command, Failure, Flag, Invocation},
    exit,
    v2ctl::{
        keys::{Get, Keys},
        show::show,
    },
};

pub(super) static SORT: Flag = Flag::switch("sort", "sort the entries of a directory");
pub(super) static QUORUM: Flag = Flag::switch("quorum", "do a linearizable read through a quorum").short('q');

pub(super) static GET: Command = Command {
    usage: "<key>",
    example: "  ETCDCTL_API=2 etcdctl get /app/name",
    flags: &[&SORT, &QUORUM],
    run: Some(|invocation| Box::pin(run(invocation))),
    ..Command::new("get", "shows the value of a key")
};

async fn run(invocation: &mut Invocation) -> Result<(), Failure> {
    let cluster = cluster(invocation).await?;
    let key = key(invocation)?;
    let matches = &invocation.matches;
    let options = Get { sorted: matches.bool(&SORT), quorum: matches.bool(&QUORUM), ..Get::default() };
    let response = Keys(&cluster).get(&key, options).await.map_err(key_failure)?;
    if response.node.dir {
        return Err(Failure::new(exit::ERROR, format!("{}: is a directory", response.node.key)));
    }
    show(invocation, &response);
    Ok(())
}
