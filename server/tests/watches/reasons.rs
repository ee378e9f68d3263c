//! How etcd's Go client learns that a watch has lost its permission: by a stream that ends, and a refusal on
//! the next.

use crate::{api::proxies::proxy, support::Server};
use etcd_client::{Client, ConnectOptions, Permission};
use futures::{StreamExt, stream};
use oxetcd_api::etcdserverpb::{
    AuthenticateRequest, WatchCreateRequest, WatchRequest, WatchResponse, watch_request::RequestUnion,
};
use oxetcd_grpc::etcdserverpb::{auth_client::AuthClient, watch_client::WatchClient};
use tonic::{Code, Request, Streaming, transport::Endpoint};

type Outcome<T> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

async fn watch_as_go(url: &str) -> Outcome<Streaming<WatchResponse>> {
    let channel = Endpoint::from_shared(url.to_owned())?.user_agent("grpc-go/1.70.0")?.connect().await?;
    let login = AuthenticateRequest { name: "alice".into(), password: "pw".into() };
    let token = AuthClient::new(channel.clone()).authenticate(login).await?.into_inner().token;
    let create = WatchCreateRequest { start_revision: 1, ..WatchCreateRequest::key("k") };
    let create = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let mut request = Request::new(stream::iter([create]).chain(stream::pending()));
    request.metadata_mut().insert("token", token.parse()?);
    Ok(WatchClient::new(channel).watch(request).await?.into_inner())
}

#[tokio::test(flavor = "multi_thread")]
async fn revoked_permission_makes_go_client_recreate_watch() -> Outcome<()> {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &["--bcrypt-cost=4"]);
    let proxy = proxy(&server, &[]);
    let mut setup = Client::connect([server.url()], None).await?;
    for name in ["root", "alice"] {
        setup.user_add(name, "pw", None).await?;
        setup.role_add(name).await?;
    }
    setup.put("k", "v", None).await?;
    setup.user_grant_role("root", "root").await?;
    setup.role_grant_permission("alice", Permission::read("k")).await?;
    setup.auth_enable().await?;
    let mut root =
        Client::connect([server.url()], Some(ConnectOptions::new().with_user("root", "pw"))).await?;
    for url in [server.url(), format!("http://{}", proxy.address)] {
        root.user_grant_role("alice", "alice").await?;
        let mut running = watch_as_go(&url).await?;
        while running.message().await?.ok_or("a response")?.events.is_empty() {}
        root.user_revoke_role("alice", "alice").await?;
        let end = running.message().await.expect_err("the client would drop a cancellation");
        assert!(end.code() == Code::Unavailable && end.message().contains("permission denied"), "{end:?}");
        let refusal = watch_as_go(&url).await?.message().await?.ok_or("a response")?;
        assert!(refusal.header.is_some(), "the client of 3.5 would panic");
        assert!(refusal.created && refusal.cancel_reason.contains("permission denied"), "{refusal:?}");
    }
    Ok(())
}
