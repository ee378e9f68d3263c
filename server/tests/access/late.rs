//! A call that is opened before `auth enable` and completed after it has no more rights than any other.

use crate::{access::client::World, support::raw::Raw};
use bytes::Bytes;
use oxetcd_api::etcdserverpb as pb;
use prost::Message;
use tokio_stream::wrappers::ReceiverStream;

#[tokio::test]
async fn a_call_held_open_until_auth_is_on_is_refused() {
    let world = World::bare(&[]).await;
    let (sender, body) = tokio::sync::mpsc::channel::<Bytes>(1);
    let mut client = tonic::client::Grpc::new(world.channel.clone());
    let call = tokio::spawn(async move {
        client.ready().await.expect("a connection");
        let path = "/etcdserverpb.Cluster/MemberAdd".parse().expect("a path");
        client.client_streaming(tonic::Request::new(ReceiverStream::new(body)), path, Raw).await
    });
    let add = pb::MemberAddRequest { peer_ur_ls: vec!["http://127.0.0.1:1".to_owned()], is_learner: true };
    sender.send(add.encode_to_vec().into()).await.expect("sent");
    // There is room again once the call has begun and has taken the message.
    drop(sender.reserve().await);
    world.add_user(None, "root").await.expect("added");
    let grant = pb::AuthUserGrantRoleRequest { user: "root".into(), role: "root".into() };
    world.auth().user_grant_role(grant).await.expect("granted");
    world.auth().auth_enable(pb::AuthEnableRequest {}).await.expect("enabled");
    drop(sender);
    let refusal = call.await.expect("no panic").expect_err("a member was added");
    assert_eq!(refusal.message(), "etcdserver: user name is empty");
}
