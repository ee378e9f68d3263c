//! The log lines that entry points, test libraries and alerts wait for: see docs/monitoring.md.

use crate::harness::{
    ask,
    cluster::{Cluster, is_ours},
};
use oxetcd_api::etcdserverpb::{AlarmRequest, AlarmType, alarm_request::AlarmAction};

const CONNECTED: &str = "established TCP streaming connection with remote peer";
const OTHER_CLUSTER: &str = r#""error":"cluster ID mismatch""#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn members_log_whether_they_belong_to_the_cluster() {
    let mut cluster = Cluster::start(3).await;
    for index in cluster.indices() {
        let member = cluster.member(index);
        member.logs(CONNECTED, 1).await;
        member.logs(r#""status":"SERVING""#, 1).await;
        member.logs("serving client traffic insecurely; this is strongly discouraged!", 1).await;
        assert!(!member.log().contains(OTHER_CLUSTER));
    }
    let stranger = cluster.member(2);
    stranger.terminate().await;
    std::fs::remove_dir_all(stranger.data_dir()).expect("removed");
    stranger.flags.push("--initial-cluster-token=another".to_owned());
    stranger.launch();
    stranger.logs(OTHER_CLUSTER, 1).await;
    assert!(!stranger.log().contains(CONNECTED));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_removed_member_does_not_claim_to_serve() {
    let mut cluster = Cluster::start_with_short_timers(3, &[]).await;
    // Removed while it is down, so that it hears of it from the others.
    cluster.member(2).terminate().await;
    let log = cluster.remove(2).await.comes_back_and_is_told().await;
    assert!(log.contains("the member has been permanently removed from the cluster"), "{log}");
    assert!(!is_ours() || log.contains("move the data dir aside instead of deleting it"), "{log}");
    for line in [CONNECTED, "ready to serve client requests", "SERVING"] {
        assert!(!is_ours() || !log.contains(line), "{log}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn alarms_are_logged_when_they_change_and_at_a_start() {
    let mut cluster = Cluster::start(1).await;
    let url = cluster.member(0).url();
    let change = async |action: AlarmAction, alarm: AlarmType| {
        let request = AlarmRequest { action: action.into(), member_id: 0xab, alarm: alarm.into() };
        ask::maintenance(&url).await.unwrap().alarm(request).await.unwrap();
    };
    change(AlarmAction::Activate, AlarmType::Corrupt).await;
    cluster.member(0).logs(r#""alarm raised","alarm":"CORRUPT","from":"ab""#, 1).await;
    change(AlarmAction::Deactivate, AlarmType::Corrupt).await;
    cluster.member(0).logs(r#""alarm disarmed","alarm":"CORRUPT""#, 1).await;
    change(AlarmAction::Activate, AlarmType::Nospace).await;
    cluster.member(0).terminate().await;
    assert_eq!(cluster.member(0).log().matches("alarm raised").count(), 2);
    cluster.restart(0).await;
    cluster.member(0).logs(r#""alarm raised","alarm":"NOSPACE""#, 1).await;
}
