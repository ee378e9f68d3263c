//! One member's process, and requests to it. They go through the JSON gateway, which all releases have.

use anyhow::{Context, Result, bail, ensure};
use oxetcd_testkit::{free_address, http::try_http, poll};
use serde::Deserialize;
use serde_json::Value;
use std::{
    net::SocketAddr,
    ops::{Deref, DerefMut},
    time::Duration,
};

/// How long a cluster may take to reach an expected state on a busy machine.
const LIMIT: Duration = Duration::from_secs(45);
/// The timeout of one request: several election timeouts.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(2500);

/// Repeats `attempt` until it succeeds.
pub(super) fn until<T>(mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    poll::retry(LIMIT, Duration::from_millis(100), || match attempt() {
        Err(error) if !error.is::<Ended>() => Err(error),
        done => Ok(done),
    })?
}

/// The error for a member that has exited, with its last log line. It is not retried.
#[derive(Debug)]
pub(super) struct Ended(pub(super) String);

impl std::fmt::Display for Ended {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "it has exited: {}", self.0)
    }
}

impl std::error::Error for Ended {}

/// An entry of a member's list.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(super) struct Listed {
    pub(super) id: u64,
    #[serde(rename = "peerURLs")]
    pub(super) peer_urls: Vec<String>,
    #[serde(rename = "isLearner")]
    pub(super) is_learner: bool,
    pub(super) name: String,
    #[serde(rename = "clientURLs")]
    pub(super) client_urls: Vec<String>,
}

/// It dereferences to its settings and process.
pub(super) struct Member {
    inner: oxetcd_testkit::Member,
    /// A further client address, for a cluster with certificates.
    pub(super) secure: SocketAddr,
    pub(super) is_learner: bool,
}

impl Deref for Member {
    type Target = oxetcd_testkit::Member;

    fn deref(&self) -> &Self::Target {
        &self.inner
    }
}

impl DerefMut for Member {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.inner
    }
}

impl Member {
    pub(super) fn new(inner: oxetcd_testkit::Member) -> Self {
        Member { inner, secure: free_address(), is_learner: false }
    }

    fn request(
        &self,
        address: SocketAddr,
        request: (&str, &str),
        headers: &[(&str, &str)],
        body: &str,
    ) -> Result<String> {
        let exchange = || {
            if !self.is_running() {
                let log = self.log();
                let mut lines = log.lines().rev();
                let cause = lines.clone().find(|line| {
                    ["\"error\"", "\"fatal\"", "\"panic\""]
                        .iter()
                        .any(|level| line.contains(&format!("\"level\":{level}")))
                });
                bail!(Ended(cause.or_else(|| lines.next()).unwrap_or_default().chars().take(1500).collect()));
            }
            let answer = try_http(address, request, headers, body, REQUEST_TIMEOUT)?;
            ensure!((200..300).contains(&answer.status), "{}", answer.body.trim());
            Ok(answer.body)
        };
        exchange().with_context(|| format!("{} at {}", request.1, self.name))
    }

    /// Calls the v3 method at `path`, such as `kv/put`.
    pub(super) fn call(&self, path: &str, request: &Value) -> Result<Value> {
        self.call_as(None, path, request)
    }

    pub(super) fn call_as(&self, token: Option<&str>, path: &str, request: &Value) -> Result<Value> {
        let header = token.map(|token| ("Authorization", token));
        let body = self.request(
            self.client,
            ("POST", &format!("/v3/{path}")),
            header.as_slice(),
            &request.to_string(),
        )?;
        Ok(serde_json::from_str(&body)?)
    }

    /// Sends a v2 request; a body that is not JSON is a form.
    pub(super) fn v2(&self, method: &str, path: &str, body: &str) -> Result<String> {
        let kind =
            if body.starts_with('{') { "application/json" } else { "application/x-www-form-urlencoded" };
        self.request(self.client, (method, &format!("/v2/{path}")), &[("Content-Type", kind)], body)
    }

    /// Its own member list, which it gives to peers also as a learner or without a quorum.
    pub(super) fn list(&self) -> Result<Vec<Listed>> {
        let mut list: Vec<Listed> =
            serde_json::from_str(&self.request(self.peer, ("GET", "/members"), &[], "")?)?;
        list.sort_by_key(|listed| listed.id);
        Ok(list)
    }

    /// The member's id, from its status. The member list is ambiguous: an entry from before a restore may
    /// have the same URLs.
    pub(super) fn id(&self) -> Result<u64> {
        let status = until(|| self.call("maintenance/status", &Value::Object(Default::default())))?;
        Ok(status["header"]["member_id"].as_str().context("no id")?.parse()?)
    }

    /// The response of `/version`.
    pub(super) fn versions(&self) -> Result<Value> {
        Ok(serde_json::from_str(&self.request(self.peer, ("GET", "/version"), &[], "")?)?)
    }
}

/// Treats an error that contains `words` as success: an earlier attempt has already taken effect.
pub(super) fn or_already<T>(result: Result<T>, words: &str) -> Result<()> {
    match result {
        Err(error) if !format!("{error:#}").contains(words) => Err(error),
        _ => Ok(()),
    }
}
