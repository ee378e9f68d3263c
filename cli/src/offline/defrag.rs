//! Defragments the data directory of a stopped member.

use super::{failed, modify, refuse_corrupt};
use crate::{args::Failure, progress};
use oxetcd_datadir::{DatadirError, Offline};
use oxetcd_fs::DataDir;
use std::{path::Path, time::Duration};

pub(crate) fn run(dir: &str, wait: Duration) -> Result<(), Failure> {
    refuse_corrupt(&DataDir::at(Path::new(dir)).snap()).map_err(failed)?;
    tracing::info!(path = dir, "defragmenting directory");
    let done = modify(dir, |dir| defragment(&Offline::locate(dir, wait)?, wait));
    done.map_err(|error| failed(format!("Failed to defragment etcd data[{dir}] ({error})")))?;
    tracing::info!(path = dir, "finished defragmenting directory");
    Ok(())
}

fn defragment(data: &Offline, wait: Duration) -> Result<(), DatadirError> {
    let mut bar = progress::clock("defragmenting");
    // The total costs a pass over the file, so it is computed only for a terminal.
    if !bar.is_hidden()
        && let Some(total) = data.total_record_bytes(wait)?
    {
        bar.finish_and_clear();
        bar = progress::known_bytes(total);
    }
    let done = data.defrag(wait, &mut |bytes| bar.inc(bytes));
    bar.finish_and_clear();
    done
}
