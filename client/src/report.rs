//! Reads a member's report of its clients and limits, for doctor and for the commands that show it.

use crate::{Config, http::http_exchange, transport::Endpoint};
use bytes::Bytes;
use http::{Request, StatusCode};
use oxetcd_gotext::words::one_line;
use std::error::Error;
use tokio::time::Instant;

/// Why a member has given no report.
#[derive(Debug, thiserror::Error)]
pub enum ReportError {
    /// It cannot be reached.
    #[error("{0}")]
    Unreachable(#[from] std::io::Error),
    /// It has not answered in time.
    #[error("no response within --command-timeout")]
    Timeout,
    /// It lacks the route.
    #[error(
        "it is a proxy, it serves HTTP on another port, or it runs etcd or an older oxetcd, which enforce no limits"
    )]
    Unsupported,
    /// It has refused the request, with this message.
    #[error("{0}")]
    Refused(String),
    /// Its answer is not a report.
    #[error("the report is invalid: {0}")]
    Invalid(#[source] Box<dyn Error + Send + Sync>),
    /// The token cannot be sent in a header.
    #[error("the token is invalid: {0}")]
    Token(#[from] http::Error),
}

/// Reads a report of the member at `url`. `route` is its path and query.
///
/// # Errors
/// When it has given none by `deadline`.
pub async fn fetch<Report, E: Into<Box<dyn Error + Send + Sync>>>(
    config: &Config,
    url: &str,
    token: Option<&str>,
    route: &str,
    deadline: Instant,
    decode: impl FnOnce(&[u8]) -> Result<Report, E>,
) -> Result<Report, ReportError> {
    let mut request = Request::get(route);
    if let Some(token) = token.filter(|_| !config.would_expose_credentials(url)) {
        request = request.header("token", token);
    }
    let endpoint = Endpoint::parse(url);
    let exchange = http_exchange(&endpoint, config.tls.as_ref(), request.body(Bytes::new())?);
    let response = tokio::time::timeout_at(deadline, exchange).await.map_err(|_| ReportError::Timeout)??;
    match response.status() {
        StatusCode::OK => decode(response.body()).map_err(|error| ReportError::Invalid(error.into())),
        StatusCode::NOT_FOUND | StatusCode::UNSUPPORTED_MEDIA_TYPE => Err(ReportError::Unsupported),
        _ => Err(ReportError::Refused(one_line(response.body().trim_ascii()))),
    }
}

/// A user's name for a terminal.
pub fn shown_user(name: &str) -> String {
    if name.is_empty() { "(anonymous)".to_owned() } else { one_line(name.as_bytes()) }
}
