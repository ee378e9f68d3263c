//! `defrag`: returns unused database space to the file system.

use super::{
    deprecated,
    endpoint::{CLUSTER, Members},
};
use crate::{
    args::{Command, Failure, Flag, Invocation},
    ctl::{MAINTENANCE, Session, discovery::Targets},
    exit,
    go::duration::GoDuration,
    offline,
};
use oxetcd_api::etcdserverpb::DefragmentRequest;
use tokio::time::Instant;

static DATA_DIR: Flag =
    Flag::text("data-dir", "", "deprecated: data directory of a stopped member, as in `etcdutl defrag`");

pub(super) static DEFRAG: Command = Command {
    example: "  etcdctl defrag --cluster --command-timeout 10m",
    group: Some(MAINTENANCE),
    flags: &[&DATA_DIR],
    shared_flags: &[&CLUSTER],
    run: Some(|invocation| Box::pin(run(invocation))),
    ..Command::new("defrag", "Frees the unused disk space in the members' databases")
};

async fn run(invocation: &mut Invocation) -> Result<(), Failure> {
    let dir = invocation.matches.text(&DATA_DIR);
    if !dir.is_empty() {
        deprecated("defrag");
        return offline::defrag::run(&dir, offline::wait(invocation));
    }
    let session = Session::begin_for(invocation, Targets::EachOrCluster(&CLUSTER))?;
    let mut failed = false;
    let mut members = Members::list(&session, invocation.matches.bool(&CLUSTER)).await?;
    while let Some((endpoint, client)) = members.connect_to_next().await? {
        let start = Instant::now();
        let clock = crate::progress::clock("defragmenting");
        let result = client.defragment(DefragmentRequest {}).await;
        clock.finish_and_clear();
        let took = GoDuration::from(start.elapsed());
        match result {
            Ok(_) => {
                session.out.line(format_args!("Finished defragmenting etcd member[{endpoint}]. took {took}"));
            }
            Err(error) => {
                errln!(
                    "Failed to defragment etcd member[{endpoint}]. took {took}. ({})",
                    crate::remedy::readable(&error)
                );
                failed = true;
            }
        }
        session.out.flush();
    }
    members.finish()?;
    if failed { Err(Failure::silent(exit::ERROR)) } else { Ok(()) }
}
