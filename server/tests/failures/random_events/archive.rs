//! The archive, which must restore each revision that it lists to what the watcher saw at that revision.

use super::{Life, features::Feature, recoveries::Backup};
use crate::harness::autopilot::until;
use serde_json::Value;
use std::{collections::BTreeMap, fs, ops::RangeInclusive, os::unix::fs::symlink};

/// The number of random revisions that one check restores.
const SAMPLES: usize = 3;

/// Revisions that can be restored, and the name of their history.
type Span = (String, RangeInclusive<i64>);

impl Life {
    /// Makes the archive's directory. Members reach it by a symbolic link, which an outage breaks.
    pub(super) fn prepare_archive(&self) {
        fs::create_dir(self.shell.path("archive")).expect("a directory");
        fs::write(self.shell.path("no-directory"), "").expect("a file");
        self.link_archive("archive");
    }

    fn link_archive(&self, target: &str) {
        symlink(self.shell.path(target), self.shell.path("next-link")).expect("a link");
        fs::rename(self.shell.path("next-link"), self.shell.path("archive-link")).expect("renamed");
    }

    fn archive_url(&self) -> String {
        format!("file://{}", self.shell.path("archive-link").display())
    }

    pub(super) fn archive_flags(&self) -> Vec<String> {
        if !self.has(Feature::Archive) {
            return Vec::new();
        }
        let url = format!("--archive-url={}", self.archive_url());
        vec![url, "--archive-interval=500ms".to_owned(), "--archive-base-interval=15s".to_owned()]
    }

    /// Takes the store away while clients write, and then restores random revisions of the whole life.
    pub(super) async fn interrupt_archive(&mut self) {
        self.link_archive("no-directory");
        self.work(&[]).await;
        self.link_archive("archive");
        self.archived_mark().await;
        self.shell.insist(&format!("etcdutl archive verify {}", self.archive_url())).await;
        let spans = self.archived_spans().await;
        for _ in 0..SAMPLES {
            let (history, revisions) = self.rng.choice(&spans).expect("the mark is archived").clone();
            let revision = self.rng.i64(revisions);
            self.extract(&history, revision).await;
        }
    }

    pub(super) async fn restore_from_archive(&mut self) {
        let (history, revision) = self.archived_mark().await;
        let file = self.extract(&history, revision).await;
        self.restore(Backup { file, model: self.model.clone() }).await;
    }

    /// Returns a new revision that the archive holds, and its history.
    async fn archived_mark(&mut self) -> (String, i64) {
        // A revision falls into a gap if the archive continues from a new base.
        until(async || {
            let revision = self.mark().await;
            let spans = until(async || {
                let spans = self.archived_spans().await;
                let is_reached = spans.iter().any(|(_, revisions)| *revisions.end() >= revision);
                if is_reached { Ok(spans) } else { Err(format!("{revision} is not archived: {spans:?}")) }
            })
            .await;
            let span = spans.into_iter().find(|(_, revisions)| revisions.contains(&revision));
            Ok((span.ok_or("the revision is in a gap")?.0, revision))
        })
        .await
    }

    async fn archived_spans(&self) -> Vec<Span> {
        let listing =
            self.shell.run_as("root", &format!("etcdutl archive list {} -w json", self.archive_url())).await;
        // The command fails while the archive is empty.
        let histories: Vec<Value> = serde_json::from_str(&listing.stdout).unwrap_or_default();
        let mut spans = Vec::new();
        for history in &histories {
            for span in history["spans"].as_array().expect("spans") {
                let [first, last] =
                    ["first", "last"].map(|end| span[end]["revision"].as_i64().expect("a revision"));
                spans.push((history["history"].as_str().expect("a name").to_owned(), first..=last));
            }
        }
        spans
    }

    /// Restores a revision to a file, compares that with the watcher's log, and returns the file's name.
    async fn extract(&mut self, history: &str, revision: i64) -> String {
        let file = format!("archived{}.db", self.unique());
        let target = format!("--history {history} --to-revision {revision} --output {file}");
        let restored =
            self.shell.insist(&format!("etcdutl archive restore {} {target}", self.archive_url())).await;
        assert!(!restored.stderr.to_lowercase().contains("error"), "{restored}");

        self.watcher.reach(revision).await;
        let Some(watched) = self.watcher.keys_at(revision) else { return file };
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let mut expected: BTreeMap<_, _> =
            watched.values().map(|kv| (text(&kv.key), text(&kv.value))).collect();
        // An export leaves out the limits.
        expected.retain(|key, _| !key.starts_with("/oxetcd/limits/"));
        for line in self.shell.insist(&format!("etcdutl export {file} ''")).await.stdout.lines() {
            let record: Value = serde_json::from_str(line).expect("JSON");
            if let Some(key) = record["key"].as_str() {
                let value = expected.remove(key);
                assert!(
                    value.as_deref() == record["value"].as_str(),
                    "{key} is wrong at revision {revision}"
                );
            }
        }
        assert!(expected.is_empty(), "revision {revision} lacks {:?}", expected.keys());
        file
    }
}
