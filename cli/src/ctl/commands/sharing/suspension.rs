//! `limit suspend` and `limit resume`: stop a user for a while, and leave its limits as they are.
//!
//! A suspension is a role and no key, because it is needed most when the quota is full and puts are refused.

use super::{
    super::{expect_args, failed},
    limit::{check_user, confirm, subject, warn_of_gaps},
};
use crate::{
    args::{Command, Failure, Invocation},
    ctl::Session,
};
use oxetcd_api::etcdserverpb::{
    AuthRoleAddRequest, AuthStatusRequest, AuthUserGrantRoleRequest, AuthUserRevokeRoleRequest, Compare,
    DeleteRangeRequest, TxnRequest,
};
use oxetcd_client::{Client, Code, ErrorKind};
use oxetcd_sharing::{Kind, SUSPENDED_ROLE};

pub(super) static SUSPEND: Command = Command {
    usage: "<user>",
    example: "  etcdctl limit suspend batch",
    long: "Refuses all requests of a user and ends its streams, so its leases expire. Its limits stay as they are. \
           This needs authentication, and works when the quota is full too.",
    run: Some(|invocation| Box::pin(suspend(invocation))),
    ..Command::new("suspend", "Refuses all requests of a user")
};

pub(super) static RESUME: Command = Command {
    usage: "<user>",
    example: "  etcdctl limit resume batch",
    long: "Ends the suspension of a user, whether by `limit suspend` or by a rate of 0. Its other limits stay.",
    run: Some(|invocation| Box::pin(resume(invocation))),
    ..Command::new("resume", "Ends the suspension of a user")
};

async fn suspend(invocation: &mut Invocation) -> Result<(), Failure> {
    expect_args(invocation, 1, "limit suspend takes one user")?;
    let user = subject("user", &invocation.matches.args[0])?;
    let session = Session::begin_extension(invocation)?;
    let client = session.connect_briefly().await?;
    if !client.auth_status(AuthStatusRequest {}).await.map_err(failed)?.enabled {
        return Err(failed(
            "limit suspend needs authentication. Without it, set --requests to 0 with `limit user`, which is \
             possible only while the quota has room",
        ));
    }
    check_user(&client, &user).await?;
    match client.role_add(AuthRoleAddRequest { name: SUSPENDED_ROLE.to_owned() }).await {
        Err(error) if error.kind() != Some(ErrorKind::RoleExists) => return Err(failed(error)),
        _ => {}
    }
    let grant = AuthUserGrantRoleRequest { user, role: SUSPENDED_ROLE.to_owned() };
    client.user_grant_role(grant).await.map_err(failed)?;
    confirm(&session, "OK");
    warn_of_gaps(&session, &client, false).await;
    Ok(())
}

async fn resume(invocation: &mut Invocation) -> Result<(), Failure> {
    expect_args(invocation, 1, "limit resume takes one user")?;
    let user = subject("user", &invocation.matches.args[0])?;
    let session = Session::begin_extension(invocation)?;
    let client = session.connect_briefly().await?;
    let mut was_suspended = false;
    for key in Kind::ALL.into_iter().filter(|kind| kind.is_rate()).map(|kind| kind.key(&user)) {
        let txn =
            TxnRequest::when([Compare::value_eq(key.clone(), "0")]).and_then(DeleteRangeRequest::key(key));
        was_suspended |= client.txn(txn).await.map_err(failed)?.succeeded;
    }
    was_suspended |= revoke_role(&client, &user).await?;
    if !was_suspended {
        // This finds a mistyped name.
        check_user(&client, &user).await?;
    }
    confirm(&session, if was_suspended { "OK" } else { "The user was not suspended." });
    warn_of_gaps(&session, &client, false).await;
    Ok(())
}

/// Takes the role of suspended users from `user`, and returns whether it had that role.
pub(super) async fn revoke_role(client: &Client, user: &str) -> Result<bool, Failure> {
    let revoke = AuthUserRevokeRoleRequest { name: user.to_owned(), role: SUSPENDED_ROLE.to_owned() };
    match client.user_revoke_role(revoke).await {
        Ok(_) => Ok(true),
        Err(error) if matches!(error.kind(), Some(ErrorKind::RoleNotGranted | ErrorKind::UserNotFound)) => {
            Ok(false)
        }
        // Root is never limited, so authentication is disabled, and the role has no effect.
        Err(error) if error.code() == Code::ResourceExhausted && error.kind().is_none() => Ok(false),
        Err(error) => Err(failed(error)),
    }
}
