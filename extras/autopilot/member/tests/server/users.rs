//! Turns authentication on.

use crate::harness::{
    ask::{ANSWER_LIMIT, connect, within},
    verdict::ask_until,
};
use oxetcd_api::etcdserverpb::{AuthEnableRequest, AuthUserAddRequest, AuthUserGrantRoleRequest};
use oxetcd_grpc::etcdserverpb::auth_client::AuthClient;

/// Adds the user `root` with the password `secret`, and enables authentication.
pub(super) async fn enable_auth(url: &str) {
    ask_until(|| async {
        let mut auth = AuthClient::new(connect(url).await?);
        let add = AuthUserAddRequest { name: "root".into(), password: "secret".into(), ..Default::default() };
        // An earlier attempt may have added it; otherwise the grant fails too.
        let _ = within(ANSWER_LIMIT, auth.user_add(add)).await;
        let grant = AuthUserGrantRoleRequest { user: "root".into(), role: "root".into() };
        within(ANSWER_LIMIT, auth.user_grant_role(grant)).await
    })
    .await;
    ask_until(|| async {
        within(ANSWER_LIMIT, AuthClient::new(connect(url).await?).auth_enable(AuthEnableRequest {})).await
    })
    .await;
}
