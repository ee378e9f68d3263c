//! Remembers that a cluster was migrated from etcd.
//!
//! etcd 3.6 and later crash on a log that holds a v2 write, so one stray request would end the way back. Members
//! of such a cluster therefore refuse the first v2 write, unless `--enable-v2` is given. A member is marked when
//! it takes over etcd's data, and when it joins an official or a marked member.

use crate::{
    FatalError,
    peer::{
        PeerClient, PeerRequest,
        routes::{V2_FROM_ETCD, V2_SUPPORTED},
    },
};
use futures::{StreamExt, stream::FuturesUnordered};
use http::StatusCode;
use oxetcd_config::Config;
use oxetcd_datadir::Marker;
use oxetcd_fs::{DataDir, make_dir};
use oxetcd_machine::{Member, MemberId};

/// What decides whether this member may propose the cluster's first v2 write.
#[derive(Clone, Copy)]
pub(crate) struct FirstV2Write {
    pub(crate) is_from_etcd: bool,
    pub(crate) is_requested: bool,
}

impl FirstV2Write {
    pub(crate) fn of(config: &Config) -> Self {
        let is_from_etcd = Marker::FromEtcd.exists(&config.member.dir().snap());
        FirstV2Write { is_from_etcd, is_requested: config.listen.is_v2_requested }
    }
}

/// Marks this member, or removes the mark of an earlier one.
pub(crate) fn note(config: &Config, is_from_etcd: bool) -> Result<(), FatalError> {
    let dir = &config.member.data_dir;
    let snap_dir = DataDir::at(dir).snap();
    let noted = match is_from_etcd {
        true => make_dir(dir)
            .and_then(|()| make_dir(&DataDir::at(dir).member()))
            .and_then(|()| Marker::FromEtcd.store(&snap_dir, "")),
        false if Marker::FromEtcd.exists(&snap_dir) => Marker::FromEtcd.clear(&snap_dir),
        false => Ok(()),
    };
    noted.map_err(|source| crate::DataError::CreateDir { dir: dir.clone(), source }.into())
}

/// Marks member `id` like the first of the other `members` that answers.
pub async fn inherit(
    config: &Config,
    client: &PeerClient,
    members: &[Member],
    id: MemberId,
) -> Result<(), FatalError> {
    let request = PeerRequest::get(V2_SUPPORTED).within(config.raft.request_timeout());
    let others = members.iter().filter(|member| member.id != id);
    let mut asked: FuturesUnordered<_> =
        others.map(|member| client.ask_any(&member.peer_urls, &request)).collect();
    while let Some(answer) = asked.next().await {
        match answer {
            Ok(reply) if reply.status == StatusCode::OK => return note(config, reply.body == V2_FROM_ETCD),
            Ok(reply) if reply.status == StatusCode::NOT_FOUND => return note(config, true),
            _ => {}
        }
    }
    Ok(())
}
