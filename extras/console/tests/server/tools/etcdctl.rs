//! Runs etcdctl.

use super::{Target, Tool, Verdict, ZONE};
use crate::console::{Outcome, member::Member, samples::Reading};
use etcd_client::{DeleteOptions, KvClient};
use serde_json::Value;
use std::{path::PathBuf, process::Stdio};
use tokio::process::Command;

pub(crate) struct Etcdctl {
    url: String,
    keys: KvClient,
    /// Holds the file to import.
    path: PathBuf,
    user: Option<&'static str>,
}

struct Output {
    is_success: bool,
    stdout: String,
    stderr: String,
}

impl Output {
    fn verdict(self) -> Verdict {
        if self.is_success { Ok(()) } else { Err(self.stderr) }
    }

    fn text(self) -> Outcome<String> {
        if self.is_success { Ok(self.stdout) } else { Err(self.stderr.into()) }
    }
}

impl Etcdctl {
    pub(crate) fn new(member: &Member) -> Etcdctl {
        let path = member.dir.path().join("file");
        Etcdctl { url: member.url.clone(), keys: member.client.kv_client(), path, user: None }
    }

    async fn run(&self, arguments: &[&str]) -> Outcome<Output> {
        let mut command = Command::new(oxetcd_testkit::beside("oxetcd-cli", "etcdctl"));
        command.args(["--command-timeout=100s", "--dial-timeout=100s", "--endpoints", &self.url]);
        command.args(self.user).args(arguments).env("TZ", ZONE).stdin(Stdio::null());
        let output = command.output().await?;
        Ok(Output {
            is_success: output.status.success(),
            stdout: String::from_utf8(output.stdout)?,
            stderr: String::from_utf8(output.stderr)?,
        })
    }

    async fn run_import(&self, file: &[u8], flags: &[&str]) -> Outcome<Output> {
        std::fs::write(&self.path, file)?;
        self.run(&[&["import", &self.path.to_string_lossy()], flags].concat()).await
    }

    /// Imports a file with further flags, and takes its keys out of the cluster again.
    pub(crate) async fn read_with(&self, file: &[u8], flags: &[&str]) -> Outcome<Reading> {
        let flags = [&["--leases=drop", "--prefix=", "--dest-prefix=read:"], flags].concat();
        let output = self.run_import(file, &flags).await?;
        let all = DeleteOptions::new().with_prefix().with_prev_key();
        let stored = self.keys.clone().delete("read:", Some(all)).await?;
        assert!(output.is_success || stored.deleted() == 0, "a refused file was written: {}", output.stderr);
        let pairs = stored.prev_kvs().iter().map(|kv| (kv.key()["read:".len()..].into(), kv.value().into()));
        Ok(Reading { pairs: output.is_success.then(|| pairs.collect()), message: output.stderr })
    }
}

impl Tool for Etcdctl {
    const HAS_DATE_PICKER: bool = false;

    async fn read(&self, files: &[Vec<u8>]) -> Outcome<Vec<Reading>> {
        let mut readings = Vec::new();
        for file in files {
            readings.push(self.read_with(file, &[]).await?);
        }
        Ok(readings)
    }

    async fn export(&self, prefix: &str) -> Outcome<String> {
        self.run(&["export", prefix]).await?.text()
    }

    async fn import(&self, file: &str, folder: &str, overwrites: bool) -> Outcome<Verdict> {
        let mut flags = vec![if overwrites { "--overwrite" } else { "--skip-existing" }];
        if !folder.is_empty() {
            flags.extend(["--dest-prefix", folder]);
        }
        Ok(self.run_import(file.as_bytes(), &flags).await?.verdict())
    }

    async fn roll_back(&self, prefix: &str, target: Target<'_>) -> Outcome<Verdict> {
        let target = match target {
            Target::Revision(revision) => format!("--to-rev={revision}"),
            Target::Time(time) => format!("--to-time={time}"),
        };
        Ok(self.run(&["rollback", prefix, &target]).await?.verdict())
    }

    async fn shown_time(&self, prefix: &str, revision: i64) -> Outcome<Option<String>> {
        let line = self.run(&["history", prefix, "--prefix", &format!("--rev={revision}")]).await?.text()?;
        let time = line.split('\t').nth(1).ok_or("no time is listed")?;
        Ok((time != "-").then(|| time.to_owned()))
    }

    async fn log_in(&mut self) -> Outcome {
        self.user = Some("--user=root:p");
        Ok(())
    }

    async fn ranking(&self) -> Outcome<Vec<String>> {
        let rows: Vec<Value> =
            serde_json::from_str(&self.run(&["top", "--by=user", "--write-out=json"]).await?.text()?)?;
        Ok(rows.iter().filter_map(|row| row["user"].as_str()).map(str::to_owned).collect())
    }
}
