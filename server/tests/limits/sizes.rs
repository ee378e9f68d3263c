//! Values at, below and above each limit. Accepted values survive a crash, a clean stop and a snapshot
//! restore; the others are refused at once with a clear error.

use crate::support::{Server, http};
use oxetcd_api::{etcdserverpb as pb, internal::limits};
use oxetcd_datadir::{Member, Restore, member_id};
use oxetcd_grpc::etcdserverpb::{
    auth_client::AuthClient, cluster_client::ClusterClient, kv_client::KvClient,
    maintenance_client::MaintenanceClient,
};
use pb::request_op::Request as Op;
use std::{io::Write, path::Path};
use tonic::{Code, Status, transport::Channel};

type Outcome<T = ()> = Result<T, Box<dyn std::error::Error>>;

/// Snapshots after a few entries, so that a restart does not only read the log.
const FLAGS: [&str; 5] =
    ["--enable-v2", "--snapshot-count=5", "--max-txn-ops=10000", "--strict-reconfig-check=false", "--name=m"];

fn around(limit: usize) -> [usize; 3] {
    [limit - 1, limit, limit + 1]
}

/// Asserts that a `size` up to `limit` is accepted, and that a larger one is refused with `words`.
fn judge<T>(answer: Result<T, Status>, size: usize, limit: usize, words: &str) {
    match answer {
        Ok(_) => assert!(size <= limit, "{size} is beyond {limit}"),
        Err(status) => {
            assert!(size > limit && status.message().contains(words), "{size} of {limit}: {status:?}");
            assert_ne!(status.code(), Code::Unknown);
        }
    }
}

/// A transaction of so many levels that puts a key which names them.
fn nested(levels: usize) -> pb::TxnRequest {
    let put = pb::PutRequest { key: format!("levels/{levels}").into(), ..Default::default() };
    let txn = |request| pb::TxnRequest {
        success: vec![pb::RequestOp { request: Some(request) }],
        ..Default::default()
    };
    (1..levels).fold(txn(Op::RequestPut(put)), |inner, _| txn(Op::RequestTxn(inner)))
}

/// URLs of so many bytes together.
fn urls(bytes: usize) -> Vec<String> {
    let first = "http://a.example:2380".to_owned();
    let rest = bytes - first.len() - "http://:2380".len();
    vec![first, format!("http://{}:2380", "b".repeat(rest))]
}

/// The path of a v2 key of so many bytes, in as many directories as there can be.
fn path(bytes: usize) -> String {
    format!("/v2/keys{}{}", "/d".repeat(bytes / 2), "d".repeat(bytes % 2))
}

async fn ask_for_all(server: &Server) -> Outcome {
    let channel = Channel::from_shared(server.url())?.connect().await?;
    let mut kv = KvClient::new(channel.clone());
    for levels in around(limits::TXN_LEVELS) {
        judge(kv.txn(nested(levels)).await, levels, limits::TXN_LEVELS, "nested too deeply");
    }
    let mut auth = AuthClient::new(channel.clone());
    let options = Some(pb_options());
    for bytes in around(limits::AUTH_NAME_BYTES) {
        let name = "n".repeat(bytes);
        let user = pb::AuthUserAddRequest { name: name.clone(), options, ..Default::default() };
        judge(auth.user_add(user).await, bytes, limits::AUTH_NAME_BYTES, "user name is longer");
        let role = pb::AuthRoleAddRequest { name };
        judge(auth.role_add(role).await, bytes, limits::AUTH_NAME_BYTES, "role name is longer");
    }
    let mut cluster = ClusterClient::new(channel);
    for bytes in around(limits::MEMBER_URLS_BYTES) {
        let add = pb::MemberAddRequest { peer_ur_ls: urls(bytes), is_learner: true };
        let added = cluster.member_add(add).await;
        if let Ok(added) = &added {
            // Check the list that joining members read. Then remove the learner, since only one is allowed.
            let listed = http(server.peer(), "GET", "/members", "").body;
            assert!(listed.len() > bytes);
            let id = added.get_ref().member.as_ref().map_or(0, |member| member.id);
            cluster.member_remove(pb::MemberRemoveRequest { id }).await?;
        }
        judge(added, bytes, limits::MEMBER_URLS_BYTES, "peer URLs");
    }
    for bytes in around(limits::V2_PATH_BYTES) {
        // Delete the previous path, whose file may be where the next path needs a directory.
        http(server.endpoint(), "DELETE", "/v2/keys/d?recursive=true", "");
        let answer = http(server.endpoint(), "PUT", &(path(bytes) + "?value=v"), "");
        let wanted = if bytes <= limits::V2_PATH_BYTES { 201 } else { 400 };
        assert_eq!(answer.status, wanted, "{bytes}: {}", answer.body);
    }
    let answer = http(server.endpoint(), "PUT", &(path(limits::V2_PATH_BYTES) + "?value=v"), "");
    assert_eq!(answer.status, 201);
    Ok(())
}

fn pb_options() -> oxetcd_api::authpb::UserAddOptions {
    oxetcd_api::authpb::UserAddOptions { no_password: true }
}

/// Checks that all accepted values are present.
async fn find_all(server: &Server) -> Outcome<Channel> {
    let channel = Channel::from_shared(server.url())?.connect().await?;
    let range = pb::RangeRequest { key: "levels/".into(), range_end: "levels0".into(), ..Default::default() };
    assert_eq!(KvClient::new(channel.clone()).range(range).await?.get_ref().count, 2);
    let mut auth = AuthClient::new(channel.clone());
    let longest = |names: &[String]| names.iter().map(String::len).max();
    let users = auth.user_list(pb::AuthUserListRequest {}).await?.into_inner().users;
    let roles = auth.role_list(pb::AuthRoleListRequest {}).await?.into_inner().roles;
    let wanted = (2, Some(limits::AUTH_NAME_BYTES));
    assert_eq!([(users.len(), longest(&users)), (roles.len(), longest(&roles))], [wanted, wanted]);
    Ok(channel)
}

/// All v2 keys at once, in the deepest answer that there can be.
fn find_v2(server: &Server) {
    let all = http(server.endpoint(), "GET", "/v2/keys/?recursive=true", "");
    assert_eq!((all.status, all.body.matches("\"dir\":true").count()), (200, limits::V2_PATH_BYTES / 2));
}

async fn save_snapshot(channel: Channel, path: &Path) -> Outcome {
    let mut client = MaintenanceClient::new(channel).max_decoding_message_size(usize::MAX);
    let mut parts = client.snapshot(pb::SnapshotRequest {}).await?.into_inner();
    let mut file = std::fs::File::create(path)?;
    while let Some(part) = parts.message().await? {
        file.write_all(&part.blob)?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn data_at_the_limits_survives_restart_and_restore() -> Outcome {
    let dir = tempfile::tempdir()?;
    let data = dir.path().join("data");
    let server = Server::start(&data, &FLAGS);
    ask_for_all(&server).await?;
    find_all(&server).await?;
    find_v2(&server);
    server.kill();
    let server = Server::start(&data, &FLAGS);
    find_all(&server).await?;
    find_v2(&server);
    assert!(server.terminate().success());
    let server = Server::start(&data, &FLAGS);
    let channel = find_all(&server).await?;
    find_v2(&server);
    let snapshot = dir.path().join("snapshot.db");
    save_snapshot(channel, &snapshot).await?;

    let urls = vec!["http://localhost:2380".to_owned()];
    let me = member_id(&urls, "etcd-cluster").get();
    let restored = dir.path().join("restored");
    let restore = Restore {
        snapshot,
        data_dir: restored.clone(),
        wal_dir: restored.join("member/wal"),
        members: vec![Member { id: me, name: "m".into(), peer_urls: urls, ..Member::default() }],
        me,
        skip_hash_check: false,
        bump_revision: 0,
        backend: None,
    };
    restore.execute(&mut |_| {})?;
    find_all(&Server::start(&restored, &FLAGS)).await?;
    Ok(())
}
