//! The peer port refuses the certificates of clients, and never those of members.

use crate::{
    access::{
        pki::{Pki, data_dir, strs, subject},
        talk::{HOST, get, http},
    },
    harness::{
        cluster::{Cluster, program, require_ours},
        recovery::etcdutl,
    },
    support::Server,
};
use etcd_client::{Client, ConnectOptions, MemberAddOptions};
use oxetcd_testkit::Process;
use std::{fs, process::Command};

fn password_flags(pki: &Pki) -> [String; 2] {
    pki.write("password", "p");
    [format!("--root-password-file={}", pki.text("password")), "--bcrypt-cost=4".to_owned()]
}

#[tokio::test]
async fn certificates_of_deleted_users_and_nameless_ones_are_refused() {
    let pki = Pki::new();
    let flags = [pki.peer_flags(), password_flags(&pki).to_vec()].concat();
    let server = Server::start(&data_dir(&pki), &strs(&flags));
    let login = ConnectOptions::new().with_user("root", "p");
    let mut root = Client::connect([server.url()], Some(login)).await.expect("connected");
    root.user_add("alice", "p", None).await.expect("added");
    root.user_delete("alice").await.expect("deleted");
    for (name, expected) in [("client", 403), ("nameless", 403), ("server", 200)] {
        assert_eq!(get(server.peer(), &pki.caller(name), "/members").await.unwrap().0, expected, "{name}");
    }

    // A new member asks from its own address. Naming a member at another address does not help.
    let learner = || Some(MemberAddOptions::new().with_is_learner());
    let elsewhere = format!("https://{}", oxetcd_testkit::free_address()).replace("127.0.0.1", "0.0.0.0");
    let far = root.member_add([elsewhere], learner()).await.expect("added");
    let far = far.member().expect("a member").id();
    let id = format!("{far:x}");
    let claim = [HOST, ("X-Server-From", &*id)];
    let answer = http(server.peer(), &pki.caller("client"), "GET /members", &claim, "").await.unwrap();
    assert_eq!(answer.status, 403);
    root.member_remove(far).await.expect("removed");
    let near = format!("https://{}", oxetcd_testkit::free_address());
    root.member_add([near], learner()).await.expect("added");
    assert_eq!(get(server.peer(), &pki.caller("client"), "/members").await.unwrap().0, 200);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_restored_member_takes_no_vote_from_a_client() {
    let pki = Pki::new();
    let source = Server::start(&pki.path("source"), &strs(&password_flags(&pki)));
    source.terminate();
    let [own, other] = [(); 2].map(|()| oxetcd_testkit::free_address().to_string());
    let database = pki.text("source/member/snap/db");
    let members = format!("--initial-cluster=default=https://{own},other=https://{other}");
    let advertised = format!("--initial-advertise-peer-urls=https://{own}");
    let restore = ["snapshot", "restore", &database, "--skip-hash-check", &members, &advertised];
    etcdutl(&program(), &restore, &data_dir(&pki));

    let flags = [pki.peer_flags(), vec![format!("--listen-peer-urls=https://{own}")]].concat();
    let waiting = Process::spawn(Server::command(&data_dir(&pki), &strs(&flags)));
    waiting.wait_for_log("waiting for a majority of the restored members");
    // A member's request gets further, to the check of its cluster id.
    for (name, expected) in [("client", 403), ("server", 412)] {
        let answer = http(&own, &pki.caller(name), "POST /members/restore", &[HOST], "").await.unwrap();
        assert_eq!(answer.status, expected, "{name}");
    }
}

/// A member that was down does not know the hosts of those that were added or moved meanwhile. It learns them only
/// from the leader, which may be one of them.
#[tokio::test]
async fn a_certificate_like_the_members_own_is_admitted_from_an_unknown_host() {
    if !oxetcd_testkit::require_program("openssl", &["version"]) {
        return;
    }
    let pki = Pki::new();
    let mut trusted = pki.ca.cert();
    for (name, hosts) in [("own", "IP:127.0.0.1,DNS:localhost"), ("moved", "IP:192.0.2.1")] {
        let words = format!(
            "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={name} -out {name}.crt \
             -keyout {name}.key -addext extendedKeyUsage=clientAuth -addext subjectAltName={hosts}"
        );
        let made = Command::new("openssl").args(words.split(' ')).current_dir(pki.dir.path()).output();
        assert!(made.expect("openssl starts").status.success());
        trusted.push_str(&fs::read_to_string(pki.path(&format!("{name}.crt"))).expect("a certificate"));
    }
    pki.write("ca.crt", &trusted);
    let mut flags = [pki.peer_flags(), password_flags(&pki).to_vec()].concat();
    flags.push(format!("--peer-client-cert-file={}", pki.text("own.crt")));
    flags.push(format!("--peer-client-key-file={}", pki.text("own.key")));
    flags.push("--peer-skip-client-san-verification".to_owned());
    let server = Server::start(&data_dir(&pki), &strs(&flags));
    for (name, expected) in [("moved", 200), ("client", 403)] {
        assert_eq!(get(server.peer(), &pki.caller(name), "/members").await.unwrap().0, expected, "{name}");
    }
}

/// Each member replaces its client certificate by one without a SAN, and then by one with a SAN. Every certificate
/// has a new common name.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn members_replace_their_certificates_one_at_a_time() {
    if !require_ours() {
        return;
    }
    let pki = Pki::new();
    let issue = |index: usize, round: &str, hosts: &[&str]| {
        let subject = subject(&format!("peer-{index}-{round}"), hosts, false, 50);
        pki.issue(&pki.ca, &format!("peer-{index}"), &subject);
    };
    let flags = [0, 1].map(|index| {
        issue(index, "first", &["127.0.0.1"]);
        let mut flags = pki.peer_flags().split_off(2);
        flags.push(format!("--peer-client-cert-file={}", pki.text(&format!("peer-{index}.crt"))));
        flags.push(format!("--peer-client-key-file={}", pki.text(&format!("peer-{index}.key"))));
        flags.extend(password_flags(&pki));
        flags
    });
    // With two members, every write needs both.
    let mut cluster = Cluster::start_each(&program(), &[&strs(&flags[0]), &strs(&flags[1])]).await;
    for (round, hosts) in [("second", &[][..]), ("third", &["127.0.0.1"])] {
        for index in cluster.indices() {
            cluster.kill(index);
            issue(index, round, hosts);
            // A member is ready once it has committed an entry.
            cluster.restart(index).await;
        }
    }
}
