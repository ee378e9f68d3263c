//! What the checks ask of official members, shown by peers that answer as those do.

use super::{Integrity, deferred, peers::ask_all};
use crate::startup::tests::{Outcome, with_member};
use oxetcd_gate::{Gate, Host, NO_RECORDS, Settings, Wait};
use oxetcd_machine::{Member, MemberChange, MemberId};
use parking_lot::Mutex;
use std::{sync::Arc, time::Duration};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    sync::RwLock,
    time::timeout,
};

const LEADER: u64 = 101;
const FOLLOWER: u64 = 102;
const SHORT: Duration = Duration::from_millis(300);

#[derive(Default)]
struct Officials {
    /// The peer and the revision of each request for a hash.
    requests: Mutex<Vec<(u64, i64)>>,
    /// No scan ends while this is locked.
    stall: RwLock<()>,
    hash: u32,
}

impl Officials {
    /// Adds a leader and a follower with the data of `member` to its cluster.
    async fn join(member: &Integrity) -> Arc<Self> {
        let hash = member.hash_in_background(0).await.unwrap().0.etcd.hash;
        let officials = Arc::new(Officials { hash, ..Officials::default() });
        for id in [LEADER, FOLLOWER] {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let peer_urls = vec![format!("http://{}", listener.local_addr().unwrap())];
            let officials = officials.clone();
            tokio::spawn(async move {
                while let Ok((socket, _)) = listener.accept().await {
                    tokio::spawn(officials.clone().answer(id, socket));
                }
            });
            member
                .log
                .submit_change(MemberChange::Add(Member {
                    id: MemberId::new(id),
                    peer_urls,
                    ..Member::default()
                }))
                .unwrap()
                .await
                .unwrap();
        }
        officials
    }

    async fn answer(self: Arc<Self>, id: u64, mut socket: TcpStream) -> std::io::Result<()> {
        let mut request = String::new();
        while !request.ends_with(if request.contains("hashkv") { "}" } else { "\r\n\r\n" }) {
            request.push(socket.read_u8().await?.into());
        }
        let status = match request.split_once("\"revision\":") {
            Some((_, revision)) => {
                self.requests.lock().push((id, revision.trim_end_matches('}').parse().unwrap()));
                drop(self.stall.read().await);
                200
            }
            None if request.starts_with("POST /leases") && id != LEADER => 400,
            None => 404,
        };
        let body = format!(r#"{{"header":{{"revision":1}},"hash":{}}}"#, self.hash);
        socket.write_all(format!("HTTP/1.1 {status} -\r\nconnection: close\r\n\r\n{body}").as_bytes()).await
    }

    fn take(&self) -> Vec<(u64, i64)> {
        std::mem::take(&mut self.requests.lock())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn official_members_are_ranked_and_spared_scans() -> Outcome {
    with_member(async |node, _| {
        let member = &*node.0.integrity;
        let officials = Officials::join(member).await;
        let election_timeout = SHORT * 100;
        let request_timeout = SHORT * 100;
        let settings = Settings { is_enabled: true, is_requested: false, election_timeout, request_timeout };
        let gate = Gate::new(settings, None, Box::new(drop));
        assert!(timeout(SHORT, deferred::confirms(&gate, member)).await.is_err());
        assert_eq!(officials.take(), []);
        ask_all(member, 1, Wait::WhileAlive).await;
        assert_eq!(officials.take(), [(FOLLOWER, 1), (LEADER, 1)]);

        let follower = member.members().into_iter().find(|peer| peer.id == FOLLOWER).unwrap();
        member.hash_of(&follower, NO_RECORDS, Wait::WhileAlive).await.unwrap();
        assert_eq!(officials.take(), [(FOLLOWER, NO_RECORDS)]);
        let machine = member.database.owned_machine();
        machine.store().compact(&machine.buffer().begin(), 1).unwrap();
        member.hash_of(&follower, NO_RECORDS, Wait::WhileAlive).await.unwrap();
        assert_eq!(officials.take(), [(FOLLOWER, 1)], "the hash of a compaction tells the revision");
        Ok(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_abandoned_scan_holds_back_all_but_urgent_requests_to_official_members() -> Outcome {
    with_member(async |node, _| {
        let member = &*node.0.integrity;
        let officials = Officials::join(member).await;
        let [leader, follower] =
            [LEADER, FOLLOWER].map(|id| member.members().into_iter().find(|peer| peer.id == id).unwrap());
        let ask_until_received = async |peer, wait| {
            while officials.requests.lock().is_empty() {
                assert!(member.hash_of(peer, 1, wait).await.is_err());
            }
            officials.take()[0].0
        };
        let stall = officials.stall.write().await;
        assert_eq!(timeout(SHORT * 100, ask_until_received(&follower, Wait::AtMost(SHORT))).await?, FOLLOWER);
        assert!(member.hash_of(&leader, 1, Wait::AtMost(SHORT)).await.is_err());
        assert_eq!(officials.take(), []);
        assert_eq!(timeout(SHORT * 100, ask_until_received(&leader, Wait::Urgent(SHORT))).await?, LEADER);
        drop(stall);
        assert!(member.hash_of(&leader, 1, Wait::AtMost(SHORT * 100)).await.is_ok());
        Ok(())
    })
    .await
}
