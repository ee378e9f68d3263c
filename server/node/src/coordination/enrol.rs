//! Where the log has no quorum, a member adds itself to the member list. A replica adds itself as a learner.

use super::membership::validate_urls;
use crate::{
    Error, FatalError, MembershipError, cluster_view::ClusterView, log_client::LogClient, tasks::Shutdown,
};
use oxetcd_config::Config;
use oxetcd_machine::{Member, MemberChange};
use std::time::Duration;

/// Delay between attempts.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Resolves when the member list has this member with its peer URLs, or it has been removed.
pub(crate) async fn enrol(
    log: &LogClient,
    cluster: &ClusterView,
    shutdown: &Shutdown,
    config: &Config,
) -> Result<(), FatalError> {
    let peer_urls = config.cluster.sorted_peer_urls();
    let stopped = shutdown.token();
    while !shutdown.is_removed() {
        let Some(tried) = stopped.run_until_cancelled(once(log, cluster, config, &peer_urls)).await else {
            return Err(shutdown.failure().map_or(FatalError::Stopped, FatalError::Failed));
        };
        match tried {
            Ok(()) => break,
            Err(
                source @ (Error::PeerUrlExists
                | Error::MemberBadUrls
                | Error::MemberUrlsTooLong(_)
                | Error::TooManyLearners),
            ) => {
                return Err(MembershipError::NotEnrolled { urls: peer_urls.join(","), source }.into());
            }
            // The log loop has already logged the cause.
            Err(Error::DatastoreUnavailable | Error::Stopped) => {}
            Err(error) => tracing::warn!(
                %error,
                "failed to join the cluster; this member and its leader must reach each other at their \
                 --initial-advertise-peer-urls"
            ),
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
    Ok(())
}

async fn once(
    log: &LogClient,
    cluster: &ClusterView,
    config: &Config,
    peer_urls: &[String],
) -> Result<(), Error> {
    let peer_urls = validate_urls(peer_urls)?;
    log.read_barrier().await?;
    let id = log.member_id();
    let listed = cluster.member(id);
    let change = match listed {
        Some(member) if member.peer_urls == peer_urls => return Ok(()),
        Some(_) => MemberChange::Update { id, peer_urls },
        None => MemberChange::Add(Member {
            id,
            peer_urls,
            name: config.member.name.clone(),
            is_learner: config.cluster.is_replica,
            ..Member::default()
        }),
    };
    log.submit_change(change)?.await.map(drop)
}
