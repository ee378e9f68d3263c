//! `hashkv`: the hash of the key-value history, as a running member computes it.

use super::{failed, style, usage, wait};
use crate::{
    args::{Command, Failure, Flag, Invocation},
    compression::with_unpacked,
    offline::{ReadError, open_store},
    print::{Answer, Json, Page, Table, Unsupported, line, show},
};
use oxetcd_mvcc::KeyValueHash;
use std::{path::Path, time::Duration};

static REV: Flag = Flag::int("rev", "last revision to hash (default: the latest)");

pub(super) static HASHKV: Command = Command {
    usage: "<filename>",
    example: "  etcdutl hashkv backup.db",
    long: "Prints the hash of the key-value history in a database file, or in the data directory of a stopped member.",
    flags: &[&REV],
    run: Some(|invocation| Box::pin(run(invocation))),
    ..Command::new("hashkv", "Prints the hash of the key-value history in a database file")
};

async fn run(invocation: &mut Invocation) -> Result<(), Failure> {
    let [path] = &invocation.matches.args[..] else {
        let given = invocation.matches.args.len();
        return Err(usage(invocation, &format!("accepts 1 arg(s), received {given}")));
    };
    let path = String::from_utf8_lossy(path).into_owned();
    let style = style(invocation)?;
    let (revision, wait) = (invocation.matches.int(&REV), wait(invocation));
    let hash = with_unpacked(Path::new(&path), None, async |path| hash(path, revision, wait).map_err(failed))
        .await?;
    show(&invocation.out, style, &Shown(hash))
}

fn hash(path: &Path, revision: i64, wait: Duration) -> Result<KeyValueHash, ReadError> {
    Ok(open_store(path, wait)?.hash_kv(revision)?.0)
}

struct Shown(KeyValueHash);

impl Shown {
    fn cells(&self) -> Table {
        let KeyValueHash { hash, revision, compact_revision } = self.0;
        Table {
            header: vec!["hash", "hash revision", "compact revision"],
            rows: vec![vec![hash.to_string(), revision.to_string(), compact_revision.to_string()]],
        }
    }
}

impl Answer for Shown {
    fn simple(&self, page: &mut Page<'_>) {
        self.cells().lines(page);
    }

    fn fields(&self, page: &mut Page<'_>) -> Result<(), Unsupported> {
        line!(page, "\"Hash\" : {}", self.0.hash);
        line!(page, "\"Hash revision\" : {}", self.0.revision);
        line!(page, "\"Compact revision\" : {}", self.0.compact_revision);
        Ok(())
    }

    fn json(&self, json: &mut Json<'_, '_>) -> Result<(), Unsupported> {
        json.object(|json| {
            json.name("hash").plain(self.0.hash);
            json.name("hashRevision").plain(self.0.revision);
            json.name("compactRevision").plain(self.0.compact_revision);
        });
        Ok(())
    }

    fn table(&self) -> Result<Table, Unsupported> {
        Ok(self.cells())
    }
}
