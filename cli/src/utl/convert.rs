//! `convert`: moves the data of a stopped member to another storage engine.

use super::{failed, modify, require, wait};
use crate::{
    args::{Command, Failure, Flag, Invocation},
    offline::refuse_corrupt,
    progress,
};
use oxetcd_fs::DataDir;
use std::path::Path;

static BACKEND: Flag =
    Flag::text("backend", "", "target storage engine: bolt, lmdb, sled or rocksdb (required)");
static DATA_DIR: Flag = Flag::text("data-dir", "", "data directory of a stopped member (required)");

pub(super) static CONVERT: Command = Command {
    example: "  etcdutl convert --data-dir /var/lib/etcd --backend lmdb",
    flags: &[&BACKEND, &DATA_DIR],
    run: Some(|invocation| Box::pin(run(invocation))),
    ..Command::new("convert", "Converts a stopped member's data to another storage engine")
};

async fn run(invocation: &mut Invocation) -> Result<(), Failure> {
    require(invocation, &[&BACKEND, &DATA_DIR])?;
    let dir = invocation.matches.text(&DATA_DIR);
    let target = invocation.matches.text(&BACKEND);
    refuse_corrupt(&DataDir::at(Path::new(&dir)).snap()).map_err(failed)?;
    let bar = progress::known_bytes(0);
    let done = modify(&dir, |dir| {
        oxetcd_datadir::convert_engine(dir, &target, wait(invocation), &mut |done, total| {
            bar.set_length(total);
            bar.set_position(done);
        })
    });
    bar.finish_and_clear();
    let converted = done.map_err(failed)?;
    let Some((before, after)) = converted.in_use_bytes else {
        invocation.out.line(format!("{dir} already uses {target}"));
        return Ok(());
    };
    invocation.out.line(format!("Converted {dir} from {} to {target}", converted.source));
    invocation.out.line(format!("In use: {before} bytes before, {after} bytes after"));
    if after > before {
        invocation.out.flush();
        errln!(
            "Warning: the data counts {}% more against the quota. Keep --quota-backend-bytes well above {after}: one \
             member over its quota raises NOSPACE for the whole cluster",
            ((after - before) * 100).div_ceil(before.max(1))
        );
    }
    Ok(())
}
