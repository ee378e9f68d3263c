//! `snapshot status`: a snapshot's hash, revision and size.

use super::{failed, stat, style, wait};
use crate::{
    args::{Command, Failure, Invocation},
    compression::with_unpacked,
    exit,
    go::words::human_bytes,
    print::{Answer, Format, Json, Page, Table, Unsupported, line, show},
};
use oxetcd_datadir::{DatadirError, FileStatus, verify_checksum};
use std::{ops::ControlFlow, path::Path, time::Duration};

pub(crate) static STATUS: Command = Command {
    usage: "<filename>",
    example: "  etcdutl snapshot status backup.db -w table",
    long: "Verifies a snapshot, and prints its hash, latest revision, number of keys, size, and storage version \
           (which etcd writes since 3.6).",
    run: Some(|invocation| Box::pin(run(invocation, Release::Current))),
    ..Command::new("status", "Shows a snapshot's hash, revision and size")
};

/// The etcd release whose output is reproduced.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Release {
    /// No version, every record of the file counts as a key, and tables are ASCII.
    V3_5,
    Current,
}

pub(crate) async fn run(invocation: &Invocation, release: Release) -> Result<(), Failure> {
    if invocation.matches.args.len() != 1 {
        return Err(Failure::new(exit::BAD_ARGS, "snapshot status requires exactly one argument"));
    }
    let path = invocation.matches.arg(0);
    stat(Path::new(&path)).map_err(failed)?;
    let style = style(invocation)?;
    let status =
        with_unpacked(Path::new(&path), None, async |path| inspect(path, wait(invocation), release)).await?;
    let shown = Shown(status, release);
    if release == Release::V3_5 && style.format == Format::Table {
        shown.cells().draw_ascii(&mut invocation.out.page(style));
        return Ok(());
    }
    show(&invocation.out, style, &shown)
}

fn inspect(path: &Path, wait: Duration, release: Release) -> Result<FileStatus, Failure> {
    let reader = super::open_reader(path, wait).map_err(failed)?;
    let mut status = FileStatus::inspect(&reader).map_err(failed)?;
    verify_checksum(path).map_err(|error| match error {
        DatadirError::HashMismatch { .. } => failed(format!("{} is damaged: {error}", path.display())),
        error => failed(error),
    })?;
    if release == Release::V3_5 {
        status.total_keys = 0;
        for bucket in reader.buckets().map_err(failed)? {
            let count = |_: &[u8], _: &[u8]| {
                status.total_keys += 1;
                ControlFlow::Continue(())
            };
            reader.scan(&bucket, b"", count).map_err(failed)?;
        }
    }
    Ok(status)
}

struct Shown(FileStatus, Release);

impl Shown {
    fn cells(&self) -> Table {
        let status = &self.0;
        let columns = [
            ("hash", format!("{:x}", status.hash)),
            ("revision", status.revision.to_string()),
            ("total keys", status.total_keys.to_string()),
            ("total size", human_bytes(status.total_bytes)),
        ];
        let version = self.version().map(|version| ("version", version.to_owned()));
        let (header, row) = columns.into_iter().chain(version).unzip();
        Table { header, rows: vec![row] }
    }

    fn version(&self) -> Option<&str> {
        (self.1 == Release::Current).then_some(&self.0.version)
    }
}

impl Answer for Shown {
    fn simple(&self, page: &mut Page<'_>) {
        self.cells().lines(page);
    }

    fn fields(&self, page: &mut Page<'_>) -> Result<(), Unsupported> {
        let status = &self.0;
        line!(page, "\"Hash\" : {}", status.hash);
        line!(page, "\"Revision\" : {}", status.revision);
        line!(page, "\"Keys\" : {}", status.total_keys);
        line!(page, "\"Size\" : {}", status.total_bytes);
        if let Some(version) = self.version() {
            line!(page, "\"Version\" : {version}");
        }
        Ok(())
    }

    fn json(&self, json: &mut Json<'_, '_>) -> Result<(), Unsupported> {
        let status = &self.0;
        json.object(|json| {
            json.name("hash").plain(status.hash);
            json.name("revision").plain(status.revision);
            json.name("totalKey").plain(status.total_keys);
            json.name("totalSize").plain(status.total_bytes);
            if let Some(version) = self.version() {
                json.name("version").string(version);
            }
        });
        Ok(())
    }

    fn table(&self) -> Result<Table, Unsupported> {
        Ok(self.cells())
    }
}
