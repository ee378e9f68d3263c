//! Queries the running members before a new member has a log.
//!
//! An operator has added the joining member first, so the cluster knows its peer URLs and has assigned it
//! an id. It finds itself in the member lists by these URLs, takes the cluster id from the response, and
//! starts with an empty log. The leader then replicates the membership to it.
//!
//! An initial member of a new cluster queries its peers too. If they report that its id has served clients,
//! it has lost its data (see [`super::data_loss`]).

use super::{
    lists::{Described, PeerList, Verdict, ask_for_lists, has_served, judge, log_mismatch},
    origin,
    versions::{check_versions, refuse_older},
};
use crate::{
    FatalError, MembershipError,
    bootstrap::{Joining, dry_run::DryRun, earlier_data, markers},
    peer::PeerClient,
};
use oxetcd_config::{ClusterState, Config, DnsRetry, Url};
use oxetcd_consensus::{OsDisk, Wal};
use oxetcd_datadir::{Marker, checksum_file};
use oxetcd_fs::{DataDir, make_dir};
use oxetcd_gate::{
    Refusal,
    boot::{self, Memory},
};
use oxetcd_machine::MemberId;
use std::{collections::BTreeSet, time::Duration};

/// Timeout for fetching the member lists.
const LIST_TIMEOUT: Duration = Duration::from_secs(10);
/// A lagging peer may not know the joining member yet, so the query is retried this many times.
const LIST_TRIES: usize = 20;
const LIST_PAUSE: Duration = Duration::from_millis(100);

/// Queries the members of `--initial-cluster` if this member has no log yet. Returns `None` unless it joins
/// an existing cluster.
///
/// # Errors
/// When it cannot join, or has been a member already.
pub(crate) async fn prepare(config: &Config, client: &PeerClient) -> Result<Option<Joining>, FatalError> {
    if has_log(config) {
        check_restart(config, client).await?;
        return Ok(None);
    }
    match config.cluster.state {
        ClusterState::Existing => join(config, client).await.map(Some),
        ClusterState::New => {
            bootstrap(config, client).await.and_then(|()| origin::note(config, false)).map(|()| None)
        }
    }
}

/// Checks a member that has a log, before its data are opened.
pub(crate) async fn check_restart(config: &Config, client: &PeerClient) -> Result<(), FatalError> {
    // If etcd wrote the data directory last, these checks must come before the first write to it, so that
    // etcd can still start on it after a refusal.
    let dry_run = DryRun::of(config);
    let members = tokio::task::spawn_blocking(move || dry_run.refuse_early()).await??.unwrap_or_default();
    refuse_older(client, &members).await?;
    // The members of a restored snapshot have published no URLs, and etcd has not run on their log.
    // If oxetcd has run here before, it has left its mark already, or bootstrapped the cluster.
    let is_first_start = !checksum_file::path(&config.member.dir().snap()).exists();
    if is_first_start && members.iter().any(|member| !member.client_urls.is_empty()) {
        origin::note(config, true)?;
    }
    Ok(())
}

/// Whether the member has a WAL. A directory that cannot be listed may hold one; opening it reports the
/// error.
pub fn has_log(config: &Config) -> bool {
    let wal_dir = config.member.wal_path();
    Wal::exists(&OsDisk, &wal_dir).unwrap_or_else(|_| wal_dir.is_dir())
}

async fn join(config: &Config, client: &PeerClient) -> Result<Joining, FatalError> {
    let name = &config.member.name;
    let expected = config.cluster.members_for_join(name)?;
    let others = other_urls(&expected, name);
    let wanted: Vec<Described> = expected
        .into_iter()
        .map(|(name, urls)| (name, urls.iter().map(ToString::to_string).collect()))
        .collect();
    let (member_id, PeerList { cluster_id, members }) = matching_list(client, &others, name, &wanted).await?;
    check_versions(client, &members, member_id, config.raft.request_timeout()).await?;
    if members.iter().filter(|member| member.is_learner).count() > config.cluster.max_learners {
        return Err(MembershipError::TooManyLearners.into());
    }
    origin::inherit(config, client, &members, member_id).await?;
    Ok(Joining { member_id, cluster_id, members, is_initial_member: false })
}

/// The id of the member called `name`, and the list that it was found in.
async fn matching_list(
    client: &PeerClient,
    urls: &[String],
    name: &str,
    wanted: &[Described],
) -> Result<(MemberId, PeerList), FatalError> {
    let dns_retry = DnsRetry::start();
    let mut tries = 0;
    loop {
        let lists = ask_for_lists(client, urls, LIST_TIMEOUT).await;
        // If no list matches, the refusal is about the first one.
        let Some(first_list) = lists.first().cloned() else {
            return Err(MembershipError::NoMemberList.into());
        };
        let name = name.to_owned();
        let configured = wanted.to_owned();
        let verdict = tokio::task::spawn_blocking(move || judge(&name, &configured, &lists)).await?;
        if let Verdict::Refused(MembershipError::UnresolvedMember { host, .. }) = &verdict
            && let Some(delay) = dns_retry.next_delay(host)
        {
            tokio::time::sleep(delay).await;
            continue;
        }
        tries += 1;
        match verdict {
            Verdict::Refused(why @ MembershipError::UnresolvedMember { .. }) => return Err(why.into()),
            Verdict::Joins(id, list) => return Ok((id, list)),
            Verdict::Unclear(id, list) if tries == LIST_TRIES => return Ok((id, list)),
            Verdict::Refused(why) if tries == LIST_TRIES => {
                if matches!(why, MembershipError::MemberCount | MembershipError::UnmatchedMember { .. }) {
                    log_mismatch(wanted, &first_list);
                }
                return Err(why.into());
            }
            Verdict::Unclear(..) | Verdict::Refused(_) => tokio::time::sleep(LIST_PAUSE).await,
        }
    }
}

/// Validates `--initial-cluster` for a new cluster. The wait for DNS blocks no thread, so a signal can end
/// it.
async fn initial_members(config: &Config) -> Result<Vec<(String, Vec<Url>)>, FatalError> {
    let dns_retry = DnsRetry::start();
    loop {
        let cluster = config.cluster.clone();
        let name = config.member.name.clone();
        let outcome = tokio::task::spawn_blocking(move || cluster.try_members_for_bootstrap(&name)).await?;
        match outcome.as_ref().err().and_then(|error| dns_retry.delay_after(error)) {
            Some(delay) => tokio::time::sleep(delay).await,
            None => return Ok(outcome?),
        }
    }
}

/// For an initial member of a new cluster: checks that its id has never served clients, and that the cluster
/// has had no data.
async fn bootstrap(config: &Config, client: &PeerClient) -> Result<(), FatalError> {
    let name = &config.member.name;
    let initial = initial_members(config).await?;
    let id_at = |urls: &[Url]| {
        oxetcd_datadir::member_id(
            &Vec::from_iter(urls.iter().map(ToString::to_string)),
            &config.cluster.token,
        )
    };
    let id = id_at(initial.iter().find(|(member, _)| member == name).map_or(&[], |(_, urls)| urls));
    // Peers may be starting too, with no list or no listener yet, so the timeout is short.
    let others = other_urls(&initial, name);
    let mut lists = ask_for_lists(client, &others, config.raft.election_timeout() / 2).await;
    if lists.is_empty()
        && let Some(evidence) = earlier_data::find(config).await
    {
        // If the peers run the cluster and were only slow, the backups are theirs.
        lists = ask_for_lists(client, &others, LIST_TIMEOUT).await;
        if lists.is_empty() {
            return Err(MembershipError::EmptyBesideData(evidence).into());
        }
    }
    let member_dir = config.member.dir().member();
    let snap_dir = member_dir.join(DataDir::SNAP);
    let memory = match lists.is_empty() && !others.is_empty() {
        true => Memory::Silence,
        // As in etcd, any cluster id counts: a wiped member derives a new one if `--initial-cluster` was
        // edited.
        false if has_served(id, &lists) => Memory::HasServed,
        false => Memory::NeverServed,
    };
    if boot::may_found(&markers::read(&snap_dir), memory) {
        return Ok(());
    }
    if let Err(error) = make_dir(&member_dir).and_then(|()| Marker::Wiped.store(&snap_dir, "")) {
        tracing::error!(%error, "cannot store this refusal; do not start this member again");
    }
    let is_new = memory == Memory::HasServed;
    Err(if is_new { MembershipError::AlreadyBootstrapped { id } } else { markers::error(id, Refusal::Wiped) }
        .into())
}

pub(super) fn other_urls(members: &[(String, Vec<Url>)], name: &str) -> Vec<String> {
    let others = members.iter().filter(|(member, _)| member != name).flat_map(|(_, urls)| urls);
    let urls: BTreeSet<String> = others.map(ToString::to_string).collect();
    urls.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use oxetcd_machine::Member;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    fn member(id: u64, url: &str) -> Member {
        Member { id: MemberId::new(id), peer_urls: vec![url.to_owned()], ..Member::default() }
    }

    /// Serves these member lists in order, then repeats the last.
    async fn peer(answers: Vec<Vec<Member>>) -> String {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let url = format!("http://{}", listener.local_addr().expect("an address"));
        tokio::spawn(async move {
            let mut left = answers.into_iter();
            let mut next = left.next();
            while let (Ok((mut stream, _)), Some(members)) = (listener.accept().await, &next) {
                let mut request = Vec::new();
                while !request.ends_with(b"\r\n\r\n") {
                    let mut byte = [0];
                    if stream.read_exact(&mut byte).await.is_err() {
                        break;
                    }
                    request.push(byte[0]);
                }
                let body = serde_json::to_string(members).expect("JSON");
                let head = "HTTP/1.1 200 OK\r\nconnection: close\r\nx-etcd-cluster-id: c\r\n";
                let answer = format!("{head}content-length: {}\r\n\r\n{body}", body.len());
                let _ = stream.write_all(answer.as_bytes()).await;
                next = left.next().or(next);
            }
        });
        url
    }

    #[tokio::test]
    async fn join_retries_peer_with_stale_member_list() {
        let a = "http://127.0.0.1:1";
        let b = "http://127.0.0.1:2";
        let before = vec![member(8, a)];
        let after = vec![member(8, a), member(7, b)];
        let wanted = [("a", a), ("b", b)].map(|(name, url)| (name.to_owned(), vec![url.to_owned()]));
        let client = PeerClient::new(crate::peer::Dialer::default());
        let lags = peer(vec![before.clone(), before.clone(), after.clone()]).await;
        let found = matching_list(&client, &[lags], "b", &wanted).await.expect("it hears in the end");
        assert_eq!((found.0.get(), found.1.cluster_id.get(), found.1.members.len()), (7, 0xc, 2));
        // One peer that knows the member is enough.
        let urls = [peer(vec![before.clone()]).await, peer(vec![after]).await];
        assert_eq!(matching_list(&client, &urls, "b", &wanted).await.expect("one knows").0, MemberId::new(7));
        let never = matching_list(&client, &urls[..1], "b", &wanted).await;
        assert!(never.is_err_and(|error| error.to_string().contains("count is unequal")));
    }
}
