//! `cluster-health`: checks the health of every member.
//!
//! etcdctl has this command only for the v2 API, but runbooks use it without setting the version. This
//! variant lists the members over gRPC and requests `/health` from each.

use super::failed;
use crate::{
    args::{Command, Failure, Flag, Invocation},
    ctl::{MAINTENANCE, Session},
    health::{MemberHealth, check_cluster},
};
use oxetcd_api::etcdserverpb::MemberListRequest;

static FOREVER: Flag = Flag::switch("forever", "repeat every 10 seconds until interrupted").short('f');

pub(super) static CLUSTER_HEALTH: Command = Command {
    group: Some(MAINTENANCE),
    flags: &[&FOREVER],
    run: Some(|invocation| Box::pin(run(invocation))),
    ..Command::new("cluster-health", "Checks whether all members are healthy")
};

async fn run(invocation: &mut Invocation) -> Result<(), Failure> {
    let session = Session::begin_extension(invocation)?;
    let client = session.connect_briefly().await?;
    // Serializable, so that a cluster without a leader can be checked too.
    let list = client.member_list(MemberListRequest { linearizable: false }).await.map_err(|error| {
        session.out.line("cluster may be unhealthy: failed to list members");
        failed(error)
    })?;
    let members = list.members.into_iter();
    let members = members
        .map(|member| MemberHealth { id: format!("{:x}", member.id), client_urls: member.client_ur_ls })
        .collect::<Vec<_>>();
    let check = async |url: &str| {
        let page = tokio::time::timeout_at(session.deadline(), session.fetch(url, "/health"));
        page.await.unwrap_or_else(|_| Err(oxetcd_client::Error::DeadlineExceeded.into()))
    };
    check_cluster(&members, invocation.matches.bool(&FOREVER), &session.out, check).await
}
