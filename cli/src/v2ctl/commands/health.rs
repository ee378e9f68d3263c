//! `cluster-health`: checks the health of every member.
//!
//! The output is shared with the v3 command of the same name; they differ in how they list the members.

use crate::{
    args::{Command, Failure, Flag, Invocation},
    exit,
    health::{MemberHealth, check_cluster},
    v2ctl::{cluster::Cluster, failed, members::Members},
};

static FOREVER: Flag = Flag::switch("forever", "repeat every 10 seconds until interrupted").short('f');

pub(super) static CLUSTER_HEALTH: Command = Command {
    flags: &[&FOREVER],
    run: Some(|invocation| Box::pin(run(invocation))),
    ..Command::new("cluster-health", "checks whether all members are healthy")
};

async fn run(invocation: &mut Invocation) -> Result<(), Failure> {
    let settings = Cluster::new(&invocation.matches, &invocation.out)?;
    if invocation.matches.bool(&crate::v2ctl::global::DEBUG) {
        errln!("Cluster-Endpoints: {}", settings.endpoint_list());
    }
    let members = Members(&settings).list(settings.deadline()).await.map_err(|error| {
        invocation.out.line("cluster may be unhealthy: failed to list members");
        failed(exit::BAD_FEATURE, error.detailed())
    })?;
    let members: Vec<_> = members
        .into_iter()
        .map(|member| MemberHealth { id: member.id, client_urls: member.client_urls })
        .collect();
    let check = async |url: &str| settings.page(url, "/health").await;
    check_cluster(&members, invocation.matches.bool(&FOREVER), &invocation.out, check).await
}
