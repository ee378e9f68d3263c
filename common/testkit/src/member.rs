//! The one way to start the members of a cluster, ours or those of any etcd release.
//!
//! Create each [`Member`], adjust its fields, and call [`start_cluster`]. Async tests call
//! [`set_initial_cluster`] and [`Member::spawn`] instead, and wait without blocking their relays.

use crate::{
    http::{has_decided_versions, is_serving},
    port::free_address,
    process::{Process, TIMEOUT},
};
use std::{
    io,
    net::SocketAddr,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

/// How long [`Member::stop`] waits for a clean exit.
const STOP_GRACE: Duration = Duration::from_secs(45);

/// A member's settings, which apply to its next startup, and its latest process, which is killed on drop.
pub struct Member {
    /// The server program.
    pub program: PathBuf,
    /// `--name`.
    pub name: String,
    /// `--data-dir`.
    pub data_dir: PathBuf,
    /// Where it listens for clients.
    pub client: SocketAddr,
    /// Where it listens for peers.
    pub peer: SocketAddr,
    /// The address that it advertises instead of `peer`.
    pub peer_relay: Option<SocketAddr>,
    /// `--listen-metrics-urls`. A member with client TLS needs it for health checks.
    pub metrics: Option<SocketAddr>,
    /// `--initial-cluster` and `--initial-cluster-state`. Both are omitted if the first is empty.
    pub initial: (String, &'static str),
    /// More flags, which override those above.
    pub flags: Vec<String>,
    /// Environment variables.
    pub env: Vec<(&'static str, String)>,
    /// The file that each startup overwrites with its log; an unnamed one by default.
    pub log_file: Option<PathBuf>,
    /// The limit of each wait for its process.
    pub timeout: Duration,
    process: Option<Process>,
}

impl Member {
    /// A member that has not run yet, with free ports and its data in `dir/name`.
    pub fn new(program: &Path, name: &str, dir: &Path) -> Member {
        Member::at(program, name, dir, [free_address(), free_address()])
    }

    /// [`Member::new`] with these client and peer addresses.
    pub fn at(program: &Path, name: &str, dir: &Path, [client, peer]: [SocketAddr; 2]) -> Member {
        Member {
            program: program.to_owned(),
            name: name.to_owned(),
            data_dir: dir.join(name),
            client,
            peer,
            peer_relay: None,
            metrics: None,
            initial: (String::new(), "new"),
            flags: Vec::new(),
            env: Vec::new(),
            log_file: None,
            timeout: TIMEOUT,
            process: None,
        }
    }

    /// Adds flags.
    #[must_use]
    pub fn with_flags(mut self, flags: impl IntoIterator<Item: ToString>) -> Member {
        self.flags.extend(flags.into_iter().map(|flag| flag.to_string()));
        self
    }

    /// Logs only errors, for measurements and long runs.
    #[must_use]
    pub fn quiet(self) -> Member {
        self.with_flags(["--log-level=error"])
    }

    /// Its client URL.
    pub fn url(&self) -> String {
        format!("{}://{}", self.scheme("--cert-file", "--listen-client-urls"), self.client)
    }

    /// Its advertised peer URL.
    pub fn peer_url(&self) -> String {
        self.peer_url_at(self.peer_relay.unwrap_or(self.peer))
    }

    fn peer_url_at(&self, address: SocketAddr) -> String {
        format!("{}://{address}", self.scheme("--peer-cert-file", "--listen-peer-urls"))
    }

    /// A certificate in `flags` turns TLS on, unless they also list the URLs that it is for.
    fn scheme(&self, certificate_flag: &str, urls_flag: &str) -> &'static str {
        let has = |name| self.flags.iter().any(|flag| flag.starts_with(name));
        if has(certificate_flag) && !has(urls_flag) { "https" } else { "http" }
    }

    /// Where it serves health and metrics without TLS.
    pub fn probed(&self) -> SocketAddr {
        self.metrics.unwrap_or(self.client)
    }

    /// All arguments of its program.
    pub fn args(&self) -> Vec<String> {
        let mut args = vec![
            format!("--name={}", self.name),
            format!("--data-dir={}", self.data_dir.display()),
            format!("--listen-client-urls={}", self.url()),
            format!("--advertise-client-urls={}", self.url()),
            format!("--listen-peer-urls={}", self.peer_url_at(self.peer)),
            format!("--initial-advertise-peer-urls={}", self.peer_url()),
        ];
        let (cluster, state) = &self.initial;
        if !cluster.is_empty() {
            args.extend([format!("--initial-cluster={cluster}"), format!("--initial-cluster-state={state}")]);
        }
        args.extend(self.metrics.map(|address| format!("--listen-metrics-urls=http://{address}")));
        args.extend_from_slice(&self.flags);
        args
    }

    /// The command that starts it, for a test that owns the process.
    pub fn command(&self) -> Command {
        let mut command = Command::new(&self.program);
        command.args(self.args()).envs(self.env.clone());
        command
    }

    /// Spawns a new process without waiting for it.
    ///
    /// # Errors
    /// If the member is still running, or its program cannot be run.
    pub fn spawn(&mut self) -> io::Result<()> {
        if self.is_running() {
            return Err(io::Error::other(format!("{} is already running", self.name)));
        }
        let command = self.command();
        let spawned = match &self.log_file {
            Some(file) => Process::spawn_with_log(command, file),
            None => Process::logging_to(command, tempfile::tempfile()?),
        };
        let named = |error| io::Error::other(format!("cannot run {}: {error}", self.program.display()));
        self.process.insert(spawned.map_err(named)?).timeout = self.timeout;
        Ok(())
    }

    /// Starts it as a cluster of one, and also waits for its versions, which show in its status and
    /// snapshots.
    ///
    /// # Errors
    /// As for [`start_cluster`].
    pub fn start_alone(mut self) -> io::Result<Member> {
        start_cluster(std::slice::from_mut(&mut self))?;
        self.wait_for_versions()?;
        Ok(self)
    }

    /// Whether it has a leader and serves reads, whatever its alarms.
    pub fn is_serving(&self) -> bool {
        is_serving(self.probed())
    }

    /// Waits until [`Member::is_serving`].
    ///
    /// # Errors
    /// If it exits first, or on timeout.
    pub fn wait_until_serving(&self) -> io::Result<()> {
        self.wait_until("serves", || self.is_serving())
    }

    /// Waits until [`has_decided_versions`].
    ///
    /// # Errors
    /// If it exits first, or on timeout.
    pub fn wait_for_versions(&self) -> io::Result<()> {
        self.wait_until("has its versions", || has_decided_versions(self.peer))
    }

    fn wait_until(&self, what: &str, holds: impl Fn() -> bool) -> io::Result<()> {
        let waited = self.process().wait_until(|| holds().then_some(()));
        waited.map_err(|error| io::Error::other(format!("waiting until {} {what}: {error}", self.name)))
    }

    /// Waits until its log contains `words` at least `times` times. Panics if it exits first, or on timeout.
    pub async fn logs(&self, words: &str, times: usize) {
        let check = || (self.log().matches(words).count() >= times).then_some(());
        if let Err(error) = self.process().wait_until_async(check).await {
            panic!("{} has not logged {words:?}: {error}", self.name);
        }
    }

    /// Its log since its last start.
    pub fn log(&self) -> String {
        self.process.as_ref().map(Process::log).unwrap_or_default()
    }

    /// Whether its process is running or paused.
    pub fn is_running(&self) -> bool {
        self.process.as_ref().is_some_and(Process::is_running)
    }

    /// Stops it if it runs: cleanly, unless that takes too long.
    pub fn stop(&self) {
        if let Some(process) = &self.process {
            process.stop(STOP_GRACE);
        }
    }

    /// Its latest process, which may have exited. Panics if it was never spawned.
    pub fn process(&self) -> &Process {
        self.process.as_ref().expect("the member was spawned")
    }
}

/// The value of `--initial-cluster` that lists `members`.
pub fn initial_cluster<'a>(members: impl IntoIterator<Item = &'a Member>) -> String {
    let entries = members.into_iter().map(|member| format!("{}={}", member.name, member.peer_url()));
    entries.collect::<Vec<_>>().join(",")
}

/// Makes `members` the initial members of a new cluster.
pub fn set_initial_cluster(members: &mut [Member]) {
    let cluster = initial_cluster(&*members);
    for member in members.iter_mut() {
        member.initial = (cluster.clone(), "new");
    }
}

/// Starts `members` as one cluster, and blocks until all serve.
///
/// # Errors
/// If one cannot be run, exits or times out. The message ends with its log.
pub fn start_cluster(members: &mut [Member]) -> io::Result<()> {
    set_initial_cluster(members);
    // None serves before a quorum runs.
    members.iter_mut().try_for_each(Member::spawn)?;
    members.iter().try_for_each(Member::wait_until_serving)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{
        io::{BufRead, BufReader, Write},
        net::TcpListener,
        thread,
    };

    /// Answers one `/health` as a member with this alarm does.
    fn answer_with_alarm(listener: &TcpListener, alarm: &str) {
        let (mut socket, _) = listener.accept().unwrap();
        let lines = BufReader::new(&socket).lines().map_while(Result::ok);
        let head: String = lines.take_while(|line| !line.is_empty()).collect();
        let is_excluded = head.contains(&format!("exclude={alarm}"));
        let status = if is_excluded { "200 OK" } else { "503 Service Unavailable" };
        write!(socket, "HTTP/1.1 {status}\r\n\r\n{{\"health\":\"{is_excluded}\"}}").unwrap();
    }

    #[test]
    fn alarm_does_not_delay_a_start() {
        let dir = tempfile::tempdir().unwrap();
        for alarm in ["NOSPACE", "CORRUPT"] {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let client = listener.local_addr().unwrap();
            thread::spawn(move || answer_with_alarm(&listener, alarm));
            // The process exits at once, so a wait that does not accept the first answer fails quickly.
            start_cluster(&mut [Member::at(Path::new("true"), alarm, dir.path(), [client; 2])]).expect(alarm);
        }
    }

    #[test]
    fn a_member_that_does_not_start_is_an_error() {
        for (program, cause) in [("false", "exited"), ("/no/such/program", "cannot run /no/such/program")] {
            let error =
                Member::new(Path::new(program), "m", Path::new("unused")).start_alone().err().unwrap();
            assert!(error.to_string().contains(cause), "{error}");
        }
    }
}
