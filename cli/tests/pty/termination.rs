//! Termination signals reach the command under a lock, release what etcdctl holds, and never pass for a
//! result.

use super::{
    server::{ETCDCTL, Server},
    signals::restore_interrupt,
    terminal::Terminal,
};
use oxetcd_testkit::{Process, Signal, poll, require_program};
use std::{fs, net::TcpListener, process::Command, time::Duration};

/// Starts etcdctl without a terminal, as a supervisor does. `env_option` sets the actions of signals, which
/// the tests would otherwise inherit.
fn supervised(endpoint: &str, env_option: &str, args: &[&str]) -> Process {
    restore_interrupt();
    let mut command = Command::new("setsid");
    command.args(["env", env_option, ETCDCTL, "--command-timeout=100s", "--endpoints", endpoint]).args(args);
    Process::spawn(command)
}

fn can_supervise() -> bool {
    require_program("setsid", &["env", "--default-signal", "true"])
}

/// A script that reports each signal, and exits with 7 once the file `$0` exists. It also ends with its
/// directory.
const JOB: &str = r#"for name in TERM INT HUP QUIT; do trap "echo got $name" $name; done
    echo started; while [ -d "${0%/*}" ] && [ ! -e "$0" ]; do sleep 0.05; done; exit 7"#;

#[test]
fn lock_forwards_signals_and_lasts_until_the_command_exits() {
    if !can_supervise() {
        return;
    }
    let server = Server::start();
    let done = server.dir.path().join("done");
    let args = ["lock", "m", "--ttl=600", "--", "sh", "-c", JOB, done.to_str().unwrap()];
    let holder = supervised(server.endpoint(), "--default-signal", &args);
    holder.wait_for_log("started");
    for (signal, name) in
        [(Signal::TERM, "TERM"), (Signal::INT, "INT"), (Signal::HUP, "HUP"), (Signal::QUIT, "QUIT")]
    {
        holder.signal(signal);
        holder.wait_for_log(&format!("got {name}"));
    }
    server.wait_for_keys("m/", 1);
    fs::write(done, "").unwrap();
    assert_eq!(holder.wait().code(), Some(7));
    server.wait_for_keys("m/", 0);
}

#[test]
fn lock_does_not_repeat_ctrl_c() {
    if !can_supervise() {
        return;
    }
    let server = Server::start();
    let done = server.dir.path().join("done");
    let job = format!("echo $PPID; {JOB}");
    let args = ["lock", "m", "--", "sh", "-c", &job, done.to_str().unwrap()];
    let mut holder = Terminal::open(&server, &args);
    let etcdctl = rustix::process::Pid::from_raw(holder.line().parse().unwrap()).unwrap();
    holder.expect("started");
    holder.interrupt();
    holder.expect("got INT");
    rustix::process::kill_process(etcdctl, Signal::TERM).unwrap();
    let before = holder.expect("got TERM");
    fs::write(done, "").unwrap();
    let after = holder.expect("exit status 7");
    assert!(!before.contains("got INT") && !after.contains("got INT"), "{before}{after}");
}

#[test]
fn a_signal_to_the_group_reaches_the_command_once_even_if_it_has_left_the_group() {
    if !can_supervise() {
        return;
    }
    let server = Server::start();
    for wrapper in ["env", "setsid"] {
        let done = server.dir.path().join(wrapper);
        let args = ["lock", "m", "--", wrapper, "sh", "-c", JOB, done.to_str().unwrap()];
        let holder = supervised(server.endpoint(), "--default-signal", &args);
        holder.wait_for_log("started");
        signal_group(&holder, Signal::TERM);
        holder.wait_for_log("got TERM");
        // Of two pending signals, etcdctl handles SIGTERM first.
        holder.signal(Signal::QUIT);
        holder.wait_for_log("got QUIT");
        fs::write(done, "").unwrap();
        assert_eq!(holder.wait().code(), Some(7));
        assert_eq!(holder.log().matches("got TERM").count(), 1, "{}", holder.log());
    }
}

#[test]
#[cfg(target_os = "linux")]
fn stray_signals_end_neither_the_lock_nor_its_command() {
    if !can_supervise() {
        return;
    }
    let server = Server::start();
    let done = server.dir.path().join("done");
    let job = format!(r#"trap "echo got USR1" USR1; {JOB}"#);
    let args = ["lock", "m", "--ttl=600", "--", "sh", "-c", &job, done.to_str().unwrap()];
    let holder = supervised(server.endpoint(), "--default-signal", &args);
    holder.wait_for_log("started");
    signal_group(&holder, Signal::USR1);
    holder.wait_for_log("got USR1");
    let send = r#"for name in USR2 ALRM VTALRM PROF XCPU XFSZ IO PWR RTMIN RTMAX; do kill -s $name $0; done"#;
    assert!(Command::new("sh").args(["-ec", send, &holder.pid().to_string()]).status().unwrap().success());
    holder.signal(Signal::QUIT);
    holder.wait_for_log("got QUIT");
    fs::write(done, "").unwrap();
    assert_eq!(holder.wait().code(), Some(7));
    server.wait_for_keys("m/", 0);
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "full tier"]
fn the_command_and_its_step_end_when_etcdctl_is_killed() {
    if !can_supervise() {
        return;
    }
    let server = Server::start();
    // The step survives SIGTERM.
    let step = format!("echo step $$; {JOB}");
    let done = server.dir.path().join("done");
    let args = ["lock", "m", "--", "sh", "-c", r#"sh -c "$1" "$0"; true"#, done.to_str().unwrap(), &step];
    let holder = supervised(server.endpoint(), "--default-signal", &args);
    let pid = holder.wait_for_log("step ").trim().replace("step ", "");
    holder.wait_for_log("started");
    holder.signal(Signal::KILL);
    let ended =
        poll::retry(Duration::from_secs(60), Duration::from_millis(50), || {
            match fs::read_to_string(format!("/proc/{pid}/stat")) {
                Ok(stat) if !stat.contains(") Z ") => Err(stat),
                _ => Ok(()),
            }
        });
    ended.expect("the step ends");
}

fn signal_group(leader: &Process, signal: Signal) {
    let group = rustix::process::Pid::from_raw(leader.pid().cast_signed()).unwrap();
    rustix::process::kill_process_group(group, signal).unwrap();
}

#[test]
#[cfg(target_os = "linux")]
fn lock_waits_neither_for_an_inherited_child_nor_for_a_service_that_the_cleanup_starts() {
    if !can_supervise() {
        return;
    }
    restore_interrupt();
    let server = Server::start();
    let done = server.dir.path().join("done");
    let job = r#"trap 'sh -c "$1" "$0" & exit 3' TERM; echo working; while sleep 0.05; do :; done"#;
    let entrypoint = r#"sh -c "$4" "$3" & exec "$0" --endpoints "$1" lock m -- sh -c "$2" "$3" "$4""#;
    let mut command = Command::new("env");
    command.args([
        "--default-signal",
        "sh",
        "-c",
        entrypoint,
        ETCDCTL,
        server.endpoint(),
        job,
        done.to_str().unwrap(),
        JOB,
    ]);
    let holder = Process::spawn(command);
    holder.wait_for_log("working");
    holder.signal(Signal::TERM);
    holder.wait_for_log("exit status 3");
    server.wait_for_keys("m/", 0);
    fs::write(done, "").unwrap();
    assert_eq!(holder.wait().code(), Some(3));
    assert!(!holder.log().contains("got TERM"), "{}", holder.log());
}

#[test]
#[ignore = "full tier"]
fn an_unattended_command_says_why_it_cannot_connect_and_keeps_waiting() {
    if !can_supervise() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let address = oxetcd_testkit::free_address().to_string();
    let backup = supervised(
        &address,
        "--default-signal",
        &["snapshot", "save", dir.path().join("db").to_str().unwrap()],
    );
    backup.wait_for_log(&format!("cannot reach {address}: connection refused; still trying"));
}

#[test]
#[cfg(target_os = "linux")]
fn lock_outlasts_the_step_that_a_terminated_script_leaves_running() {
    if !can_supervise() {
        return;
    }
    let server = Server::start();
    for is_broadcast in [false, true] {
        let done = server.dir.path().join(is_broadcast.to_string());
        let args = [
            "lock",
            "m",
            "--ttl=600",
            "--",
            "sh",
            "-c",
            r#"sh -c "$1" "$0"; true"#,
            done.to_str().unwrap(),
            JOB,
        ];
        let holder = supervised(server.endpoint(), "--default-signal", &args);
        holder.wait_for_log("started");
        if is_broadcast {
            signal_group(&holder, Signal::TERM)
        } else {
            holder.signal(Signal::TERM)
        }
        // Two processes print these lines, in either order.
        let has_both =
            || ["got TERM", "waiting for its process"].iter().all(|line| holder.log().contains(line));
        holder.wait_until(|| has_both().then_some(())).unwrap();
        server.wait_for_keys("m/", 1);
        fs::write(done, "").unwrap();
        assert_eq!(holder.wait().code(), Some(255));
        server.wait_for_keys("m/", 0);
    }
}

#[test]
fn hangup_releases_a_lock_or_leadership_unless_it_is_ignored() {
    if !can_supervise() {
        return;
    }
    let server = Server::start();
    for args in [["lock", "m", "--ttl=600"], ["elect", "m", "proposal"]] {
        let holder = supervised(server.endpoint(), "--default-signal", &args);
        holder.wait_for_log("m/");
        holder.signal(Signal::HUP);
        assert_eq!(holder.wait().code(), Some(129));
        assert_eq!(server.ctl(&["lease", "list"]).1, "found 0 leases\n");

        let holder = supervised(server.endpoint(), "--ignore-signal=HUP", &args);
        holder.wait_for_log("m/");
        holder.signal(Signal::HUP);
        server.wait_for_keys("m/", 1);
        holder.signal(Signal::TERM);
        assert_eq!(holder.wait().code(), Some(0));
    }
}

#[test]
fn a_command_that_waits_for_one_result_fails_at_a_signal() {
    for (api, args) in
        [("2", ["--no-sync", "watch", "k"]), ("3", ["--command-timeout=100s", "top", "--once"])]
    {
        for signal in [Signal::TERM, Signal::INT] {
            let silent = TcpListener::bind("127.0.0.1:0").unwrap();
            silent.set_nonblocking(true).unwrap();
            let mut command = Command::new(ETCDCTL);
            command
                .env("ETCDCTL_API", api)
                .arg(format!("--endpoints=http://{}", silent.local_addr().unwrap()));
            command.args(args);
            let process = Process::spawn(command);
            let _connection = process.wait_until(|| silent.accept().ok()).unwrap();
            process.signal(signal);
            assert_eq!(process.wait().code(), Some(128 + signal.as_raw()), "{args:?}");
        }
    }
}

#[test]
fn a_terminated_check_deletes_its_keys_and_fails() {
    let server = Server::start_with("http", &["--unsafe-no-fsync"]);
    let mut command = Command::new(ETCDCTL);
    command.args(["--endpoints", server.endpoint(), "check", "perf", "--prefix=perf/"]);
    let check = Process::spawn(command);
    let has_keys = || !server.ctl(&["get", "--prefix", "--limit=1", "perf/"]).1.is_empty();
    check.wait_until(|| has_keys().then_some(())).unwrap();
    check.signal(Signal::TERM);
    assert_eq!(check.wait().code(), Some(143));
    assert!(!has_keys());
}
