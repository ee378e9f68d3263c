//! A server process with flags that every etcd release accepts, measured through `/proc`, and terminated on drop.

use anyhow::{Context, Result};
use oxetcd_testkit::{
    Process, Signal, free_address,
    http::{has_decided_versions, is_serving},
    usage,
};
use std::{
    net::{SocketAddr, TcpStream},
    path::{Path, PathBuf},
    process::{Command, ExitStatus},
    time::Duration,
};

const STOP_GRACE: Duration = Duration::from_secs(20);

/// How to start a server.
pub(crate) struct Plan<'a> {
    /// The program.
    pub(crate) program: &'a Path,
    /// Member name.
    pub(crate) name: &'a str,
    /// Folder for data and log.
    pub(crate) dir: &'a Path,
    /// Flags in addition to the URLs and `--initial-cluster`.
    pub(crate) extra: &'a [String],
}

/// Where a server listens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Addresses {
    pub(crate) client: SocketAddr,
    pub(crate) peer: SocketAddr,
}

impl Addresses {
    /// Two unused addresses.
    pub(crate) fn free() -> Addresses {
        Addresses { client: free_address(), peer: free_address() }
    }
}

/// A running server.
pub(crate) struct Server {
    process: Process,
    addresses: Addresses,
}

impl Server {
    /// Starts a single member, and waits until it is healthy and has its versions, which show in its status and snapshots.
    pub(crate) fn start(plan: &Plan<'_>) -> Result<Server> {
        Server::start_at(plan, Addresses::free())
    }

    /// The same, at these addresses.
    pub(crate) fn start_at(plan: &Plan<'_>, addresses: Addresses) -> Result<Server> {
        let initial_cluster = format!("{}=http://{}", plan.name, addresses.peer);
        let mut server = Server::spawn(plan, addresses, &initial_cluster)?;
        server.wait_healthy()?;
        // The peer address, because a member with TLS serves only metrics and health at `addresses.client`.
        let decided = server.process.wait_until(|| has_decided_versions(addresses.peer).then_some(()));
        decided.context("the server has not decided its versions")?;
        Ok(server)
    }

    /// Restarts the server with the same flags and data, and waits until it is healthy.
    pub(crate) fn start_again(&mut self) -> Result<()> {
        self.process.restart().context("cannot restart the server")?;
        self.wait_healthy()
    }

    /// Waits until it reports itself healthy, apart from alarms.
    pub(crate) fn wait_healthy(&mut self) -> Result<()> {
        self.process.wait_until(|| self.healthy().then_some(())).context("the server is not healthy")
    }

    /// Waits until its client port accepts connections.
    pub(crate) fn wait_listening(&mut self) -> Result<()> {
        let connect = || TcpStream::connect(self.client()).ok().map(drop);
        self.process.wait_until(connect).context("the server does not listen")
    }

    /// Starts a member of some cluster and does not wait.
    pub(crate) fn spawn(plan: &Plan<'_>, addresses: Addresses, initial_cluster: &str) -> Result<Server> {
        let Addresses { client, peer } = addresses;
        let (client_url, peer_url) = (format!("http://{client}"), format!("http://{peer}"));
        let log = plan.dir.join(format!("{}.log", plan.name));
        let data = plan.dir.join(plan.name);
        let mut command = Command::new(plan.program);
        command
            .args(["--name", plan.name, "--log-level", "error", "--data-dir"])
            .arg(&data)
            .args(["--listen-client-urls", &client_url, "--advertise-client-urls", &client_url])
            .args(["--listen-peer-urls", &peer_url, "--initial-advertise-peer-urls", &peer_url])
            .args(["--initial-cluster", initial_cluster])
            .args(plan.extra);
        Server::run(command, addresses, log)
    }

    /// Starts any command that serves at `addresses`, with its output in `log`, and does not wait.
    pub(crate) fn run(command: Command, addresses: Addresses, log: PathBuf) -> Result<Server> {
        let program = command.get_program().to_owned();
        let process = Process::spawn_with_log(command, &log)
            .with_context(|| format!("cannot run {} with the log {}", program.display(), log.display()))?;
        Ok(Server { process, addresses })
    }

    /// Whether it reports itself healthy, apart from alarms.
    pub(crate) fn healthy(&self) -> bool {
        is_serving(self.client())
    }

    /// Where clients connect.
    pub(crate) fn client(&self) -> SocketAddr {
        self.addresses.client
    }

    /// Where peers connect.
    pub(crate) fn peer(&self) -> SocketAddr {
        self.addresses.peer
    }

    /// Its process.
    pub(crate) fn process(&self) -> &Process {
        &self.process
    }

    /// Its process id.
    pub(crate) fn pid(&self) -> u32 {
        self.process.pid()
    }

    /// The exit status, or `None` while it is running.
    pub(crate) fn ended(&self) -> Option<ExitStatus> {
        self.process.status()
    }

    /// The last lines of its log.
    pub(crate) fn log_tail(&self) -> String {
        self.process.log_tail()
    }

    /// Sends SIGTERM without waiting.
    pub(crate) fn terminate(&mut self) {
        self.process.signal(Signal::TERM);
    }

    /// Sends SIGKILL and waits for the exit.
    pub(crate) fn kill(&mut self) {
        self.process.kill();
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.process.stop(STOP_GRACE);
    }
}

/// CPU time that a process has used, user and system, in microseconds.
pub(crate) fn cpu_us(pid: u32) -> Result<u64> {
    Ok(usage::cpu_time(pid).context("the server has exited")?.as_micros() as u64)
}

/// The peak resident memory of a process since [`reset_peak`], in KiB.
pub(crate) fn peak_rss_kib(pid: u32) -> Result<u64> {
    usage::peak_resident_kib(pid).context("the server has exited")
}

/// Resets the peak resident memory, if the kernel permits.
pub(crate) fn reset_peak(pid: u32) {
    let _ = usage::reset_peak(pid);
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
            let addresses = Addresses { client, peer: client };
            let mut server = Server::run(Command::new("true"), addresses, dir.path().join(alarm)).unwrap();
            server.wait_healthy().expect(alarm);
        }
    }
}
