//! Translates between times and revisions, by asking the members' route `/timeline`, and finds the authors of
//! changes in the same way.
//!
//! Each member has its own samples, with gaps where it was down. So a question goes to one endpoint after the
//! other, until it is answered. An endpoint that has failed, or has waited in vain for a sample, is not asked again.

use super::failed;
use crate::{args::Failure, ctl::Session, time};
use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use http::{Method, Request, StatusCode, header::AUTHORIZATION};
use jiff::{Timestamp, tz::TimeZone};
use oxetcd_client::{
    Client,
    internal::{Endpoint, http_exchange},
};
use serde::{Deserialize, Deserializer, de::DeserializeOwned};
use std::time::{Duration, Instant};

/// The most revisions that a member accepts in one request.
const MAX_REVISIONS: usize = 500;
/// The most changes that a member accepts in one request for authors.
const MAX_CHANGES: usize = 1000;
/// Such a request ends after the key that reaches this size.
const MAX_KEY_BYTES: usize = 512 << 10;
/// Clocks that differ by no more than this count as equal.
const MAX_SKEW_MS: i64 = 1000;
/// How long a member waits for its next sample. Only a member without a quorum waits that long.
const SAMPLE_WAIT: Duration = Duration::from_secs(2);

#[derive(Debug, thiserror::Error)]
enum TimelineError {
    #[error("{0} keeps no times of revisions; official etcd, proxies and older releases do not")]
    Unsupported(String),
    #[error("cannot get times from {0}: {1}")]
    Failed(String, String),
}

#[derive(Deserialize)]
struct Answer {
    now_ms: i64,
    at: Option<RevisionAt>,
    times_ms: Vec<Option<i64>>,
}

#[derive(Deserialize)]
struct Authors {
    authors: Vec<Option<Author>>,
}

/// Who made a change.
#[derive(Clone, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Author {
    User(#[serde(deserialize_with = "from_base64")] Vec<u8>),
    /// The change is the deletion of a lease's keys, when the lease expired or was revoked.
    LeaseEnded,
}

fn from_base64<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
    STANDARD.decode(String::deserialize(deserializer)?).map_err(serde::de::Error::custom)
}

/// What a member knows of the revision at some time.
#[derive(Clone, Copy, Default, Deserialize)]
pub(super) struct RevisionAt {
    /// The revision at that time, or at most two seconds before it.
    pub(super) revision: Option<i64>,
    /// Bounds on the revision at exactly that time.
    pub(super) earliest: Option<i64>,
    latest: Option<i64>,
    /// How far the member's clock is ahead of this machine's, if that is why `revision` is unknown.
    #[serde(skip)]
    skew_ms: Option<i64>,
}

pub(super) struct Timeline<'a> {
    session: &'a Session,
    token: Option<String>,
    /// The endpoints that have not failed.
    endpoints: Vec<String>,
    /// The endpoints that are not asked for authors any more.
    without_authors: Vec<String>,
}

impl<'a> Timeline<'a> {
    /// Uses the login of `client`.
    pub(super) fn new(session: &'a Session, client: &Client) -> Self {
        Timeline {
            session,
            token: client.token(),
            endpoints: client.responsive_endpoints(),
            without_authors: Vec::new(),
        }
    }

    /// The revision at `time`, which is also announced on standard error.
    pub(super) async fn revision_at(&mut self, time: Timestamp) -> Result<i64, Failure> {
        let at = self.bounds_at(time).await?;
        let when = describe(time);
        let Some(revision) = at.revision else {
            let cause = match at {
                RevisionAt { skew_ms: Some(skew_ms), .. } => {
                    format!("this machine's clock and the member's differ by {} s", skew_ms.abs() / 1000)
                }
                RevisionAt { earliest: Some(earliest), latest: Some(latest), .. } => {
                    format!("the member was down or cut off, and knows only that it was from {earliest} to {latest}")
                }
                RevisionAt { earliest: Some(_), .. } => "the member has no sample that new".to_owned(),
                _ => "the member's times begin later, after its first startup, a restore, a compaction or a jump of its \
                      clock. Older states are in snapshots, and in the archive of continuous backups"
                    .to_owned(),
            };
            return Err(failed(format!(
                "the revision at {when} is unknown: {cause}. `etcdctl history` lists the revisions that are left"
            )));
        };
        errln!("Using revision {revision}, the state at {when}.");
        if let Some(latest) = at.latest.filter(|latest| *latest > revision) {
            errln!(
                "The member cannot tell whether the revisions up to {latest} were written just before or after that time."
            );
        }
        Ok(revision)
    }

    /// The best answer of any endpoint about the revision at `time`.
    pub(super) async fn bounds_at(&mut self, time: Timestamp) -> Result<RevisionAt, Failure> {
        let mut best: Result<RevisionAt, Failure> = Err(failed("there are no endpoints"));
        for endpoint in self.endpoints.clone() {
            let began = Instant::now();
            let answer = self.ask_at(&endpoint, time.as_millisecond()).await;
            let is_in_vain = |at: &RevisionAt| at.revision.is_none() && began.elapsed() >= SAMPLE_WAIT;
            if answer.as_ref().map_or(true, is_in_vain) && self.endpoints.len() > 1 {
                self.endpoints.retain(|other| *other != endpoint);
            }
            match (answer, &best) {
                (Ok(at), _) if at.revision.is_some() => return Ok(at),
                (Ok(at), Ok(known)) if at.earliest <= known.earliest => {}
                (Ok(at), _) => best = Ok(at),
                (Err(_), Ok(_)) => {}
                (Err(error), Err(_)) => best = Err(failed(format!("{error}. Name a revision instead"))),
            }
        }
        best
    }

    /// If the two clocks differ, either may be the wrong one, so the answer must hold for both.
    async fn ask_at(&mut self, endpoint: &str, time_ms: i64) -> Result<RevisionAt, TimelineError> {
        let sent_ms = Timestamp::now().as_millisecond();
        let answer = self.ask(endpoint, &format!("at={time_ms}")).await?;
        let at = answer.at.unwrap_or_default();
        let skew_ms = answer.now_ms - answer.now_ms.min(Timestamp::now().as_millisecond()).max(sent_ms);
        if skew_ms.abs() <= MAX_SKEW_MS {
            return Ok(at);
        }
        let other = self.ask(endpoint, &format!("at={}", time_ms + skew_ms)).await?.at.unwrap_or_default();
        Ok(RevisionAt {
            revision: at.revision.filter(|_| at.revision == other.revision),
            earliest: at.earliest.min(other.earliest),
            latest: at.latest.zip(other.latest).map(|(one, other)| one.max(other)),
            skew_ms: (at.revision != other.revision).then_some(skew_ms),
        })
    }

    /// The times of `revisions` in Unix milliseconds, where they are known. Warns once if no endpoint answers.
    pub(super) async fn times_of(&mut self, revisions: &[i64]) -> Vec<Option<i64>> {
        let mut times_ms = vec![None; revisions.len()];
        for (revisions, times_ms) in revisions.chunks(MAX_REVISIONS).zip(times_ms.chunks_mut(MAX_REVISIONS)) {
            let list = revisions.iter().map(i64::to_string).collect::<Vec<_>>().join(",");
            let mut index = 0;
            while index < self.endpoints.len() && times_ms.contains(&None) {
                let began = Instant::now();
                match self.ask(&self.endpoints[index].clone(), &format!("revisions={list}")).await {
                    Ok(answer) => {
                        for (known, told) in times_ms.iter_mut().zip(answer.times_ms) {
                            *known = known.or(told);
                        }
                        let is_in_vain = times_ms.contains(&None) && began.elapsed() >= SAMPLE_WAIT;
                        if is_in_vain && self.endpoints.len() > 1 {
                            self.endpoints.remove(index);
                        } else {
                            index += 1;
                        }
                    }
                    Err(error) => {
                        self.endpoints.remove(index);
                        if self.endpoints.is_empty() {
                            errln!("Warning: {error}");
                        }
                    }
                }
            }
        }
        times_ms
    }

    /// The authors of `changes`, where they are known. A change is a revision and one of the keys that it changed.
    pub(super) async fn authors_of(&mut self, mut changes: &[(i64, &[u8])]) -> Vec<Option<Author>> {
        let mut authors = Vec::with_capacity(changes.len());
        while !changes.is_empty() {
            let mut key_bytes = 0;
            let fitting = changes.iter().take(MAX_CHANGES).take_while(|(_, key)| {
                let fits = key_bytes < MAX_KEY_BYTES;
                key_bytes += key.len();
                fits
            });
            let (batch, rest) = changes.split_at(fitting.count());
            authors.extend(self.ask_for_authors(batch).await);
            changes = rest;
        }
        authors
    }

    async fn ask_for_authors(&mut self, changes: &[(i64, &[u8])]) -> Vec<Option<Author>> {
        let pairs: Vec<_> = changes.iter().map(|(revision, key)| (revision, STANDARD.encode(key))).collect();
        let body = Bytes::from(serde_json::json!({ "changes": pairs }).to_string());
        let mut authors = vec![None; changes.len()];
        for endpoint in self.endpoints.clone() {
            if self.without_authors.contains(&endpoint) || authors.iter().all(Option::is_some) {
                continue;
            }
            match self.call::<Authors>(&endpoint, Method::POST, "/timeline/authors", body.clone()).await {
                Ok(answer) => {
                    for (known, told) in authors.iter_mut().zip(answer.authors) {
                        *known = known.take().or(told);
                    }
                }
                Err(error) => {
                    // An older release has times but no authors, which is no reason for a warning.
                    if let TimelineError::Failed(_, cause) = error {
                        errln!("Warning: cannot get authors from {endpoint}: {cause}");
                    }
                    self.without_authors.push(endpoint);
                }
            }
        }
        authors
    }

    async fn ask(&mut self, endpoint: &str, query: &str) -> Result<Answer, TimelineError> {
        self.call(endpoint, Method::GET, &format!("/timeline?{query}"), Bytes::new()).await
    }

    async fn call<T: DeserializeOwned>(
        &mut self,
        endpoint: &str,
        method: Method,
        path: &str,
        body: Bytes,
    ) -> Result<T, TimelineError> {
        let failed = |cause: String| TimelineError::Failed(endpoint.to_owned(), cause);
        let mut response = self.send(endpoint, &method, path, &body).await.map_err(failed)?;
        // The token can expire during a long listing.
        if response.status() == StatusCode::UNAUTHORIZED
            && let Ok(client) = self.session.connect_within_rate().await
        {
            self.token = client.token();
            response = self.send(endpoint, &method, path, &body).await.map_err(failed)?;
        }
        match response.status() {
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN | StatusCode::SERVICE_UNAVAILABLE => {
                Err(failed(format!("{:.200}", String::from_utf8_lossy(response.body()).trim())))
            }
            _ => serde_json::from_slice(response.body())
                .map_err(|_| TimelineError::Unsupported(endpoint.to_owned())),
        }
    }

    async fn send(
        &self,
        endpoint: &str,
        method: &Method,
        path: &str,
        body: &Bytes,
    ) -> Result<http::Response<Bytes>, String> {
        let mut request = Request::builder().method(method).uri(path);
        if let Some(token) = &self.token {
            request = request.header(AUTHORIZATION, token);
        }
        let request = request.body(body.clone()).map_err(|error| error.to_string())?;
        let endpoint = Endpoint::parse(endpoint.trim());
        let exchange = http_exchange(&endpoint, self.session.config().tls.as_ref(), request);
        let response = tokio::time::timeout_at(self.session.deadline(), exchange).await;
        response.map_err(|_| "timed out".to_owned())?.map_err(|error| error.to_string())
    }
}

/// `time` in the local zone, with the zone's name.
pub(super) fn describe(time: Timestamp) -> String {
    let zone = TimeZone::system();
    let name = zone.iana_name().map(|name| format!(" ({name})")).unwrap_or_default();
    format!("{}{name}", time::format(time, &zone))
}
