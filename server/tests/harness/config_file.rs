//! Members that run with a configuration file, so that they can reload it.

use super::member::Member;
use oxetcd_config::{ExtraSettings, Kind};
use oxetcd_server::config::ExtrasConfig;
use oxetcd_testkit::Signal;
use serde_json::{Value, json};
use std::{fs, path::PathBuf};

/// The messages of a reload that succeeds, and of one that fails.
const OUTCOMES: [&str; 2] = ["reloaded the configuration file", "failed to reload the configuration file"];

impl Member {
    pub(crate) fn config_file(&self) -> PathBuf {
        self.data_dir.with_file_name("etcd.conf.yml")
    }

    /// Writes its flags to its configuration file. `changes` are more flags, which override those.
    pub(crate) fn write_config(&self, changes: &[&str]) {
        let mut file = json!({});
        let flags = self.args();
        let mut arguments = flags.iter().map(String::as_str).chain(changes.iter().copied()).peekable();
        while let Some(argument) = arguments.next() {
            let (name, text) = match argument.split_once('=') {
                Some(pair) => pair,
                None => (argument, arguments.next_if(|next| !next.starts_with("--")).unwrap_or("true")),
            };
            let flag = ExtrasConfig::table().flags().find(|flag| flag.name == &name[2..]).expect(name);
            let key = flag.file_key().expect(name);
            *key.split('.').fold(&mut file, |section, part| &mut section[part]) = match flag.kind {
                Kind::Bool | Kind::Int | Kind::Uint | Kind::Uint32 => text.parse::<Value>().expect(name),
                _ if flag.list_in_file => text.split(',').collect(),
                _ => text.into(),
            };
        }
        fs::create_dir_all(self.data_dir.with_file_name("")).expect("a directory can be made");
        fs::write(self.config_file(), format!("{file:#}")).expect("the file can be written");
    }

    /// [`Member::launch`] with its flags and `changes` in a file. Later launches use the flags again.
    pub(crate) fn launch_with_file(&mut self, changes: &[&str]) {
        self.write_config(changes);
        let flag = format!("--config-file={}", self.config_file().display());
        self.flags.push(flag);
        self.launch();
        self.flags.pop();
    }

    /// Replaces the `changes` in its file, and reloads it. Returns the log line with the outcome.
    pub(crate) async fn reload(&self, changes: &[&str]) -> Value {
        self.write_config(changes);
        self.reload_file().await
    }

    /// Sends SIGHUP, and returns the log line with the outcome.
    pub(crate) async fn reload_file(&self) -> Value {
        let outcomes = || -> Vec<Value> {
            let log = self.log();
            let lines = log.lines().filter(|line| OUTCOMES.iter().any(|outcome| line.contains(outcome)));
            lines.filter_map(|line| line.parse().ok()).collect()
        };
        let earlier = outcomes().len();
        self.process().signal(Signal::HUP);
        let outcome = self.process().wait_until_async(|| outcomes().into_iter().nth(earlier)).await;
        outcome.unwrap_or_else(|error| panic!("{} has not reloaded: {error}", self.name))
    }
}
