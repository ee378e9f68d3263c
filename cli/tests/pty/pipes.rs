//! Long-running commands whose standard output or standard error is unread, slow, closed or out of space.

use super::{
    deadline::{in_time, wait_for_exit},
    server::{ETCDCTL, PATIENCE, Server},
    signals::restore_interrupt,
};
use oxetcd_testkit::{
    Signal,
    http::{http, http_with},
    poll,
    relay::{Connection, Relay},
};
use rustix::{
    fs::{OFlags, fcntl_setfl},
    io::ioctl_fionread,
    process::{Pid, kill_process},
};
use std::{
    fs::{self, File},
    io::{self, BufRead as _, BufReader, PipeReader, Write as _},
    os::unix::process::ExitStatusExt as _,
    process::{Child, Command, ExitStatus, Stdio},
    thread,
    time::{Duration, Instant},
};
use tempfile::NamedTempFile;

const PIPE_CLOSED: i32 = 141;
/// More than a pipe holds.
const VALUE_BYTES: usize = 100_000;

/// What a standard stream leads to.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Stream {
    File,
    /// An empty pipe, which the test reads late or never.
    Slow,
    /// The same with `O_NONBLOCK`.
    NonBlocking,
    /// A full pipe.
    Unread,
    Closed,
    NoSpace,
}

impl Stream {
    fn open(self, file: &NamedTempFile) -> (Stdio, Option<PipeReader>) {
        match self {
            Stream::File => return (file.reopen().unwrap().into(), None),
            Stream::NoSpace => return (File::options().write(true).open("/dev/full").unwrap().into(), None),
            _ => {}
        }
        let (reader, mut writer) = io::pipe().unwrap();
        fcntl_setfl(&writer, OFlags::NONBLOCK).unwrap();
        // A closed pipe is filled too: a child that another test is starting may hold its reader for a
        // moment.
        if matches!(self, Stream::Unread | Stream::Closed) {
            while writer.write(&[b'\n'; 4096]).is_ok() {}
        }
        if self != Stream::NonBlocking {
            fcntl_setfl(&writer, OFlags::empty()).unwrap();
        }
        (writer.into(), (self != Stream::Closed).then_some(reader))
    }
}

/// A running etcdctl. Killed on drop.
struct Run {
    name: String,
    child: Child,
    stdout: Option<PipeReader>,
    _stderr: Option<PipeReader>,
    /// Gets the streams that are [`Stream::File`].
    log: NamedTempFile,
}

impl Run {
    /// `line` starts with `v2` for that API. What follows ` < ` is typed on standard input, which stays open.
    fn start(endpoint: &str, line: &str, out: Stream, err: Stream) -> Run {
        restore_interrupt();
        let name = format!("`{line}` with stdout {out:?} and stderr {err:?}");
        let (line, input) = line.split_once(" < ").unwrap_or((line, ""));
        let mut command = Command::new(ETCDCTL);
        match line.strip_prefix("v2 ") {
            Some(line) => command
                .env("ETCDCTL_API", "2")
                .args(["--no-sync", "--timeout=100s", "--total-timeout=100s"])
                .arg(format!("--endpoints=http://{endpoint}"))
                .args(line.split(' ')),
            None => command
                .args(["--dial-timeout=100s", "--command-timeout=100s", "--endpoints", endpoint])
                .args(line.split(' ')),
        };
        let log = NamedTempFile::new().unwrap();
        let (out, stdout) = out.open(&log);
        let (err, stderr) = err.open(&log);
        let child = command.stdin(Stdio::piped()).stdout(out).stderr(err).spawn().unwrap();
        if !input.is_empty() {
            writeln!(child.stdin.as_ref().unwrap(), "{input}").unwrap();
        }
        Run { name, child, stdout, _stderr: stderr, log }
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).unwrap();
    }

    fn exit(&mut self) -> ExitStatus {
        wait_for_exit(&mut self.child).unwrap_or_else(|| panic!("{} does not end", self.name))
    }

    fn log(&self) -> String {
        fs::read_to_string(self.log.path()).unwrap()
    }

    fn wait_until(&mut self, what: &str, mut holds: impl FnMut(&Run) -> bool) {
        let in_time = poll::until(PATIENCE, Duration::from_millis(20), || {
            let status = self.child.try_wait().unwrap();
            let holds = holds(self);
            assert!(
                holds || status.is_none(),
                "{} ended before {what}: {status:?} {}",
                self.name,
                self.log()
            );
            holds
        });
        assert!(in_time, "{}: timed out until {what}", self.name);
    }

    /// Waits until the command is in the middle of a value, which the pipe cannot hold.
    fn wait_until_blocked(&mut self) {
        self.wait_until("it blocks", |run| ioctl_fionread(run.stdout.as_ref().unwrap()).unwrap() > 4096);
    }

    /// Reads until `count` lines have had a whole value.
    fn read_values(&mut self, count: usize) {
        let lines = BufReader::new(self.stdout.take().unwrap()).lines();
        let value = "v".repeat(VALUE_BYTES);
        let read = in_time(move || {
            let mut lines = lines.map(Result::unwrap);
            (lines.by_ref().filter(|line| line.contains(&value)).take(count).count(), lines)
        });
        assert_eq!(read.0, count, "{}: {}", self.name, self.log());
        thread::spawn(move || read.1.count());
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        let _ = (self.child.kill(), self.child.wait());
    }
}

/// A server with `count` large values under `k/`.
fn server_with_values(count: usize, flags: &[&str]) -> Server {
    let server = Server::start_with("http", flags);
    let value = "v".repeat(VALUE_BYTES);
    for number in 0..count {
        server.put(&format!("k/{number}"), &value);
    }
    server
}

/// Commands that lose no output: the line, its number of values, and whether it exits with 0 when
/// interrupted.
const PRINTERS: [(&str, usize, bool); 7] = [
    ("watch --prefix k/ --rev=1", 3, false),
    ("watch --prefix k/ --rev=1 -- true", 3, false),
    ("watch -i < watch --prefix k/ --rev=1", 3, false),
    ("get --prefix k/ --stream", 3, false),
    ("export k/", 3, false),
    ("elect --listen k", 1, true),
    ("v2 watch --forever --after-index=1 k", 3, true),
];

fn server_for_printers() -> Server {
    let server = server_with_values(3, &[]);
    let form = format!("value={}", "v".repeat(VALUE_BYTES));
    for _ in 0..3 {
        let headers = [("Content-Type", "application/x-www-form-urlencoded")];
        assert!(http_with(server.endpoint(), "PUT", "/v2/keys/k", &headers, &form).status < 300);
    }
    server
}

#[test]
#[ignore = "full tier"]
fn printers_wait_for_a_slow_reader_and_fail_without_one() {
    let server = server_for_printers();
    for (line, values, _) in PRINTERS {
        for (out, err) in [(Stream::Slow, Stream::Unread), (Stream::NonBlocking, Stream::File)] {
            let mut run = Run::start(server.endpoint(), line, out, err);
            run.wait_until_blocked();
            run.read_values(values);
        }
        for out in [Stream::Closed, Stream::NoSpace] {
            let mut run = Run::start(server.endpoint(), line, out, Stream::File);
            assert_eq!(run.exit().code(), Some(PIPE_CLOSED), "{}", run.name);
            assert_eq!(run.log().contains("No space left"), out == Stream::NoSpace, "{}", run.name);
        }
    }
}

#[test]
#[ignore = "full tier"]
fn signals_end_a_printer_that_waits_for_its_reader() {
    let server = server_for_printers();
    for (line, _, exits_cleanly) in PRINTERS {
        // Not SIGHUP, which `nohup` would have the command ignore.
        for signal in [Signal::INT, Signal::TERM] {
            let mut run = Run::start(server.endpoint(), line, Stream::Slow, Stream::Unread);
            run.wait_until_blocked();
            run.signal(signal);
            let status = run.exit();
            let expected = if exits_cleanly { (Some(0), None) } else { (None, Some(signal.as_raw())) };
            assert_eq!((status.code(), status.signal()), expected, "{}", run.name);
        }
    }
}

#[test]
fn cluster_health_ends_at_a_signal_or_a_closed_pipe() {
    let url = format!("http://{}", oxetcd_testkit::free_address());
    let server = Server::start_with("http", &["--listen-client-urls", &url, "--advertise-client-urls", &url]);
    let handles_sigterm = |run: &Run| {
        let status = fs::read_to_string(format!("/proc/{}/status", run.child.id())).unwrap();
        let mask = status.lines().find_map(|line| line.strip_prefix("SigCgt:")).unwrap();
        u64::from_str_radix(mask.trim(), 16).unwrap() & (1 << (Signal::TERM.as_raw() - 1)) != 0
    };
    for line in ["cluster-health --forever", "v2 cluster-health --forever"] {
        let mut run = Run::start(server.endpoint(), line, Stream::Unread, Stream::Unread);
        run.wait_until("it listens for signals", handles_sigterm);
        run.signal(Signal::TERM);
        assert_eq!(run.exit().code(), Some(0), "{line}");
        let mut run = Run::start(server.endpoint(), line, Stream::Closed, Stream::File);
        assert_eq!(run.exit().code(), Some(PIPE_CLOSED), "{line}");
    }
}

#[test]
fn a_failed_warning_does_not_end_a_command() {
    let server = Server::start();
    server.put("k", "value");
    for err in [Stream::Closed, Stream::NoSpace] {
        assert!(Run::start(server.endpoint(), "export absent", Stream::File, err).exit().success());
        let mut run =
            Run::start(server.endpoint(), "watch -i < nonsense\nwatch k --rev=1", Stream::File, err);
        run.wait_until("it prints", |run| run.log().contains("value"));
    }
}

#[test]
#[ignore = "full tier"]
fn a_streamed_get_outlasts_its_timeout_and_the_servers_pings() {
    const TIMEOUT: Duration = Duration::from_secs(8);
    // More than the stream's window, so that the server is still sending.
    let server = server_with_values(60, &["--grpc-keepalive-interval=1s", "--grpc-keepalive-timeout=5s"]);
    let line = format!("get --prefix k/ --stream --command-timeout={TIMEOUT:?}");
    let mut run = Run::start(server.endpoint(), &line, Stream::Slow, Stream::File);
    run.wait_until_blocked();
    let blocked_at = Instant::now();
    run.wait_until("the timeout has passed", |_| blocked_at.elapsed() > TIMEOUT);
    run.read_values(60);
    assert!(run.exit().success(), "{}", run.log());
}

/// The streams with which a holder goes on: standard output and standard error.
const STUCK: [(Stream, Stream); 5] = [
    (Stream::Unread, Stream::File),
    (Stream::NoSpace, Stream::File),
    (Stream::Unread, Stream::Unread),
    (Stream::NoSpace, Stream::NoSpace),
    (Stream::File, Stream::Closed),
];

/// Runs `check` for all of [`STUCK`] at once, each with its number.
fn for_each_stuck_output(check: impl Fn(usize, Stream, Stream) + Sync) {
    thread::scope(|scope| {
        for (number, (out, err)) in STUCK.into_iter().enumerate() {
            let check = &check;
            scope.spawn(move || check(number, out, err));
        }
    });
}

fn grant(server: &Server) -> String {
    server.ctl(&["lease", "grant", "600"]).1.split(' ').nth(1).unwrap().to_owned()
}

fn remaining_s(server: &Server, lease: &str) -> u64 {
    let request = format!(r#"{{"ID":"{}"}}"#, i64::from_str_radix(lease, 16).unwrap());
    let body = http(server.endpoint(), "POST", "/v3/lease/timetolive", &request).body;
    serde_json::from_str::<serde_json::Value>(&body).unwrap()["TTL"].as_str().unwrap().parse().unwrap()
}

#[test]
#[ignore = "full tier"]
fn keep_alive_renews_whatever_its_output() {
    let server = Server::start();
    for_each_stuck_output(|_, out, err| {
        let lease = grant(&server);
        let relay = Relay::start_on_thread(Connection::forward);
        relay.set_target(server.endpoint());
        let mut run =
            Run::start(&relay.address().to_string(), &format!("lease keep-alive {lease}"), out, err);
        let mut last_s = u64::MAX;
        run.wait_until("it renews", |_| {
            let now_s = remaining_s(&server, &lease);
            if now_s < last_s.min(598) {
                // A broken connection causes a warning, and a renewal long before the next is due.
                relay.cut();
            }
            std::mem::replace(&mut last_s, now_s) < now_s
        });
        server.ctl(&["lease", "revoke", &lease]);
        relay.cut();
        assert_eq!(run.exit().code(), Some(0), "{}", run.name);
        if err == Stream::File {
            assert_eq!(
                run.log().matches("messages to standard output are dropped").count(),
                1,
                "{}",
                run.name
            );
        }
    });
}

#[test]
#[ignore = "full tier"]
fn holders_release_and_notice_a_loss_whatever_their_output() {
    let server = Server::start();
    for_each_stuck_output(|number, out, err| {
        let hold = |name: &str, line: &str| {
            let name = format!("{name}{number}");
            let run = Run::start(server.endpoint(), &line.replace("NAME", &name), out, err);
            (run, server.wait_for_keys(&name, 1).remove(0))
        };
        let mut ended = Vec::new();
        for (name, line, signal) in [
            ("a", "lock NAME --ttl=600", Some(Signal::TERM)),
            ("b", "elect NAME proposal", Some(Signal::INT)),
            ("c", "lock NAME --ttl=600", None),
            ("d", "elect NAME proposal", None),
        ] {
            let (run, key) = hold(name, line);
            match signal {
                Some(signal) => run.signal(signal),
                None => drop(server.ctl(&["del", &key])),
            }
            ended.push((run, signal));
        }
        for (mut run, signal) in ended {
            // A signal that arrives before the lock is confirmed gives 1 too.
            let code = run.exit().code();
            assert!(code == Some(1) || code == Some(0) && signal.is_some(), "{}: {code:?}", run.name);
        }
    });
    assert_eq!(server.ctl(&["lease", "list"]).1, "found 0 leases\n");
}

#[test]
fn a_closed_pipe_ends_a_holder_and_releases_its_lock() {
    let server = Server::start();
    let keep_alive = format!("lease keep-alive {}", grant(&server));
    for line in ["lock m --ttl=600", "elect e proposal", &keep_alive] {
        let mut run = Run::start(server.endpoint(), line, Stream::Closed, Stream::File);
        assert_eq!((run.exit().code(), run.log()), (Some(PIPE_CLOSED), String::new()), "{line}");
        assert!(server.ctl(&["lease", "list"]).1.starts_with("found 1 leases"), "{line}");
    }
}

#[test]
#[ignore = "full tier"]
fn keep_alive_fails_if_no_member_answers() {
    let nobody = oxetcd_testkit::free_address().to_string();
    let mut run = Run::start(&nobody, "lease keep-alive 1 --dial-timeout=1ms", Stream::File, Stream::File);
    assert_eq!(run.exit().code(), Some(2));
    assert!(run.log().contains("no member renewed lease 0000000000000001 in time"), "{}", run.log());
}
