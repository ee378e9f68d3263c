//! Snapshot compatibility: every combination of official and own programs for saving, restoring and serving.
//!
//! A server's state is recorded as etcdctl prints it: all keys with their revisions, versions and values,
//! the current revision, and the history's hash. Any server started on the restored data must report the
//! same. Ours also restores into its own engines.
//!
//! covers: etcdutl snapshot restore --backend

use crate::{command::output_of, compat::files::call_ctl};
use anyhow::{Context, Result, ensure};
use oxetcd_testkit::Member;
use std::{
    path::{Path, PathBuf},
    process::Command,
};
use tempfile::TempDir;

/// The official binaries, or ours.
#[derive(Clone, Copy)]
struct Programs<'a> {
    name: &'static str,
    dir: &'a Path,
    /// The engine to restore into; `None` for a bbolt file, from which every server can start.
    engine: Option<&'static str>,
}

/// Engines of the default build.
const ENGINES: [&str; 2] = ["lmdb", "sled"];

/// A history with versions, a deletion, a binary value, a lease and a compaction in it.
const HISTORY: [&[&str]; 9] = [
    &["put", "a", "1"],
    &["put", "a", "2"],
    &["put", "b/1", "x y\n\u{1}z"],
    &["put", "b/2", ""],
    &["del", "b/1"],
    &["compaction", "4"],
    &["lease", "grant", "1000"],
    &["put", "c", "3"],
    &["put", "a", "3"],
];

/// Runs all eight combinations.
pub(super) fn run(official: &Path, ours: &Path) -> Result<()> {
    let family = |name, dir| Programs { name, dir, engine: None };
    let families = [family("official", official), family("ours", ours)];
    let dir = TempDir::with_prefix("mixed-snapshots-")?;
    for saver in families {
        let snapshot = dir.path().join(format!("{}.db", saver.name));
        let expected =
            saver.save(dir.path(), &snapshot).with_context(|| format!("saved by {}", saver.name))?;
        let [by_official, by_ours] = families.map(|reader| reader.status(&snapshot));
        ensure!(by_official? == by_ours?, "snapshot status of what {} saved differs", saver.name);
        for restorer in families {
            for server in families {
                let mixture = format!(
                    "saved by {}, restored by {}, served by {}",
                    saver.name, restorer.name, server.name
                );
                let held = restore_and_serve(restorer, server, &snapshot, dir.path(), &mixture)
                    .with_context(|| mixture.clone())?;
                ensure!(held == expected, "{mixture}:\n{held}\nwhere this was saved:\n{expected}");
                println!("{mixture}: the same");
            }
        }
        for engine in ENGINES {
            let restorer = Programs { engine: Some(engine), ..families[1] };
            let mixture = format!("saved by {}, restored into {engine}", saver.name);
            let held = restore_and_serve(restorer, families[1], &snapshot, dir.path(), &mixture)?;
            ensure!(held == expected, "{mixture}:\n{held}\nwhere this was saved:\n{expected}");
            println!("{mixture}: the same");
        }
    }
    Ok(())
}

fn restore_and_serve(
    restorer: Programs<'_>,
    server: Programs<'_>,
    snapshot: &Path,
    dir: &Path,
    mixture: &str,
) -> Result<String> {
    let name = mixture.replace([' ', ','], "");
    let mut member = Member::new(&server.program("etcd"), &name, dir).quiet();
    let peer = member.peer_url();
    let cluster = format!("{name}={peer}");
    let mut restore = Command::new(restorer.dir.join("etcdutl"));
    restore.args(["snapshot", "restore"]).arg(snapshot).arg("--data-dir").arg(&member.data_dir);
    restore.args(["--name", &name, "--initial-cluster", &cluster, "--initial-advertise-peer-urls", &peer]);
    if restorer.name != "official" {
        restore.args(["--bump-revision", "0"]);
    }
    if let Some(engine) = restorer.engine {
        restore.args(["--backend", engine]);
        member.flags.push(format!("--backend={engine}"));
    }
    output_of(&mut restore)?;
    server.held(&member.start_alone()?)
}

impl Programs<'_> {
    fn program(self, name: &str) -> PathBuf {
        self.dir.join(name)
    }

    /// Writes the history to a server of this family and saves a snapshot. Returns the server's state.
    fn save(self, dir: &Path, snapshot: &Path) -> Result<String> {
        let program = self.program("etcd");
        let ctl = self.program("etcdctl");
        let server = Member::new(&program, self.name, dir).quiet().start_alone()?;
        HISTORY.iter().try_for_each(|args| call_ctl(&ctl, &server, args))?;
        call_ctl(&ctl, &server, &["snapshot", "save", &snapshot.to_string_lossy()])?;
        self.held(&server)
    }

    /// The server's state, as text.
    fn held(self, server: &Member) -> Result<String> {
        let ctl = |args: &[&str]| {
            let mut command = Command::new(self.program("etcdctl"));
            command.env("ETCDCTL_API", "3").arg(format!("--endpoints={}", server.client)).args(args);
            output_of(&mut command)
        };
        let keys = ctl(&["get", "", "--from-key", "-w", "json"])?;
        // The header has the member id, which the restore changes.
        let keys = keys.split_once("\"kvs\"").map_or(keys.as_str(), |(_, keys)| keys).to_owned();
        let fields = ctl(&["get", "", "--from-key", "-w", "fields"])?;
        let revision = fields.lines().find(|line| line.starts_with("\"Revision\"")).unwrap_or_default();
        let hash = ctl(&["endpoint", "hashkv", "-w", "json"])?;
        let hash = hash.split("\"hash\":").nth(1).and_then(|rest| rest.split([',', '}']).next());
        let leases = ctl(&["lease", "list"])?;
        Ok(format!("{revision}\nhash {}\n{leases}{keys}", hash.unwrap_or_default()))
    }

    /// The hash and the revision that etcdutl of this family finds in a snapshot. (What it counts as keys,
    /// and whether there is a version, differs between releases.)
    fn status(self, snapshot: &Path) -> Result<Vec<String>> {
        let mut command = Command::new(self.program("etcdutl"));
        let said = output_of(command.args(["snapshot", "status", "-w", "fields"]).arg(snapshot))?;
        Ok(said.lines().take(2).map(str::to_owned).collect())
    }
}
