//! `defrag`: returns the unused disk space of a stopped member's database to the file system.

use super::{require, wait};
use crate::{
    args::{Command, Failure, Flag, Invocation},
    offline,
};

static DATA_DIR: Flag = Flag::text("data-dir", "", "data directory of a stopped member (required)");

pub(super) static DEFRAG: Command = Command {
    example: "  etcdutl defrag --data-dir /var/lib/etcd",
    flags: &[&DATA_DIR],
    run: Some(|invocation| Box::pin(run(invocation))),
    ..Command::new("defrag", "Defragments a stopped member's database")
};

async fn run(invocation: &mut Invocation) -> Result<(), Failure> {
    require(invocation, &[&DATA_DIR])?;
    offline::defrag::run(&invocation.matches.text(&DATA_DIR), wait(invocation))
}
