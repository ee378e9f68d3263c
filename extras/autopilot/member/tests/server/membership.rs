//! Moves, the removal of silent voters, and clusters in which autopilot must leave the membership alone.

use super::{
    data::{assert_in_place, assert_set_aside, damage, member_dir},
    users::enable_auth,
};
use crate::harness::{
    ask,
    autopilot::{OWN_TOKEN, until},
    cluster::{Cluster, require_ours},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn all_members_move_at_once() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::on_autopilot(&[]).await;
    let before = cluster.whole().await;
    cluster.put_everywhere("key", "value").await;
    for index in cluster.indices() {
        cluster.kill(index);
        cluster.member(index).relocate().await;
    }
    cluster.same_initial_cluster();
    cluster.launch_stopped();
    assert_eq!(cluster.whole().await, before);
    cluster.assert_everywhere("key", Some("value")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_silent_voter_is_removed_only_for_a_learner_that_has_caught_up() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::on_autopilot(&[OWN_TOKEN, "--autopilot-remove-after=1s"]).await;
    let before = cluster.whole().await;
    let leader = cluster.leader().await;
    let silent = cluster.others(&[leader])[0];
    let url = cluster.member(leader).url();
    let id = before[&silent];
    cluster.kill(silent);
    cluster.discard(silent);
    let newcomer = cluster.launch_newcomer().await;
    let name = cluster.member(newcomer).name.clone();
    let listed = until(async || {
        let listed = ask::members(&url, true).await.map_err(|error| error.to_string())?;
        if listed.iter().any(|member| member.id == id) { Err(format!("{listed:?}")) } else { Ok(listed) }
    })
    .await;
    let has_served = listed.iter().any(|member| member.name == name && !member.client_ur_ls.is_empty());
    assert!(has_served, "removed without a replacement: {listed:?}");
    cluster.whole().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_silent_voter_is_removed_after_its_successor_was_promoted() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::on_autopilot(&[OWN_TOKEN, "--autopilot-remove-after=3s"]).await;
    cluster.launch_newcomer().await;
    cluster.whole().await;
    cluster.kill(0);
    cluster.discard(0);
    assert_eq!(cluster.whole().await.len(), 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn moved_member_is_unready_until_peer_urls_are_updated() {
    if !require_ours() {
        return;
    }
    // With users and open peers the leader leaves the move to the operator.
    let mut cluster = Cluster::on_autopilot(&["--bcrypt-cost=4"]).await;
    let id = cluster.whole().await[&2];
    let url = cluster.member(0).url();
    enable_auth(&url).await;
    cluster.kill(2);
    let member = cluster.member(2);
    member.relocate().await;
    member.launch();
    member.waits_because("[+]linearizable_read ok\n[+]non_learner ok\n[-]reached_by_peers failed").await;
    type_in(&url, &format!("etcdctl member update {id:x} --peer-urls={}", member.peer_url())).await;
    until(async || {
        Some(member.get("/readyz"))
            .filter(|text| text.starts_with("HTTP/1.1 200"))
            .ok_or("unready".to_owned())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn sole_member_is_ready_despite_stale_peer_urls() {
    if !require_ours() {
        return;
    }
    // With users and open peers the move is never listed.
    let mut cluster = Cluster::planned_on_autopilot(1, &["--bcrypt-cost=4"]).await;
    cluster.launch_stopped();
    cluster.whole().await;
    enable_auth(&cluster.member(0).url()).await;
    cluster.kill(0);
    let member = cluster.member(0);
    member.relocate().await;
    member.launch();
    member.logs("etcdctl member update", 1).await;
    member.logs(oxetcd_testkit::READY, 1).await;
    let response = member.get("/readyz");
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn with_the_default_token_a_newcomer_joins_by_the_command_that_it_names() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::planned_on_autopilot(1, &[]).await;
    cluster.launch_stopped();
    cluster.whole().await;
    let url = cluster.member(0).url();
    let newcomer = cluster.launch_newcomer().await;
    let reason = cluster.member(newcomer).waits_because("joins only a cluster that lists its name").await;
    assert_eq!(ask::members(&url, true).await.unwrap().len(), 1);
    type_in(&url, reason.split('`').nth(1).expect("a command")).await;
    assert_eq!(cluster.whole().await.len(), 2);
}

/// Runs an `etcdctl` command line as root until it succeeds, and returns its output.
async fn type_in(url: &str, line: &str) -> String {
    let args = line.strip_prefix("etcdctl ").expect("a command of etcdctl").split(' ');
    let mut command = tokio::process::Command::new(oxetcd_testkit::beside("oxetcd-cli", "etcdctl"));
    command.args(["--endpoints", url, "--user=root:secret", "--command-timeout=60s"]).args(args);
    until(async || {
        let output = command.output().await.expect("etcdctl starts");
        match output.status.success() {
            true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
            false => Err(format!("{line}: {}", String::from_utf8_lossy(&output.stderr))),
        }
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn auth_without_peer_auth_leaves_membership_changes_to_operator() {
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::on_autopilot(&["--bcrypt-cost=4"]).await;
    cluster.put_everywhere("key", "value").await;
    let before = cluster.whole().await;
    let leader = cluster.leader().await;
    let victim = cluster.others(&[leader])[0];
    let url = cluster.member(leader).url();
    enable_auth(&url).await;
    let data = damage(&mut cluster, victim);
    let dir = member_dir(&mut cluster, victim);
    cluster.launch_stopped();
    let reason = cluster.member(victim).waits_because("only under --peer-client-cert-auth").await;
    let quoted: Vec<&str> = reason.split('`').skip(1).step_by(2).collect();
    cluster.member(victim).logs(quoted[0], 1).await;
    assert!(type_in(&url, "etcdctl member list").await.contains(&format!("{:x}", before[&victim])));
    assert_in_place(&dir, &data);

    for line in quoted[0].split(" && ") {
        type_in(&url, line).await;
    }
    let member = cluster.member(victim);
    let id = until(async || member.actions().pop().ok_or_else(|| "it has not joined".to_owned())).await.1;
    let promote = format!("{} {id:x}", quoted[1]);
    let mut is_logged = |index: &_| cluster.member(*index).log().contains(&promote);
    until(async || (0..3).find(&mut is_logged).ok_or_else(|| format!("nobody logs {promote}"))).await;
    type_in(&url, &promote).await;
    assert_set_aside(&dir, &data);
    for index in cluster.others(&[victim]) {
        let actions = cluster.member(index).actions();
        let changes = ["add", "promote", "replace"];
        assert!(!actions.iter().any(|(action, _)| changes.contains(&&**action)), "{actions:?}");
    }
    type_in(&url, "etcdctl auth disable").await;
    assert_eq!(cluster.whole().await[&victim], id);
    cluster.assert_everywhere("key", Some("value")).await;
}
