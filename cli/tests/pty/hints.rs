//! A new user's mistakes and first start, on a terminal with `TERM`.

use super::{
    server::{ETCDCTL, Server},
    terminal::Terminal,
};
use oxetcd_cli::{args::Command, ctl, utl};
use oxetcd_testkit::{free_port, server_program};
use std::path::Path;

/// All output of a shell command on a terminal of this type, followed by its exit code.
pub(super) fn screen(dir: &Path, term: &str, line: &str) -> String {
    let programs = Path::new(ETCDCTL).parent().expect("a program is in a folder").display();
    let script = format!("PATH='{programs}':$PATH; etcd() {{ \"$0\" \"$@\"; }}; {line}; echo $? is the code");
    let environment = [("TERM", term), ("NO_COLOR", "1"), ("ETCDCTL_COMMAND_TIMEOUT", "100s")];
    Terminal::run("sh", &["-c", &script, &server_program().to_string_lossy()], dir, &environment)
        .expect(" is the code")
}

#[test]
#[ignore = "full tier"]
fn mistakes_keep_their_error_and_exit_code_and_get_a_hint() {
    let server = Server::start();
    for (line, hint) in [
        ("etcdctl get k --prefx", "did you mean --prefix?"),
        ("etcdctl get k -prefix", "did you mean --prefix?"),
        ("etcdctl get k --limit ten", "--limit takes a whole number"),
        ("etcdctl get k --dial-timeout 5", "--dial-timeout takes a number with a unit"),
        ("etcdctl get", "the usage is `etcdctl get "),
        ("etcdctl put k -5", "put `--` before"),
        ("etcdctl put k v --lease 1", "it may have expired"),
        ("etcdctl lease grant 10s", "a TTL is a whole number of seconds"),
        ("etcdctl auth enable", "run `etcdctl user add root`"),
        ("etcdctl move-leader m1", "no member has that name or ID"),
        ("etcdctl move-leader db1", "give the name or ID of a voting member"),
        ("etcdctl member remove m1", "no member has that name or ID"),
        ("etcdctl member promote m1", "no member has that name or ID"),
        ("etcdctl member update m1 --peer-urls http://127.0.0.1:1", "no member has that name or ID"),
        ("etcdctl set k v", "did you mean `etcdctl put`?"),
        (
            "etcdctl member lst >/dev/null",
            "`etcdctl member` has no command \"lst\"; did you mean `etcdctl member list`?",
        ),
        ("etcdctl get k --command-timeout 1s", "leave --command-timeout out"),
        ("etcdutl defrag --datadir x", "did you mean --data-dir?"),
        ("etcd --datadir x", "did you mean --data-dir?"),
        ("etcd --heartbeat-interval", "--heartbeat-interval takes a whole number"),
        ("etcd --conf x", "did you mean --config-file?"),
        ("etcd version", "did you mean `etcd --version`?"),
        ("etcd grpc-proxy start --endpoint x", "did you mean --endpoints?"),
    ] {
        let line = format!("export ETCDCTL_ENDPOINTS={}; {line}", server.endpoint());
        let [person, script] = ["xterm", "dumb"].map(|term| screen(server.dir.path(), term, &line));
        assert!(person.contains(&format!("Hint: {hint}")), "{line}: {person}");
        assert!(
            !["{\"", "retrying", "Usage:"].iter().any(|noise| person.contains(noise)),
            "{line}: {person}"
        );
        // A script's log gets only the form of a value that is invalid.
        assert_eq!(script.contains("Hint:"), script.contains("invalid argument \""), "{line}: {script}");
        assert_eq!(person.lines().last(), script.lines().last(), "{line}");
        let mut errors = script.lines().filter(|line| line.starts_with("Error: "));
        assert!(errors.all(|error| person.contains(error)), "{line}: {person}");
    }
    let mut without_term = Terminal::open(&server, &["get", "k", "--rev=99"]);
    without_term.expect(r#""msg":"retrying of unary invoker failed""#);
    let piped = screen(server.dir.path(), "xterm", "etcdctl get --prefx 2>&1 | cat");
    assert!(piped.contains("Usage:") && !piped.contains("Hint:"), "{piped}");
}

#[test]
#[ignore = "full tier"]
fn a_command_of_another_program_is_attributed_to_it() {
    let dir = tempfile::tempdir().expect("a folder");
    let help = screen(dir.path(), "dumb", "etcd --help");
    assert!(help.contains("etcd check-move --pid PID"), "{help}");
    let usages = help.lines().filter_map(|line| line.strip_prefix("  etcd ")?.split_whitespace().next());
    let of_server: Vec<_> = usages.filter(|word| word.starts_with(char::is_alphabetic)).collect();
    let names = |root: &Command| root.commands.iter().map(|command| command.name).collect::<Vec<_>>();
    let programs =
        [("etcd", of_server), ("etcdctl", names(&ctl::ETCDCTL)), ("etcdutl", names(&utl::ETCDUTL))];
    for (owner, commands) in &programs {
        assert!(commands.len() >= 4, "{owner}");
        for name in commands {
            let strangers: Vec<_> = programs.iter().filter(|(_, known)| !known.contains(name)).collect();
            // Two programs have `snapshot`, for example. And `etcd check` abbreviates two commands of its
            // own.
            for (program, _) in strangers.iter().filter(|_| strangers.len() == 2) {
                let hint = match (*program, *owner) {
                    ("etcd", "etcdctl") if *name == "check" => continue,
                    ("etcd", "etcdctl") => "belong to `etcdctl`".to_owned(),
                    _ => format!("did you mean `{owner} {name}`?"),
                };
                let said = screen(dir.path(), "xterm", &format!("{program} {name}"));
                assert!(said.contains(&hint), "{program} {name}: {said}");
            }
        }
    }
}

#[test]
fn first_start_is_brief_and_the_peer_port_is_explained() {
    let dir = tempfile::tempdir().expect("a folder");
    let [client, peer] = [(); 2].map(|()| format!("http://127.0.0.1:{}", free_port()));
    let args =
        ["--listen-client-urls", &client, "--advertise-client-urls", &client, "--listen-peer-urls", &peer];
    let environment = [("TERM", "xterm"), ("NO_COLOR", "1")];
    let mut member = Terminal::run(&server_program().to_string_lossy(), &args, dir.path(), &environment);
    let before = member.expect("ready to serve client requests");
    assert!(
        !["recommended", "discouraged", "was empty", "became"].iter().any(|noise| before.contains(noise)),
        "{before}"
    );
    let data = dir.path().canonicalize().expect("it exists").join("default.etcd");
    let ready = member.line();
    for part in [
        format!("at {client} "),
        format!("console={client}/console/"),
        format!("data-dir={}", data.display()),
    ] {
        assert!(ready.contains(&part), "{ready}");
    }
    for command in ["get k", "endpoint status", "endpoint health"] {
        let said = screen(dir.path(), "xterm", &format!("etcdctl --endpoints={peer} {command}"));
        assert!(said.contains("the peer port") && !said.contains("compression"), "{said}");
    }
}
