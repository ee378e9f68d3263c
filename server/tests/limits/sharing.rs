//! A cluster that teams share: the limits of users and prefixes, and the view of who does what.
//!
//! covers: etcdctl limit prefix --bytes --keys
//! covers: etcdctl limit user --requests --write-bytes --leases --watchers
//! covers: etcdctl limit list
//! covers: etcdctl limit remove
//! covers: etcdctl limit suspend
//! covers: etcdctl limit resume
//! covers: etcdctl client list
//! covers: etcdctl top --by

use crate::{
    access::{
        client::by,
        pki::{Pki, data_dir, strs},
    },
    api::proxies::proxy_at,
    harness::{
        ask,
        cluster::{Cluster, require_ours},
        failpoints::Failpoints,
        verdict::ask_until,
    },
};
use futures::{future::join_all, stream};
use oxetcd_api::{
    etcdserverpb::{self as pb, watch_request::RequestUnion},
    v3lockpb::LockRequest,
};
use oxetcd_grpc::{
    etcdserverpb::{
        auth_client::AuthClient, kv_client::KvClient, lease_client::LeaseClient, watch_client::WatchClient,
    },
    v3lockpb::lock_client::LockClient,
};
use oxetcd_testkit::{Process, Server, http::http, poll::wait_until};
use serde_json::Value;
use std::{process::Command, time::Duration};
use tonic::{Code, Status, Streaming, transport::Channel};

const ROOT: &str = "--user=root:secret";
const WAL_BYTES: &str = "etcd_disk_wal_write_bytes_total";

/// Runs etcdctl. Returns its output if it succeeds, and else its errors.
async fn try_ctl(url: &str, line: &str) -> Result<String, String> {
    let mut command = Command::new(oxetcd_testkit::beside("oxetcd-cli", "etcdctl"));
    command.args(["--endpoints", url, "--command-timeout=30s"]).args(line.split_whitespace());
    let output = tokio::task::spawn_blocking(move || command.output().unwrap()).await.unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
}

async fn ctl(url: &str, line: &str) -> String {
    try_ctl(url, line).await.unwrap_or_else(|error| panic!("{line}: {error}"))
}

async fn rows(url: &str, line: &str) -> Vec<Value> {
    serde_json::from_str(&ctl(url, &format!("{ROOT} {line} -w json")).await).unwrap()
}

/// Waits until the limit `kind` is listed with the number `value` in `field`.
async fn await_limit(url: &str, kind: &str, field: &str, value: u64) {
    let is_listed =
        async || rows(url, "limit list").await.iter().any(|row| row["kind"] == kind && row[field] == value);
    wait_until(&format!("{field} of {kind} is {value}"), is_listed).await;
}

/// Enables auth. The users `batch` and `web` may write all keys that begin with a slash.
async fn add_users(url: &str) {
    for line in [
        "user add root:secret",
        "user grant-role root root",
        "role add all",
        "role grant-permission all --prefix readwrite /",
        "user add batch:secret",
        "user grant-role batch all",
        "user add web:secret",
        "user grant-role web all",
        "auth enable",
    ] {
        ctl(url, line).await;
    }
}

async fn start(size: usize, flags: &[&str]) -> Option<(Cluster, String)> {
    require_ours().then_some(())?;
    let mut cluster = Cluster::start_steady(size, &[&["--bcrypt-cost=4"], flags].concat()).await;
    let url = cluster.member(0).url();
    add_users(&url).await;
    Some((cluster, url))
}

struct User {
    channel: Channel,
    token: String,
}

impl User {
    async fn log_in(url: &str, name: &str) -> User {
        let channel = ask_until(|| ask::connect(url)).await;
        let login = pb::AuthenticateRequest { name: name.into(), password: "secret".into() };
        let token =
            ask_until(|| async { AuthClient::new(channel.clone()).authenticate(login.clone()).await }).await;
        User { channel, token: token.into_inner().token }
    }

    fn request<T>(&self, message: T) -> tonic::Request<T> {
        by(Some(&self.token), message)
    }

    fn kv(&self) -> KvClient<Channel> {
        KvClient::new(self.channel.clone())
    }

    async fn put(&self, key: &str, value_bytes: usize) -> Result<i64, Status> {
        let put = self.request(pb::PutRequest::new(key.to_owned(), vec![b'v'; value_bytes]));
        Ok(self.kv().put(put).await?.into_inner().header.unwrap().revision)
    }

    async fn grant(&self) -> Result<i64, Status> {
        let grant = self.request(pb::LeaseGrantRequest::new(600));
        Ok(LeaseClient::new(self.channel.clone()).lease_grant(grant).await?.into_inner().id)
    }

    /// Opens a stream with one watcher. Returns it, and the reason if the watcher was refused.
    async fn watch(&self) -> (Streaming<pb::WatchResponse>, String) {
        // The requests end, or dropping the responses would not end the stream.
        let create = RequestUnion::CreateRequest(pb::WatchCreateRequest::prefix("/quiet/"));
        let requests = stream::iter([pb::WatchRequest { request_union: Some(create) }]);
        let mut responses =
            WatchClient::new(self.channel.clone()).watch(self.request(requests)).await.unwrap().into_inner();
        let reason = responses.message().await.unwrap().unwrap().cancel_reason;
        (responses, reason)
    }
}

#[track_caller]
fn assert_limited<T: std::fmt::Debug>(result: Result<T, Status>, limit: &str) {
    let status = result.unwrap_err();
    assert!(status.code() == Code::ResourceExhausted && status.message().contains(limit), "{status:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_denied_write_stays_out_of_the_log_and_raises_no_alarm() {
    let Some((mut cluster, url)) = start(1, &["--quota-backend-bytes=1000000"]).await else { return };
    let batch = User::log_in(&url, "batch").await;
    let before = cluster.member(0).metric(WAL_BYTES, "");
    let denied = pb::PutRequest::new("other", vec![0; 100_000]);
    let role = pb::AuthRoleGrantPermissionRequest { name: "r".repeat(100_000), perm: None };
    let statuses = [
        batch.put("other", 1_200_000).await.unwrap_err(),
        batch.put("/oxetcd/limits/keys/a", 100_000).await.unwrap_err(),
        batch.kv().txn(batch.request(pb::TxnRequest::default().or_else(denied))).await.unwrap_err(),
        batch
            .kv()
            .delete_range(batch.request(pb::DeleteRangeRequest::key(vec![b'k'; 100_000])))
            .await
            .unwrap_err(),
        AuthClient::new(batch.channel.clone()).role_grant_permission(batch.request(role)).await.unwrap_err(),
    ];
    assert_eq!(statuses.map(|status| status.code()), [Code::PermissionDenied; 5]);
    let nested = pb::request_op::Request::RequestTxn(Default::default());
    let keyless =
        pb::TxnRequest { success: vec![pb::RequestOp { request: Some(nested) }], ..Default::default() };
    assert_eq!(batch.kv().txn(keyless).await.unwrap_err().code(), Code::PermissionDenied);
    batch.put("/batch/1", 1).await.unwrap();
    assert!(cluster.member(0).metric(WAL_BYTES, "") < before + 50_000.0);

    let delete_all =
        async || batch.kv().delete_range(batch.request(pb::DeleteRangeRequest::prefix("/"))).await;
    delete_all().await.unwrap();
    ctl(&url, &format!("{ROOT} limit user batch --leases 1")).await;
    assert_eq!(delete_all().await.unwrap_err().code(), Code::PermissionDenied);

    let id = batch.grant().await.unwrap();
    ctl(&url, &format!("{ROOT} put --lease={id:x} /oxetcd/limits/keys//batch/ 0")).await;
    let revoke = batch.request(pb::LeaseRevokeRequest { id });
    let denial = LeaseClient::new(batch.channel.clone()).lease_revoke(revoke).await.unwrap_err();
    assert_eq!(denial.code(), Code::PermissionDenied);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_limit_needs_a_user_that_it_can_affect_and_spares_oversized_writes() {
    let Some((_cluster, url)) = start(1, &[]).await else { return };
    for (user, cause) in [("btach", "user name not found"), ("root", "never limited")] {
        let error = try_ctl(&url, &format!("{ROOT} limit user {user} --leases 1")).await.unwrap_err();
        assert!(error.contains(cause), "{error}");
    }
    ctl(&url, &format!("{ROOT} limit user batch --write-bytes 1kB")).await;
    await_limit(&url, "write-bytes", "max", 1000).await;
    let batch = User::log_in(&url, "batch").await;
    assert_eq!(batch.put("/batch/k", 1_600_000).await.unwrap_err().code(), Code::InvalidArgument);
    batch.put("/batch/k", 1).await.unwrap();
}

/// Fills a prefix with the history of one key, and frees it again.
async fn check_prefix_limit(url: &str) {
    let [root, batch] = [User::log_in(url, "root").await, User::log_in(url, "batch").await];
    batch.put("/batch/state", 30_000).await.unwrap();
    ctl(url, &format!("{ROOT} limit prefix /batch/ --bytes 100kB --keys 2")).await;
    await_limit(url, "keys", "used", 1).await;
    batch.put("/batch/state", 30_000).await.unwrap();
    batch.put("/batch/second", 30_000).await.unwrap();
    let rewrite = pb::PutRequest { ignore_value: true, ..pb::PutRequest::new("/batch/state", "") };
    let lock = LockRequest { name: "/batch/lock".into(), lease: 0 };
    tokio::join!(
        async { assert_limited(batch.put("/batch/state", 30_000).await, "bytes=100000") },
        async { assert_limited(batch.kv().put(batch.request(rewrite)).await, "bytes=100000") },
        async { assert_limited(batch.put("/batch/third", 1).await, "keys=2") },
        async {
            assert_limited(LockClient::new(batch.channel.clone()).lock(batch.request(lock)).await, "keys=2")
        },
    );
    batch.put("/elsewhere", 200_000).await.unwrap();
    root.put("/batch/second", 200_000).await.unwrap();
    let deleted = batch.kv().delete_range(batch.request(pb::DeleteRangeRequest::key("/batch/second"))).await;
    let revision = deleted.unwrap().into_inner().header.unwrap().revision;
    ctl(url, &format!("{ROOT} compaction {revision}")).await;
    ask_until(|| batch.put("/batch/third", 60_000)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_prefix_limit_holds_over_a_compaction_a_new_leader_a_restart_and_a_restore() {
    let Some((mut cluster, url)) = start(3, &[]).await else { return };
    check_prefix_limit(&url).await;
    let assert_full = async |cluster: &mut Cluster| {
        let refusals = cluster.running_urls().into_iter().map(async |url| {
            assert_limited(
                User::log_in(&url, "batch").await.put("/batch/state", 30_000).await,
                "bytes=100000",
            );
        });
        join_all(refusals).await;
    };
    let urls = cluster.running_urls().join(",");
    let statuses = rows(&urls, "endpoint status").await;
    let mut ids = statuses.iter().map(|row| &row["Status"]["header"]["member_id"]);
    let follower = ids.find(|id| **id != statuses[0]["Status"]["leader"]).and_then(Value::as_u64).unwrap();
    ctl(&urls, &format!("{ROOT} move-leader {follower:x}")).await;
    assert_full(&mut cluster).await;

    let file = tempfile::tempdir().unwrap();
    let file = file.path().join("backup.db");
    ctl(&url, &format!("{ROOT} snapshot save {}", file.display())).await;
    cluster.crash_and_restart_all().await;
    assert_full(&mut cluster).await;
    cluster.restore(&file, &[0, 1, 2], &[]);
    cluster.start_together(&[0, 1, 2]).await;
    assert_full(&mut cluster).await;
}

#[cfg(feature = "postgres")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_prefix_limit_holds_on_postgres() {
    let Some(database) = crate::postgres::members::any_database() else { return };
    let (mut cluster, _route) = Cluster::start_on(&database.url(), 1, &["--bcrypt-cost=4"]).await;
    let url = cluster.member(0).url();
    add_users(&url).await;
    check_prefix_limit(&url).await;
    cluster.crash_and_restart_all().await;
    assert_limited(User::log_in(&url, "batch").await.put("/batch/state", 30_000).await, "bytes=100000");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_user_is_slowed_then_refused_and_top_names_it() {
    let Some((mut cluster, url)) = start(1, &[]).await else { return };
    let [batch, web] = [User::log_in(&url, "batch").await, User::log_in(&url, "web").await];
    ctl(&url, &format!("{ROOT} limit user batch --requests 10 --write-bytes 10kB")).await;
    await_limit(&url, "requests", "max", 10).await;
    let (results, others) = tokio::join!(
        join_all((0..100).map(|_| batch.put("/batch/k", 1))),
        join_all((0..100).map(|_| web.put("/web/k", 1)))
    );
    assert!(others.iter().all(Result::is_ok));
    let (served, refused): (Vec<_>, Vec<_>) = results.into_iter().partition(Result::is_ok);
    assert!(served.len() > 20 && refused.len() > 20, "{} were served", served.len());
    for result in refused {
        assert_limited(result, "user \"batch\" has requests=10 per second");
    }
    assert!(cluster.member(0).metric("oxetcd_limit_delayed_total", "kind=\"requests\"") > 0.0);

    ask_until(|| batch.put("/batch/k", 1_000_000)).await;
    assert_limited(batch.put("/batch/k", 1).await, "write-bytes=10000");
    batch.kv().delete_range(batch.request(pb::DeleteRangeRequest::key("/batch/k"))).await.unwrap();
    let flood = async {
        loop {
            let _ = tokio::join!(batch.put("/batch/k", 1), web.put("/web/k", 1), web.put("/web/k", 1));
        }
    };
    let ranking = tokio::select! {
        ranking = rows(&url, "top --by user --interval 2s") => ranking,
        () = flood => unreachable!(),
    };
    assert_eq!([&ranking[0]["user"], &ranking[1]["user"]], ["batch", "web"], "{ranking:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leases_and_watchers_count_until_they_end_and_a_suspension_ends_streams() {
    let Some((_cluster, url)) = start(1, &[]).await else { return };
    let [batch, web] = [User::log_in(&url, "batch").await, User::log_in(&url, "web").await];
    let lease = batch.grant().await.unwrap();
    let (first_stream, _) = batch.watch().await;
    ctl(&url, &format!("{ROOT} limit user batch --leases 1 --watchers 1")).await;
    await_limit(&url, "watchers", "used", 1).await;
    assert_limited(batch.grant().await, "leases=1");
    let (_, reason) = batch.watch().await;
    assert!(reason.contains("ResourceExhausted") && reason.contains("watchers=1"), "{reason}");
    web.grant().await.unwrap();
    let connections = rows(&url, "client list").await;
    let own = connections.iter().find(|row| row["user"] == "batch").unwrap();
    assert_eq!([&own["watchers"], &own["refusals"]], [1, 2], "{own}");
    let denial = try_ctl(&url, "--user=web:secret client list").await.unwrap_err();
    assert!(denial.contains("permission denied"), "{denial}");

    ctl(&url, &format!("{ROOT} lease revoke {lease:x}")).await;
    batch.grant().await.unwrap();
    drop(first_stream);
    await_limit(&url, "watchers", "used", 0).await;
    let (mut responses, reason) = batch.watch().await;
    assert_eq!(reason, "");

    ctl(&url, &format!("{ROOT} limit user batch --requests 0")).await;
    assert_limited(
        tokio::time::timeout(Duration::from_secs(30), responses.message()).await.unwrap(),
        "suspended",
    );
    assert_eq!(ctl(&url, &format!("{ROOT} limit remove user batch")).await, "Removed 3 limits\n");
    ask_until(|| batch.put("/batch/k", 1)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn without_auth_a_certificate_names_the_user_who_can_lift_its_own_suspension() {
    let pki = Pki::new();
    let server = Server::start(&data_dir(&pki), &strs(&pki.client_flags()));
    let url = format!("https://{}", server.endpoint());
    let caller = pki.caller("client");
    let [ca, cert, key] = [caller.trusted_ca_file, caller.cert_file, caller.key_file].map(Option::unwrap);
    let flags = format!("--cacert={} --cert={} --key={}", ca.display(), cert.display(), key.display());
    let run = async |line: &str| try_ctl(&url, &format!("{flags} {line}")).await;
    run("put /oxetcd/limits/keys/ many").await.unwrap();
    server.wait_for_log("ignoring a malformed limit");
    run("limit user alice --requests 0").await.unwrap();
    wait_until("the suspension", async || {
        run("put a 1").await.is_err_and(|error| error.contains("suspended"))
    })
    .await;
    run("limit remove user alice").await.unwrap();
    wait_until("the end of the suspension", async || run("put a 1").await.is_ok()).await;

    // With authentication, root can log in over the certificate of a suspended user.
    for line in ["user add root:secret", "user grant-role root root", "user add alice:secret", "auth enable"]
    {
        run(line).await.unwrap();
    }
    run(&format!("{ROOT} limit user alice --requests 0")).await.unwrap();
    wait_until("the suspension", async || run("get a").await.is_err_and(|error| error.contains("suspended")))
        .await;
    run(&format!("{ROOT} limit remove user alice")).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn doctor_and_the_log_name_who_has_filled_the_quota_and_the_remedy_works() {
    let Some((mut cluster, url)) = start(1, &["--quota-backend-bytes=4000000"]).await else { return };
    let batch = User::log_in(&url, "batch").await;
    batch.put("/web/1", 1000).await.unwrap();
    ctl(&url, &format!("{ROOT} limit user batch --requests 200")).await;
    wait_until("the quota is full", async || batch.put("/batch/state", 200_000).await.is_err()).await;
    cluster.member(0).logs("the quota is used up", 1).await;
    let log = cluster.member(0).log();
    assert!(
        log.lines().any(|line| line.contains(r#""prefix":"/batch/""#) && line.contains(r#""user":"batch""#)),
        "{log}"
    );
    let refusal = try_ctl(&url, &format!("{ROOT} limit user batch --requests 0")).await.unwrap_err();
    assert!(refusal.contains("etcdctl limit suspend batch"), "{refusal}");

    // A tenant may neither compact nor clear the alarm, so it is not told to.
    let report = doctor(&url, "--user=web:secret").await.to_string();
    assert!(report.contains("alarm-nospace") && !report.contains("ETCDCTL_ENDPOINTS="), "{report}");

    let report = doctor(&url, ROOT).await;
    let finding =
        report["findings"].as_array().unwrap().iter().find(|it| it["check"] == "alarm-nospace").unwrap();
    let remedy = finding["remedy"].as_array().unwrap().iter().map(|line| line.as_str().unwrap());
    // The commands that need a decision are comments, and are run too.
    let commands: Vec<_> = remedy.filter(|line| line.contains("ETCDCTL_ENDPOINTS=")).collect();
    let steps = [
        "limit suspend",
        "del --prefix",
        "--physical",
        "disarm",
        "limit prefix",
        "limit user",
        "limit resume",
    ];
    assert_eq!(commands.len(), steps.len(), "{commands:#?}");
    let dir = tempfile::tempdir().unwrap();
    for (command, step) in commands.into_iter().zip(steps) {
        assert!(command.contains(step), "{command}");
        if step == "limit resume" {
            assert_limited(batch.put("/web/1", 1).await, "suspended");
        }
        let etcdctl = oxetcd_testkit::beside("oxetcd-cli", "etcdctl");
        let script =
            format!("etcdctl() {{ '{}' \"$@\"; }}; {}", etcdctl.display(), command.trim_start_matches("# "));
        let mut shell = Command::new("bash");
        shell.args(["-c", &script]).env("ETCDCTL_PASSWORD", "secret").current_dir(dir.path());
        let output = tokio::task::spawn_blocking(move || shell.output().unwrap()).await.unwrap();
        assert!(output.status.success(), "{command}: {output:?}");
    }
    batch.put("/web/1", 1).await.unwrap();
    // The remedy has added the missing limit, and has not raised the existing one.
    await_limit(&url, "write-bytes", "max", 1 << 20).await;
    await_limit(&url, "requests", "max", 200).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier"]
async fn behind_a_proxy_a_plan_over_a_limit_writes_nothing() {
    let Some((_cluster, url)) = start(1, &[]).await else { return };
    for limit in ["prefix /team/a/ --keys 200", "prefix /other/ --keys 7", "user web --leases 9"] {
        ctl(&url, &format!("{ROOT} limit {limit}")).await;
    }
    let proxy = proxy_at(&url, &["--namespace=/team"]);
    let dir = tempfile::tempdir().unwrap();
    let import = async |count: usize| {
        let path = dir.path().join("keys.jsonl");
        let lines = (0..count).map(|number| format!("{{\"key\":\"/a/{number}\",\"value\":\"v\"}}\n"));
        std::fs::write(&path, lines.collect::<String>()).unwrap();
        try_ctl(&proxy.address, &format!("--user=batch:secret import {}", path.display())).await
    };
    let stored = async || ctl(&url, &format!("{ROOT} get --prefix --keys-only /team/")).await;

    let refusal = import(201).await.unwrap_err();
    assert!(refusal.contains("the plan needs 201"), "{refusal}");
    assert_eq!(stored().await, "");
    import(200).await.unwrap();
    assert_eq!(stored().await.split_whitespace().count(), 200);

    // Even root sees only the limits of the namespace.
    let listed = ctl(&proxy.address, &format!("{ROOT} limit list")).await;
    assert!(
        listed.contains("/team/a/") && !listed.contains("/other/") && !listed.contains("web"),
        "{listed}"
    );
    let anonymous = try_ctl(&proxy.address, "limit list").await.unwrap_err();
    assert!(anonymous.contains("user name is empty"), "{anonymous}");
}

/// The report of doctor, who logs in with `user_flag`.
async fn doctor(url: &str, user_flag: &str) -> Value {
    let mut doctor = Command::new(oxetcd_testkit::beside("oxetcd-cli", "etcdctl"));
    doctor.args([
        "--endpoints",
        url,
        user_flag,
        "doctor",
        "--sample-time=1s",
        "--command-timeout=30s",
        "-w=json",
    ]);
    let output = tokio::task::spawn_blocking(move || doctor.output().unwrap()).await.unwrap();
    serde_json::from_slice(&output.stdout).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_tenant_sees_only_its_own_limits_and_doctor_calls_the_rest_unknown() {
    const SHOP: &str = "--user=shop:secret";
    let Some((_cluster, url)) = start(1, &[]).await else { return };
    for line in [
        "user add shop:secret",
        "role add shop",
        "role grant-permission shop --prefix readwrite /apps/shop/",
        "role grant-permission shop --prefix read /apps/web/",
        "user grant-role shop shop",
        "limit user shop --leases 5",
        "limit user web --leases 5",
        "limit prefix /apps/ --keys 100",
        "limit prefix /apps/shop/cart/ --keys 1",
        "limit prefix /apps/shopping/ --keys 1",
        "limit prefix /apps/web/ --bytes 20GiB",
        "put /apps/shop/cart/1 full",
        "put /oxetcd/limits/keys//apps/secret/ many",
    ] {
        ctl(&url, &format!("{ROOT} {line}")).await;
    }
    let own: Vec<Value> =
        serde_json::from_str(&ctl(&url, &format!("{SHOP} limit list -w json")).await).unwrap();
    let own: Vec<_> =
        own.iter().map(|row| format!("{} {}", row["subject"].as_str().unwrap(), row["used"])).collect();
    assert_eq!(own, ["/apps/ 1", "/apps/shop/cart/ 1", "shop 0"]);
    assert_eq!(rows(&url, "limit list").await.len(), 6);

    let report = doctor(&url, SHOP).await.to_string();
    assert!(
        report.contains(r#""check":"prefix-limit""#) && report.contains(r#""check":"limits""#),
        "{report}"
    );
    assert!(!report.contains("/apps/secret/") && !report.contains("limits-exceed-quota"), "{report}");
    let report = doctor(&url, ROOT).await.to_string();
    assert!(report.contains("limits-exceed-quota") && !report.contains(r#""check":"limits""#), "{report}");
    assert!(try_ctl(&url, "limit susbend shop").await.unwrap_err().contains("unknown command"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn small_records_within_a_limit_never_fill_the_quota() {
    let Some((_cluster, url)) = start(1, &["--quota-backend-bytes=1000000"]).await else { return };
    let batch = User::log_in(&url, "batch").await;
    // The first tenant rewrites counters. The second creates long keys, whose tombstones are as large as they are.
    for (key_bytes, new_keys) in [(1, 0), (400, 100)] {
        ctl(&url, &format!("{ROOT} limit prefix /b/ --bytes 490kB")).await;
        for round in 0.. {
            let keys = (0..100).map(|number| format!("/b/{:key_bytes$}", round * new_keys + number));
            let txn =
                keys.fold(pb::TxnRequest::default(), |txn, key| txn.and_then(pb::PutRequest::new(key, "1")));
            let result = batch.kv().txn(batch.request(txn)).await;
            if result.is_err() {
                assert_limited(result, "bytes=490000");
                break;
            }
        }
        batch.kv().delete_range(batch.request(pb::DeleteRangeRequest::prefix("/b/"))).await.unwrap();
        let limit = &rows(&url, "limit list").await[0];
        assert!(limit["used"].as_u64() <= Some(490_000), "{limit}");
        let revision = batch.put("/other", 1).await.unwrap();
        ctl(&url, &format!("{ROOT} compaction --physical {revision}")).await;
    }
    assert_eq!(ctl(&url, &format!("{ROOT} alarm list")).await, "");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_burst_of_calls_costs_no_lease_and_no_other_limit_lifts_a_suspension() {
    let Some((_cluster, url)) = start(1, &[]).await else { return };
    let batch = User::log_in(&url, "batch").await;
    let id = batch.grant().await.unwrap();
    ctl(&url, &format!("{ROOT} limit user batch --requests 1")).await;
    let renew = async || {
        let renewal = batch.request(stream::iter([pb::LeaseKeepAliveRequest { id }]));
        LeaseClient::new(batch.channel.clone()).lease_keep_alive(renewal).await?.into_inner().message().await
    };
    for renewed in join_all((0..20).map(|_| renew())).await {
        assert!(renewed.unwrap().unwrap().ttl > 0);
    }

    // All of these limits sort before the one on requests.
    let root = User::log_in(&url, "root").await;
    ctl(&url, &format!("{ROOT} limit user batch --requests 0")).await;
    for hundred in 0..101 {
        let keys = (0..100).map(|number| format!("/oxetcd/limits/keys//{hundred}/{number}/"));
        let txn =
            keys.fold(pb::TxnRequest::default(), |txn, key| txn.and_then(pb::PutRequest::new(key, "1")));
        root.kv().txn(root.request(txn)).await.unwrap();
    }
    ctl(&url, &format!("{ROOT} limit prefix /another/ --keys 1")).await;
    assert_limited(renew().await, "suspended");
    let report = doctor(&url, ROOT).await.to_string();
    assert!(report.contains("limit resume -- batch"), "{report}");
    assert_eq!(ctl(&url, &format!("{ROOT} limit resume batch")).await, "OK\n");
    renew().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_lagging_member_accepts_a_fresh_grant_and_limits_a_fresh_login() {
    const APPLY: &str = "beforeApplyOneEntryNormal";
    if !require_ours() {
        return;
    }
    let mut cluster = Cluster::planned(3).await;
    let controls = [(); 3].map(|()| Failpoints::new());
    for (index, control) in controls.iter().enumerate() {
        cluster.member(index).flags.push("--bcrypt-cost=4".to_owned());
        cluster.member(index).env.push(("GOFAIL_HTTP", control.address.clone()));
    }
    cluster.launch_all().await;
    let leader = cluster.leader().await;
    let lagging = cluster.others(&[leader])[0];
    let url = cluster.member(leader).url();
    add_users(&url).await;
    let batch = User::log_in(&cluster.member(lagging).url(), "batch").await;
    controls[lagging].pause(APPLY);
    ctl(&url, &format!("{ROOT} role grant-permission all write fresh")).await;
    let mut put = std::pin::pin!(batch.put("fresh", 1));
    let early = tokio::time::timeout(Duration::from_millis(300), &mut put).await;
    assert!(early.is_err(), "it must wait for the grant: {early:?}");
    controls[lagging].resume(APPLY);
    put.await.unwrap();

    ctl(&url, &format!("{ROOT} limit user web --watchers 0")).await;
    controls[lagging].pause(APPLY);
    let web = User { channel: batch.channel.clone(), ..User::log_in(&url, "web").await };
    let mut watch = std::pin::pin!(web.watch());
    // The member waits for the login for one second.
    assert!(tokio::time::timeout(Duration::from_millis(1500), &mut watch).await.is_err());
    controls[lagging].resume(APPLY);
    let (_, reason) = watch.await;
    assert!(reason.contains("watchers=0"), "{reason}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_gateway_is_limited_and_a_mirror_copies_no_limit() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let [source, copy] = dirs.each_ref().map(|dir| Server::start(dir.path(), &[]));
    let url = source.url();
    ctl(&url, "put a 1").await;
    ctl(&url, "limit prefix a --keys 1").await;
    await_limit(&url, "keys", "used", 1).await;
    let refusal = http(source.endpoint(), "POST", "/v3/kv/put", r#"{"key":"YWI="}"#);
    assert!(refusal.status == 429 && refusal.body.contains("keys=1"), "{}", refusal.body);

    let mut mirror = Command::new(oxetcd_testkit::beside("oxetcd-cli", "etcdctl"));
    mirror.args(["--endpoints", &url, "make-mirror", &copy.url()]);
    let _mirror = Process::spawn(mirror);
    let await_copy =
        async |key| wait_until(key, async || ask::get(&copy.url(), key).await.unwrap().count == 1).await;
    await_copy("a").await;
    ctl(&url, "limit prefix b --keys 1").await;
    ctl(&url, "put b 1").await;
    await_copy("b").await;
    let top: Value = serde_json::from_str(&ctl(&copy.url(), "top --interval 100ms -w json").await).unwrap();
    assert_eq!(top["all"]["keys"], 2, "{top}");
}
