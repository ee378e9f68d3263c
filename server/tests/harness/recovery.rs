//! An operator's recovery procedures: restore, forced new cluster, replacement of a member.

use super::{
    ask,
    cluster::{Cluster, program},
    member::Member,
    network::Index,
    verdict::ask_until,
};
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

/// Lets membership changes go through without five seconds of uptime.
pub(crate) const NO_RECONFIG_CHECK: &str = "--strict-reconfig-check=false";
/// The options of `etcdutl snapshot restore` for a revision bump.
pub(crate) const BUMP: [&str; 2] = ["--bump-revision=1000000", "--mark-compacted"];

/// Runs the `etcdutl` that belongs to `server` on a data dir, and returns its output.
pub(crate) fn etcdutl(server: &Path, args: &[&str], data_dir: &Path) -> String {
    let tool = match server == Path::new(env!("CARGO_BIN_EXE_etcd")) {
        true => oxetcd_testkit::beside("oxetcd-cli", "etcdutl"),
        false => server.with_file_name("etcdutl"),
    };
    let output =
        Command::new(tool).args(args).arg("--data-dir").arg(data_dir).output().expect("etcdutl starts");
    assert!(output.status.success(), "etcdutl {args:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

impl Member {
    /// Restores `file` into its data dir, with its own `--initial-cluster`.
    pub(crate) fn restore_as_configured(&self, file: &Path) {
        self.restore(file, &self.initial.0, &[]);
    }

    /// Restores `file` into its data dir, with these `options` of `etcdutl`.
    pub(crate) fn restore(&self, file: &Path, initial_cluster: &str, options: &[&str]) {
        let file = file.to_string_lossy();
        let url = format!("--initial-advertise-peer-urls={}", self.peer_url());
        let restore =
            ["snapshot", "restore", &file, "--name", &self.name, "--initial-cluster", initial_cluster, &url];
        etcdutl(&self.program, &[&restore[..], options].concat(), &self.data_dir());
    }
}

impl Cluster {
    /// Writes a key, and waits until every running member has applied it.
    pub(crate) async fn put_everywhere(&mut self, key: &str, value: &str) {
        let urls = self.running_urls();
        ask_until(|| ask::put(&urls[0], key, value)).await;
        self.assert_everywhere(key, Some(value)).await;
    }

    /// Writes at the leader until it has discarded the entries that an absent member needs next. The leader
    /// needs a small `--snapshot-count`, and an even smaller `--snapshot-catchup-entries`.
    pub(crate) async fn write_until_log_is_trimmed(&mut self, leader: Index) {
        let url = self.member(leader).url();
        let write = async || _ = ask_until(|| ask::put(&url, "filler", "")).await;
        self.repeat_until_log_is_trimmed(leader, write).await;
    }

    /// As [`Cluster::write_until_log_is_trimmed`], with the caller's own write.
    ///
    /// A fixed number of writes would not do, because snapshots are saved in the background. The first one
    /// may have begun before this call, and the second has released the log only when the third is saved.
    pub(crate) async fn repeat_until_log_is_trimmed(&mut self, leader: Index, mut write: impl AsyncFnMut()) {
        let member = self.member(leader);
        let snapshots = || member.log().matches("saved snapshot").count();
        let wanted = snapshots() + 3;
        while snapshots() < wanted {
            write().await;
        }
    }

    /// Reads a key linearizably at every running member.
    pub(crate) async fn assert_everywhere(&mut self, key: &str, value: Option<&str>) {
        for url in self.running_urls() {
            let found = ask_until(|| ask::get(&url, key)).await.kvs.pop().map(|kv| kv.value);
            assert_eq!(found.as_deref(), value.map(str::as_bytes), "{key} at {url}");
        }
    }

    /// Stops these members cleanly, if they run.
    pub(crate) async fn stop_each(&mut self, members: &[Index]) {
        for index in members {
            if self.member(*index).is_running() {
                self.member(*index).terminate().await;
            }
        }
    }

    /// Starts these members together, and waits until all serve.
    pub(crate) async fn start_together(&mut self, members: &[Index]) {
        for index in members {
            self.member(*index).launch();
        }
        for index in members {
            self.member(*index).ready().await;
        }
        self.announce();
    }

    /// Saves a snapshot of a member.
    pub(crate) async fn backup(&mut self, index: Index) -> PathBuf {
        let file = self.dir.path().join("backup.db");
        ask::save(&self.member(index).url(), &file).await;
        file
    }

    /// Replaces the data dirs of these members, killing those that run, by those of a new cluster of just
    /// them.
    pub(crate) fn restore(&mut self, file: &Path, members: &[Index], options: &[&str]) {
        let listed = self.members.iter().filter(|member| members.contains(&member.index));
        let initial: Vec<_> = listed.map(|member| format!("{}={}", member.name, member.peer_url())).collect();
        let initial = initial.join(",");
        for index in members {
            let member = self.member(*index);
            if member.is_running() {
                member.kill();
            }
            fs::remove_dir_all(member.data_dir()).expect("removed");
            member.restore(file, &initial, options);
        }
    }

    /// Makes a cluster of one stopped member, and drops the others.
    pub(crate) async fn force_new(&mut self, survivor: Index) {
        for other in self.others(&[survivor]) {
            self.discard(other);
        }
        self.member(survivor).flags.push("--force-new-cluster".to_owned());
        self.restart(survivor).await;
        self.member(survivor).flags.pop();
    }

    /// Follows the advice that a refused member has logged for a cluster with a quorum.
    pub(crate) async fn replace_as_advised(&mut self, index: Index) {
        let id = self.id(index).await;
        let log = self.member(index).log();
        assert!(log.contains("Move its data dir aside and keep it"), "{log}");
        assert!(log.contains(&format!("`etcdctl member remove {id:x}` and `etcdctl member add`")), "{log}");
        self.remove(index).await;
        self.add(&program()).await;
        self.assert_equal_hashes().await;
    }

    /// Compacts, and waits until the leader has compared hashes in both periodic checks without raising an
    /// alarm.
    pub(crate) async fn compact_and_compare(&mut self) {
        let url = self.running_urls().remove(0);
        self.put_everywhere("compaction", "before").await;
        ask_until(|| ask::compact(&url)).await;
        self.put_everywhere("compaction", "after").await;
        for words in ["finished peer corruption check", "starting compact hash check"] {
            let count =
                || self.members.iter().map(|member| member.log().matches(words).count()).sum::<usize>();
            // Wait for two checks, since the first may have started too early.
            let wanted = count() + 2;
            ask_until(|| async {
                (count() >= wanted).then_some(()).ok_or_else(|| tonic::Status::unknown(words))
            })
            .await;
        }
        assert_eq!(ask::alarms(&url).await, []);
    }
}
