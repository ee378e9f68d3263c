//! Errors of v2 requests, with the messages of etcd 3.5's client.

use crate::go::dial_error;
use http::StatusCode;
use oxetcd_gotext::url::MemberUrlError;
use serde::Deserialize;
use std::io;

/// Why a request to the cluster failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RequestError {
    /// Every member failed.
    #[error("client: etcd cluster is unavailable or misconfigured{}", numbered("; ", .0))]
    Cluster(Vec<MemberError>),
    /// One member failed, and the request must not be retried.
    #[error(transparent)]
    Member(MemberError),
    #[error("client: no endpoints available")]
    NoEndpoints,
    #[error("context deadline exceeded")]
    DeadlineExceeded,
    #[error(transparent)]
    PeerUrl(#[from] MemberUrlError),
    #[error("unexpected status code {}", .0.as_u16())]
    Status(StatusCode),
    #[error("client: response body is empty")]
    EmptyBody,
    /// The keys API sent malformed JSON.
    #[error("client: response is invalid json. The endpoint is probably not valid etcd cluster endpoint")]
    KeysJson(#[source] serde_json::Error),
    /// The members or auth API sent malformed JSON.
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error(transparent)]
    Keys(KeysError),
    /// An error response of the members or auth API.
    #[error("{message}")]
    Rejected { message: String },
}

/// Why a request to one member failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum MemberError {
    #[error(transparent)]
    InvalidRequest(#[from] http::Error),
    #[error("{}", dial_error(.0))]
    Unreachable(#[from] io::Error),
    #[error("client: endpoint {endpoint} exceeded header timeout")]
    Timeout { endpoint: String },
    #[error("client: etcd member {endpoint} has no leader")]
    NoLeader { endpoint: String },
    #[error("client: etcd member {endpoint} returns server error [{}]", .status.canonical_reason().unwrap_or_default())]
    Server { endpoint: String, status: StatusCode },
}

/// An error response of the keys API.
#[derive(Debug, Default, Deserialize, thiserror::Error)]
#[serde(default, rename_all = "camelCase")]
#[error("{error_code}: {message} ({cause}) [{index}]")]
pub(crate) struct KeysError {
    error_code: i64,
    message: String,
    cause: String,
    index: u64,
}

impl KeysError {
    /// Whether the requested index has left the history.
    pub(super) fn is_index_cleared(&self) -> bool {
        self.error_code == 401
    }
}

impl RequestError {
    /// The message that key commands print, which lists the members' errors a second time.
    pub(super) fn detailed(&self) -> String {
        match self {
            RequestError::Cluster(errors) => format!("{self}\n{}", numbered("", errors)),
            _ => self.to_string(),
        }
    }

    /// Whether no member accepted a connection.
    pub(super) fn is_unreachable(&self) -> bool {
        let unreachable = |error: &MemberError| matches!(error, MemberError::Unreachable(_));
        matches!(self, RequestError::Cluster(errors) if errors.iter().all(unreachable))
    }
}

fn numbered(prefix: &str, errors: &[MemberError]) -> String {
    errors.iter().enumerate().map(|(number, error)| format!("{prefix}error #{number}: {error}\n")).collect()
}
