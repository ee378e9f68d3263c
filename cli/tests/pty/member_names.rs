//! Commands that take a member's name in place of its id.

use super::{
    deadline::OutputInTime as _,
    server::{ETCDCTL, PATIENCE, Server},
};
use oxetcd_testkit::{Member, initial_cluster, poll, server_program, start_cluster};
use std::{process::Command, time::Duration};
use tempfile::TempDir;

/// An exit code, standard output and standard error.
type Outcome = (Option<i32>, String, String);

/// Members that serve both APIs. Killed on drop.
struct Cluster {
    members: Vec<Member>,
    dir: TempDir,
}

impl Cluster {
    fn start(names: &[&str]) -> Cluster {
        let mut cluster = Cluster { members: Vec::new(), dir: tempfile::tempdir().unwrap() };
        cluster.members = names.iter().map(|name| cluster.new_member(name)).collect();
        start_cluster(&mut cluster.members).unwrap();
        cluster
    }

    fn new_member(&self, name: &str) -> Member {
        Member::new(server_program(), name, self.dir.path())
            .with_flags(["--enable-v2=true", "--strict-reconfig-check=false"])
    }

    fn run(&self, api: &str, line: &str) -> Outcome {
        let running = self.members.iter().filter(|member| member.is_running());
        let endpoints: Vec<_> = running.map(Member::url).collect();
        let mut command = Command::new(ETCDCTL);
        command.env("ETCDCTL_API", api).args(["--endpoints", &endpoints.join(",")]);
        let output = command.args(line.split(' ')).output_in_time().unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        (output.status.code(), text(output.stdout), text(output.stderr))
    }

    fn ctl(&self, line: &str) -> Outcome {
        self.run("3", &format!("--command-timeout=100s {line}"))
    }

    fn v2(&self, line: &str) -> Outcome {
        self.run("2", &format!("--no-sync --timeout=100s --total-timeout=100s {line}"))
    }

    /// Repeats a command until it succeeds, and returns its output.
    fn retry(&self, line: &str) -> String {
        let attempt = || match self.ctl(line) {
            (Some(0), stdout, _) => Ok(stdout),
            failed => Err(failed),
        };
        poll::retry(PATIENCE, Duration::from_millis(100), attempt).unwrap()
    }

    /// The id of the member at `index`, found by its peer URL.
    fn id(&self, index: usize) -> String {
        let list = self.retry("member list");
        let url = format!(" {},", self.members[index].peer_url());
        list.lines().find(|line| line.contains(&url)).unwrap().split(',').next().unwrap().to_owned()
    }

    /// Restarts a member under another name, and waits until the member list has that name.
    fn rename(&mut self, index: usize, name: &str) {
        let entry = format!("{}, started, {name},", self.id(index));
        let member = &mut self.members[index];
        member.stop();
        member.name = name.to_owned();
        member.initial.0.clear();
        member.spawn().unwrap();
        member.wait_until_serving().unwrap();
        assert!(poll::until(PATIENCE, Duration::from_millis(50), || self
            .retry("member list")
            .contains(&entry)));
    }
}

/// The ids that the refusal of an ambiguous argument offers, sorted.
fn offered((code, stdout, stderr): Outcome) -> Vec<String> {
    assert!(code == Some(1) && stdout.is_empty() && stderr.contains("matches 2 members"), "{stderr}");
    let candidates = stderr.lines().filter_map(|line| line.strip_prefix("  ")?.split_once(" (name "));
    sorted(candidates.map(|(id, _)| id.to_owned()))
}

fn sorted(ids: impl IntoIterator<Item = String>) -> Vec<String> {
    let mut ids = Vec::from_iter(ids);
    ids.sort();
    ids
}

#[test]
#[ignore = "full tier"]
fn every_command_takes_a_name_and_prints_the_id() {
    // The name `e1` is also valid hexadecimal.
    let mut cluster = Cluster::start(&["m1", "e1"]);
    let mut learner = cluster.new_member("m3");
    let url = learner.peer_url();
    cluster.retry(&format!("member add m3 --learner --peer-urls {url}"));
    // The learner has no name yet. An unset variable in a script must not select it.
    for unknown in ["m3", ""] {
        let (code, _, stderr) = cluster.ctl(&format!("member remove {unknown}"));
        assert!(code == Some(128) && stderr.starts_with("Error: bad member ID arg"), "{stderr}");
    }
    learner.initial = (initial_cluster(cluster.members.iter().chain([&learner])), "existing");
    learner.spawn().unwrap();
    cluster.members.push(learner);
    let [m1, e1, m3] = [0, 1, 2].map(|index| cluster.id(index));

    assert!(cluster.retry("member promote m3").contains(&format!("{m3} promoted")));
    assert!(cluster.retry(&format!("member update m3 --peer-urls {url}")).contains(&format!("{m3} updated")));
    assert_eq!(
        cluster.v2(&format!("member update m3 {url}")).1,
        format!("Updated member with ID {m3} in cluster\n")
    );
    assert!(cluster.retry("move-leader e1").ends_with(&format!(" to {e1}\n")));
    assert!(cluster.retry("move-leader m1").ends_with(&format!(" to {m1}\n")));

    cluster.members[2].stop();
    assert!(cluster.retry("member remove m3").contains(&format!("{m3} removed")));
    assert_eq!(cluster.v2("member remove e1").1, format!("Removed member {e1} from cluster\n"));
}

#[test]
#[ignore = "full tier"]
fn an_argument_that_matches_two_members_is_refused_with_ids_that_work() {
    let mut cluster = Cluster::start(&["m1", "m2", "m3"]);
    let [m1, m2, m3] = [0, 1, 2].map(|index| cluster.id(index));
    cluster.rename(1, "m1");
    for line in ["member remove m1", "member promote m1", "move-leader m1"] {
        assert_eq!(offered(cluster.ctl(line)), sorted([m1.clone(), m2.clone()]), "{line}");
    }
    assert_eq!(offered(cluster.v2("member remove m1")), sorted([m1.clone(), m2.clone()]));

    // The first member's id is now the name of another member, with and without a leading zero.
    cluster.rename(1, &m1);
    cluster.rename(2, &format!("0{m1}"));
    let padded = format!("00{m1}");
    assert_eq!(offered(cluster.ctl(&format!("member remove {m1}"))), sorted([padded.clone(), m2]));
    assert_eq!(offered(cluster.ctl(&format!("member remove 0{m1}"))), sorted([padded.clone(), m3]));
    assert_eq!(cluster.retry("member list").lines().count(), 3);
    let update = format!("member update {padded} {}", cluster.members[0].peer_url());
    assert_eq!(cluster.v2(&update).1, format!("Updated member with ID {m1} in cluster\n"));
    assert!(cluster.retry(&format!("move-leader {padded}")).ends_with(&format!(" to {m1}\n")));
}

#[test]
#[ignore = "full tier"]
fn without_a_quorum_a_name_is_not_looked_up_but_an_id_is_sent() {
    let cluster = Cluster::start(&["m1", "e1"]);
    let id = cluster.id(1);
    cluster.members[1].process().kill();
    for line in ["member remove m1", "member remove e1"] {
        let v3 = cluster.run("3", &format!("--command-timeout=2s {line}"));
        let v2 = cluster.run("2", &format!("--no-sync --total-timeout=2s {line}"));
        for (code, _, stderr) in [v3, v2] {
            assert!(code == Some(1) && stderr.contains("so nothing was changed"), "{line}: {stderr}");
        }
    }
    let (_, _, stderr) = cluster.run("3", &format!("--command-timeout=2s member remove {id}"));
    assert!(stderr.contains("/MemberRemove") && !stderr.contains("/MemberList"), "{stderr}");
}

#[test]
fn an_id_gets_the_error_of_the_server_even_if_the_list_is_refused() {
    let server = Server::start_with("http", &["--bcrypt-cost=4"]);
    let assert_removal_fails_with = |error: &str| {
        let (code, _, stderr) = server.ctl(&["member", "remove", "1234"]);
        assert!(code == Some(1) && stderr.ends_with(&format!("Error: etcdserver: {error}\n")), "{stderr}");
        assert!(stderr.contains("/MemberRemove") && !stderr.contains("/MemberList"), "{stderr}");
    };
    assert_removal_fails_with("member not found");
    for setup in [&["user", "add", "root:secret"][..], &["auth", "enable"]] {
        assert_eq!(server.ctl(setup).0, Some(0));
    }
    assert_eq!(server.ctl(&["member", "list"]).0, Some(1));
    assert_removal_fails_with("user name is empty");
}
