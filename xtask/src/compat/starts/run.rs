//! Runs one program in its own directory and at its own addresses, until it exits or serves.

use super::{case::Case, outcome::Outcome, probe, probe::Probe};
use anyhow::{Result, bail};
use oxetcd_testkit::{Process, READY, WaitError};
use std::{
    collections::BTreeSet,
    fs,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::Path,
    process::Command,
    time::{Duration, Instant},
};

/// How long a program that is ready but does not answer gets to exit: etcd reads its certificates only after
/// [`READY`].
const GRACE: Duration = Duration::from_secs(3);
/// The name of a case's configuration file.
const FILE: &str = "etcd.conf.yml";

/// The listen addresses of one start. Each start has its own loopback address, so that no other process
/// takes a port between its choice and its use.
#[derive(Debug)]
pub(super) struct Hosts(Ipv4Addr);

const PLACES: [(&str, u16); 3] = [("client", 24790), ("peer", 24800), ("metrics", 24810)];

impl Hosts {
    /// The addresses of this process's start with this number.
    fn of(number: usize) -> Hosts {
        let process = std::process::id();
        let part = |value: u64, count: u64| u8::try_from(value % count).unwrap_or(0);
        let number = number as u64;
        // 127.64.0.1 and beyond; nothing else here listens on all addresses.
        let second = 64 + 4 * part(u64::from(process) / 250, 40) + part(number / 250, 4);
        Hosts(Ipv4Addr::new(127, second, part(u64::from(process), 250), 1 + part(number, 250)))
    }

    pub(super) fn address(&self, place: &str) -> SocketAddr {
        let port = PLACES.iter().find(|(name, _)| *name == place).map_or(0, |(_, port)| *port);
        SocketAddr::new(IpAddr::V4(self.0), port)
    }

    /// Replaces `{client}`, `{peer}` and `{metrics}` by the addresses.
    fn fill(&self, text: &str) -> String {
        let url = |place| format!("http://{}", self.address(place));
        PLACES.iter().fold(text.replace("{host}", &self.0.to_string()), |text, (place, _)| {
            text.replace(&format!("{{{place}}}"), &url(place))
        })
    }

    /// Replaces the addresses by their placeholders, so that two starts can be compared.
    pub(super) fn hide(&self, text: &str) -> String {
        text.replace(&self.0.to_string(), "HOST")
    }
}

/// Starts `program` as `case` says, and stops it when it serves.
pub(super) fn run(program: &Path, case: &Case, number: usize) -> Result<Outcome> {
    let dir = tempfile::tempdir()?;
    let hosts = Hosts::of(number);
    // Killed on drop: other tests compare how a server stops.
    let process = Process::spawn(command(program, case, dir.path(), &hosts)?);
    let log = || hosts.hide(&process.log()).replace(&*dir.path().to_string_lossy(), "DIR");
    let mut silent_since = None;
    let answers = process.wait_until(|| {
        if !process.is_running() || !(log().contains(READY) || probe::answers(hosts.address("client"))) {
            return None;
        }
        let probes = std::iter::once(Probe::members()).chain(case.probes.iter().cloned());
        let answers: Vec<String> = probes.map(|probe| probe.ask(&hosts)).collect();
        let may_exit = answers[0].ends_with(probe::NO_ANSWER)
            && silent_since.get_or_insert_with(Instant::now).elapsed() < GRACE;
        (!may_exit).then_some(answers)
    });
    match answers {
        Ok(answers) => Ok(Outcome::serving(&log(), files(dir.path())?, answers)),
        Err(WaitError::Exited(exited)) => Ok(Outcome::refused(exited.status.code(), &log())),
        Err(error) => bail!("{} neither exits nor serves: {error}", program.display()),
    }
}

fn command(program: &Path, case: &Case, dir: &Path, hosts: &Hosts) -> Result<Command> {
    let mut command = Command::new(program);
    command.current_dir(dir).env_clear().args(case.args.iter().map(|arg| hosts.fill(arg)));
    if let Some(text) = &case.file {
        fs::write(dir.join(FILE), hosts.fill(text))?;
        command.arg(format!("--config-file={FILE}"));
    }
    command.envs(case.env.iter().map(|(name, value)| (name, hosts.fill(value))));
    Ok(command)
}

/// Lists a directory, two levels deep.
fn files(dir: &Path) -> Result<BTreeSet<String>> {
    let mut found = BTreeSet::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if entry.file_type()?.is_dir() {
            let inside = fs::read_dir(entry.path())?;
            let inside = inside.filter_map(Result::ok).filter(|entry| entry.path().is_dir());
            found.extend(inside.map(|entry| format!("{name}/{}", entry.file_name().to_string_lossy())));
        }
        found.insert(name);
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_start_gets_unique_addresses() {
        let all: BTreeSet<String> = (0..1000).map(|number| Hosts::of(number).fill("{client}")).collect();
        assert_eq!(all.len(), 1000);
        assert!(all.iter().all(|url| url.starts_with("http://127.")));
        let hosts = Hosts::of(3);
        assert_eq!(hosts.hide(&hosts.fill("m={peer}")), "m=http://HOST:24800");
    }
}
