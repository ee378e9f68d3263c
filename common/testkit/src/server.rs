//! A process that serves etcd's API, ours or the official one, and the addresses that it logged at start-up.

use crate::{
    process::{Exited, Process, WaitError, complete_lines},
    program::server_program,
    scrape::Scrape,
};
use std::{
    path::Path,
    process::{Command, ExitStatus},
};

/// The log message of a member that has finished starting.
pub const READY: &str = "ready to serve client requests";

/// A member that is ready to serve. Its start-up log is consumed. Addresses have the form `127.0.0.1:port`.
pub struct Server {
    process: Process,
    startup: Startup,
}

impl Server {
    /// The command for a single member on loopback ports that the kernel picks. `flags` override the
    /// defaults.
    pub fn command(data_dir: &Path, flags: &[&str]) -> Command {
        let mut command = Command::new(server_program());
        command
            .arg("--data-dir")
            .arg(data_dir)
            .args(["--listen-client-urls", "http://127.0.0.1:0"])
            .args(["--advertise-client-urls", "http://127.0.0.1:2379"])
            .args(["--listen-peer-urls", "http://127.0.0.1:0"])
            .args(flags);
        command
    }

    /// Runs [`Server::command`] and waits until the member is ready.
    ///
    /// # Panics
    /// If it exits instead, or on timeout.
    pub fn start(data_dir: &Path, flags: &[&str]) -> Server {
        Server::try_start(data_dir, flags).unwrap_or_else(|exited| panic!("not started: {exited:?}"))
    }

    /// [`Server::start`] for a member that may exit instead.
    pub fn try_start(data_dir: &Path, flags: &[&str]) -> Result<Server, Exited> {
        Server::launch(Server::command(data_dir, flags))
    }

    /// [`Server::start`] from a shell that first runs `setup`, for limits, umask and environment.
    pub fn start_after(setup: &str, data_dir: &Path, flags: &[&str]) -> Server {
        let server = Server::command(data_dir, flags);
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("{setup}; exec \"$0\" \"$@\"")]);
        shell.arg(server.get_program()).args(server.get_args());
        Server::launch(shell).unwrap_or_else(|exited| panic!("not started: {exited:?}"))
    }

    /// [`Server::try_start`] with any command.
    pub fn launch(command: Command) -> Result<Server, Exited> {
        Server::ready(Process::spawn(command))
    }

    /// Waits until a spawned member is ready. Spawn all members of a cluster first: they wait for each other.
    ///
    /// # Errors
    /// If it exits instead.
    ///
    /// # Panics
    /// On timeout.
    pub fn ready(process: Process) -> Result<Server, Exited> {
        match process.wait_until(|| Startup::parse(&process.log())) {
            Ok(startup) => {
                process.consume(startup.lines);
                Ok(Server { process, startup })
            }
            Err(WaitError::Exited(exited)) => Err(exited),
            Err(error) => panic!("the server did not start: {error}"),
        }
    }

    /// The client address.
    pub fn endpoint(&self) -> &str {
        &self.startup.client
    }

    /// The client address as an `http` URL.
    pub fn url(&self) -> String {
        format!("http://{}", self.endpoint())
    }

    /// The address of `--listen-client-http-urls`, if set.
    pub fn http(&self) -> Option<&str> {
        self.startup.http.as_deref()
    }

    /// The peer address.
    pub fn peer(&self) -> &str {
        self.startup.peer.as_deref().expect("the log has the peer address")
    }

    /// The address of `--listen-metrics-urls`, if set.
    pub fn metrics(&self) -> Option<&str> {
        self.startup.metrics.as_deref()
    }

    /// Its metrics. Panics if it does not serve them at its client address.
    pub fn scrape(&self) -> Scrape {
        Scrape::of(self.endpoint().parse().expect("a TCP address")).expect("the member serves metrics")
    }

    /// The process, for signals and its log.
    pub fn process(&self) -> &Process {
        &self.process
    }

    /// See [`Process::pid`].
    pub fn pid(&self) -> u32 {
        self.process.pid()
    }

    /// See [`Process::is_running`].
    pub fn is_running(&self) -> bool {
        self.process.is_running()
    }

    /// See [`Process::wait_for_log`].
    pub fn wait_for_log(&self, needle: &str) -> String {
        self.process.wait_for_log(needle)
    }

    /// See [`Process::kill`].
    pub fn kill(self) {
        self.process.kill();
    }

    /// See [`Process::terminate`].
    pub fn terminate(self) -> ExitStatus {
        self.process.terminate()
    }

    /// Terminates the member and returns its unread log.
    pub fn terminate_and_read(self) -> String {
        self.process.terminate();
        self.process.unread_log()
    }

    /// Waits for the member to exit by itself, and returns its status and unread log.
    pub fn wait(self) -> (ExitStatus, String) {
        (self.process.wait(), self.process.unread_log())
    }
}

/// The contents of a start-up log.
struct Startup {
    client: String,
    http: Option<String>,
    peer: Option<String>,
    metrics: Option<String>,
    lines: usize,
}

impl Startup {
    /// `None` until the member is ready. The official server logs that before its client address, ours after
    /// it.
    fn parse(log: &str) -> Option<Startup> {
        const CLIENT: &str = "serving client traffic";
        let position = |needle| complete_lines(log).position(|line| line.contains(needle));
        let lines = 1 + position(READY)?.max(position(CLIENT)?);
        let address = |needle: &str| {
            complete_lines(log)
                .take(lines)
                .filter(|line| line.contains(needle))
                .find_map(|line| Some(line.split_once(r#""address":""#)?.1.split_once('"')?.0.to_owned()))
        };
        Some(Startup {
            client: address(CLIENT)?,
            http: address(r#""traffic":"http""#),
            peer: address(r#""traffic":"peer""#).or_else(|| address("serving peer traffic")),
            metrics: address(r#""traffic":"metrics""#),
            lines,
        })
    }
}
