//! Graceful shutdown.

use crate::support::{Server, wait_until};
use oxetcd_api::etcdserverpb::InternalRaftRequest;
use oxetcd_consensus::{Wal, disk::OsDisk};
use oxetcd_testkit::{Process, Signal};
use prost::Message;
use std::net::TcpListener;

#[test]
#[ignore = "full tier"]
fn a_member_that_still_waits_for_others_can_be_stopped() {
    for signal in [Signal::TERM, Signal::INT] {
        let dir = tempfile::tempdir().expect("a directory");
        // A port that stays bound but never responds.
        let absent = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let absent = absent.local_addr().expect("bound");
        let cluster = format!("--initial-cluster=m1=http://127.0.0.1:2380,m2=http://{absent}");
        let flags = ["--name=m1", "--initial-advertise-peer-urls=http://127.0.0.1:2380", &cluster];
        let member = Process::spawn(Server::command(dir.path(), &flags));
        member.wait_for_log(r#""traffic":"peer""#);
        member.signal(signal);
        let status = member.wait();
        assert!(status.success(), "{signal:?}: {status}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn shutdown_checkpoints_leases_unless_gate_is_explicitly_off() {
    for (gates, is_written) in [("AllAlpha=false", true), ("LeaseCheckpoint=false", false)] {
        let dir = tempfile::tempdir().unwrap();
        let server = Server::start(dir.path(), &["--feature-gates", gates]);
        let mut client = etcd_client::Client::connect([server.url()], None).await.unwrap();
        let id = client.lease_grant(3600, None).await.unwrap().id();
        wait_until("the lease has aged", async || {
            client.lease_time_to_live(id, None).await.unwrap().ttl() <= 3597
        })
        .await;
        drop(client);
        assert!(server.terminate().success());
        let log = Wal::read_newest(&OsDisk, &dir.path().join("member/wal")).unwrap();
        let mut requests =
            log.entries.iter().filter_map(|entry| InternalRaftRequest::decode(entry.data()).ok());
        assert_eq!(requests.any(|request| request.lease_checkpoint.is_some()), is_written, "{gates}");
    }
}
