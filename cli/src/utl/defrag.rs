//! `defrag`: returns the unused disk space of a stopped member's database to the file system.

use super::{failed, require, wait};
use crate::{
    args::{Command, Failure, Flag, Invocation},
    progress,
};
use oxetcd_datadir::Offline;
use std::{path::Path, time::Duration};

static DATA_DIR: Flag = Flag::text("data-dir", "", "data dir of a member that does not run (required)");

pub(super) static DEFRAG: Command = Command {
    flags: &[&DATA_DIR],
    run: Some(|invocation| Box::pin(run(invocation))),
    ..Command::new("defrag", "Defragments the data of a member that does not run")
};

async fn run(invocation: &mut Invocation) -> Result<(), Failure> {
    require(invocation, &[&DATA_DIR])?;
    let dir = invocation.matches.text(&DATA_DIR);
    let wait = wait(invocation);
    tracing::info!(path = dir, "defragmenting directory");
    let done = Offline::find(Path::new(&dir), wait).and_then(|data| defragment(&data, wait));
    done.map_err(|error| failed(format!("Failed to defragment etcd data[{dir}] ({error})")))?;
    tracing::info!(path = dir, "finished defragmenting directory");
    Ok(())
}

fn defragment(data: &Offline, wait: Duration) -> Result<(), String> {
    let mut bar = progress::clock("defragmenting");
    // The total costs a pass over the file, which only a terminal is worth.
    if !bar.is_hidden()
        && let Some(total) = data.record_bytes(wait)?
    {
        bar.finish_and_clear();
        bar = progress::known_bytes(total);
    }
    let done = data.defragment(wait, &mut |bytes| bar.inc(bytes));
    bar.finish_and_clear();
    done
}
