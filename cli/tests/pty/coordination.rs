//! Locks and elections between terminals.
//!
//! covers: etcdctl lock --ttl
//! covers: etcdctl elect --listen -l
//! covers: etcdctl lock --keep-running --wait

use super::{
    server::{ETCDCTL, Server},
    terminal::Terminal,
};

/// Asserts that `key` is a wait queue key: `<name>/<lease in hexadecimal>`.
fn assert_in_line(key: &str, name: &str) {
    let lease = key.strip_prefix(name).and_then(|rest| rest.strip_prefix('/')).unwrap_or_default();
    assert!(!lease.is_empty() && lease.chars().all(|c| c.is_ascii_hexdigit()), "{key:?}");
}

#[test]
fn lock_passes_to_waiter_when_holder_is_interrupted() {
    let server = Server::start();
    let mut first = Terminal::open(&server, &["lock", "my_mutex1"]);
    let key = first.line();
    assert_in_line(&key, "my_mutex1");
    let mut second = Terminal::open(&server, &["lock", "my_mutex1", "--ttl", "120"]);
    let line = server.wait_for_keys("my_mutex1/", 2);
    assert!(line.contains(&key));
    assert_eq!(second.unseen(), "", "it has the lock, too");

    first.interrupt();
    assert_eq!(first.wait().code(), Some(0));
    let next = second.line();
    assert_in_line(&next, "my_mutex1");
    assert_ne!(next, key);
    second.interrupt();
    assert_eq!(second.wait().code(), Some(0));
    server.wait_for_keys("my_mutex1/", 0);
}

#[test]
fn a_waiter_that_is_interrupted_leaves_nothing_behind() {
    let server = Server::start();
    let mut first = Terminal::open(&server, &["lock", "m"]);
    let key = first.line();
    let mut second = Terminal::open(&server, &["lock", "m"]);
    server.wait_for_keys("m/", 2);
    second.interrupt();
    second.expect("Error: context canceled");
    assert_eq!(second.wait().code(), Some(1));
    assert_eq!(server.wait_for_keys("m/", 1), [key]);
    let (_, leases, _) = server.ctl(&["lease", "list"]);
    assert!(leases.starts_with("found 1 leases"), "{leases}");
}

#[test]
fn a_lock_is_held_while_a_command_runs() {
    let server = Server::start();
    let script = "echo key=$ETCD_LOCK_KEY rev=$ETCD_LOCK_REV; exit 7";
    let (code, out, problem) = server.ctl(&["lock", "m", "--", "sh", "-c", script]);
    assert_eq!((code, problem.as_str()), (Some(7), "Error: exit status 7\n"));
    let (key, revision) = out.trim().strip_prefix("key=").and_then(|o| o.split_once(" rev=")).expect(&out);
    assert_in_line(key, "m");
    assert!(revision.parse::<i64>().is_ok_and(|revision| revision > 1), "{revision}");
    server.wait_for_keys("m/", 0);

    let (code, _, problem) = server.ctl(&["lock", "m", "no-such-program"]);
    let missing = "Error: exec: \"no-such-program\": executable file not found in $PATH\n";
    assert_eq!((code, problem.as_str()), (Some(1), missing));
    server.wait_for_keys("m/", 0);
}

#[test]
fn next_candidate_leads_when_leader_is_interrupted() {
    let server = Server::start();
    let mut audience = Terminal::open(&server, &["elect", "--listen", "my_server"]);
    let mut first = Terminal::open(&server, &["elect", "my_server", "p1"]);
    let key = first.line();
    assert_in_line(&key, "my_server");
    assert_eq!(first.line(), "p1");
    assert_eq!((audience.line(), audience.line()), (key.clone(), "p1".to_owned()));

    let mut second = Terminal::open(&server, &["elect", "my_server", "p2"]);
    server.wait_for_keys("my_server/", 2);
    assert_eq!(second.unseen(), "", "it leads, too");
    first.interrupt();
    assert_eq!(first.wait().code(), Some(0));
    let next = second.line();
    assert_ne!(next, key);
    assert_eq!(second.line(), "p2");
    assert_eq!((audience.line(), audience.line()), (next, "p2".to_owned()));

    second.interrupt();
    assert_eq!(second.wait().code(), Some(0));
    server.wait_for_keys("my_server/", 0);
    audience.interrupt();
    assert_eq!(audience.wait().code(), Some(0));
}

#[test]
fn successful_command_fails_if_its_last_act_loses_the_lock() {
    let server = Server::start();
    let script = "\"$0\" --endpoints \"$1\" lease revoke \"${ETCD_LOCK_KEY#m/}\"";
    let line = ["lock", "--keep-running", "m", "--", "sh", "-c", script, ETCDCTL, server.endpoint()];
    let (code, out, problem) = server.ctl(&line);
    assert_eq!(code, Some(1), "{problem}");
    assert!(problem.ends_with("Error: the lock was lost while the command ran\n"), "{problem}");
    assert!(out.ends_with("revoked\n"), "{out}");
}

#[test]
fn holder_and_leader_fail_when_their_key_is_deleted() {
    let server = Server::start();
    for line in [&["lock", "m"][..], &["elect", "e", "proposal"]] {
        let mut holder = Terminal::open(&server, line);
        assert_eq!(server.ctl(&["del", &holder.line()]).0, Some(0));
        holder.expect("session expired");
        assert_eq!(holder.wait().code(), Some(1));
    }
}

#[test]
fn a_lost_lock_ends_the_command_and_its_step() {
    let server = Server::start();
    for trap in ["", "trap '' TERM; "] {
        let script = format!("{trap}sh -c 'echo $ETCD_LOCK_KEY $$; exec sleep 600'; echo went on");
        let mut holder = Terminal::open(&server, &["lock", "--ttl=3600", "m", "--", "sh", "-c", &script]);
        let line = holder.line();
        let (key, step) = line.split_once(' ').unwrap();
        assert_eq!(server.ctl(&["del", key]).0, Some(0));
        holder.expect("the lock was lost while the command ran");
        assert_eq!(holder.wait().code(), Some(1));
        let step = rustix::process::Pid::from_raw(step.parse().unwrap()).unwrap();
        assert!(!cfg!(target_os = "linux") || rustix::process::test_kill_process(step).is_err());
    }
}

#[test]
fn a_limited_wait_gives_up_with_its_own_code_and_leaves_the_queue() {
    let server = Server::start();
    assert_eq!(server.ctl(&["lock", "--wait=0", "m", "--", "echo", "ran"]).1, "ran\n");
    let mut holder = Terminal::open(&server, &["lock", "m"]);
    let key = holder.line();
    for wait in ["--wait=0", "--wait=200ms"] {
        let (code, out, _) = server.ctl(&["lock", wait, "m", "--", "echo", "ran"]);
        assert_eq!((code, &*out), (Some(75), ""));
    }
    assert_eq!(server.ctl(&["get", "m/", "--prefix", "--keys-only"]).1.trim(), key);
}

#[test]
fn lost_lock_is_reported_at_once_and_a_command_that_is_kept_running_finishes() {
    let server = Server::start();
    let script = "echo $ETCD_LOCK_KEY; read code </dev/tty; exit $code";
    for (revokes, own_code, code) in [(true, "0", 1), (false, "7", 7)] {
        // No renewal falls within the test.
        let mut holder =
            Terminal::open(&server, &["lock", "--keep-running", "--ttl=3600", "m", "--", "sh", "-c", script]);
        let key = holder.line();
        let breaking = if revokes { vec!["lease", "revoke", &key[2..]] } else { vec!["del", &key] };
        assert_eq!(server.ctl(&breaking).0, Some(0));
        holder.expect("Warning: the lock is lost");
        holder.type_line(own_code);
        assert_eq!(holder.wait().code(), Some(code));
    }
}

#[test]
fn lock_and_elect_wait_for_a_member_beyond_the_command_timeout() {
    let directory = tempfile::tempdir().expect("a folder can be made");
    let address = format!("127.0.0.1:{}", oxetcd_testkit::free_port());
    let open = |words: &[&str]| {
        let args = [&["--command-timeout=1ms", "--endpoints", &address], words].concat();
        Terminal::run(ETCDCTL, &args, directory.path(), &[])
    };
    let mut lock = open(&["lock", "m"]);
    let mut elect = open(&["elect", "e", "proposal"]);
    assert_eq!(open(&["get", "k"]).wait().code(), Some(1), "other commands give up");
    let _server = Server::start_with("http", &["--listen-client-urls", &format!("http://{address}")]);
    lock.expect("m/");
    elect.expect("proposal");
}
