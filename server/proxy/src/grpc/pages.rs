//! The plain HTTP endpoints: health checks, a member's metrics, and the proxy's own.

use super::{metrics::Metrics, upstream::Upstream};
use http::{HeaderValue, Response, StatusCode};
use http_body_util::Full;
use oxetcd_api::etcdserverpb::{RangeRequest, WatchCreateRequest};
use oxetcd_client::{Code, ErrorKind};
use std::time::Duration;
use tonic::body::Body;

/// The timeout of the read in a health check.
const READ_TIMEOUT: Duration = Duration::from_secs(1);
/// The interval between progress requests in `/proxy/health`.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);
/// The timeout of the watch in `/proxy/health`.
const WATCH_TIMEOUT: Duration = Duration::from_secs(3);

/// Why a health check failed, with etcd's messages.
#[derive(Debug, thiserror::Error)]
enum Unhealthy {
    #[error("GET ERROR:{0}")]
    Read(#[source] oxetcd_client::Error),
    #[error("WATCH TIMEOUT")]
    WatchTimeout,
}

/// The response for `path`.
pub(crate) async fn page(path: &str, upstream: &Upstream, metrics: &Metrics) -> Response<Body> {
    match path {
        "/health" => health(check_read(upstream).await),
        "/proxy/health" => health(check_watch(upstream).await),
        "/proxy/metrics" => text(StatusCode::OK, metrics.text()),
        "/metrics" => match member_metrics(upstream).await {
            Ok(metrics) => text(StatusCode::OK, metrics),
            Err(error) => {
                tracing::warn!(%error, "failed to fetch a member's metrics");
                text(StatusCode::INTERNAL_SERVER_ERROR, "Internal server error\n".to_owned())
            }
        },
        _ => text(StatusCode::NOT_FOUND, "404 page not found\n".to_owned()),
    }
}

async fn member_metrics(upstream: &Upstream) -> std::io::Result<String> {
    let mut last = std::io::Error::other("no endpoints");
    for endpoint in upstream.client().endpoints() {
        match upstream.client().http_get(&endpoint, "/metrics").await {
            Ok(page) => return Ok(String::from_utf8_lossy(&page).into_owned()),
            Err(error) => last = error,
        }
    }
    Err(last)
}

/// Reads a key. The proxy may have no user, or none that may read it. A member checks that only after a
/// quorum has confirmed the read, so such a refusal also proves that the cluster responds.
async fn check_read(upstream: &Upstream) -> Result<(), Unhealthy> {
    let range = RangeRequest { key: "a".into(), ..Default::default() };
    let client = upstream.client().with_timeout(READ_TIMEOUT);
    match client.range(range).await {
        Ok(_) => Ok(()),
        Err(error)
            if error.code() == Code::PermissionDenied || error.kind() == Some(ErrorKind::UserEmpty) =>
        {
            Ok(())
        }
        Err(error) => Err(Unhealthy::Read(error)),
    }
}

async fn check_watch(upstream: &Upstream) -> Result<(), Unhealthy> {
    check_read(upstream).await?;
    let watcher = upstream.client().watcher();
    let mut watch = watcher.watch(WatchCreateRequest { key: "a".into(), ..Default::default() });
    // The stream does not yield the created response, so request progress instead. A lagging member ignores
    // that, so repeat it.
    let answered = async {
        loop {
            watcher.request_progress();
            if tokio::time::timeout(PROGRESS_INTERVAL, watch.next()).await.is_ok() {
                return;
            }
        }
    };
    tokio::time::timeout(WATCH_TIMEOUT, answered).await.map_err(|_| Unhealthy::WatchTimeout)
}

fn health(outcome: Result<(), Unhealthy>) -> Response<Body> {
    let (status, healthy, reason) = match outcome {
        Ok(()) => (StatusCode::OK, "true", String::new()),
        Err(reason) => (StatusCode::SERVICE_UNAVAILABLE, "false", reason.to_string()),
    };
    let body = format!("{{\"health\":\"{healthy}\",\"reason\":{}}}", serde_json::json!(reason));
    let mut response = Response::new(Body::new(Full::new(body.into())));
    *response.status_mut() = status;
    response.headers_mut().insert("content-type", HeaderValue::from_static("application/json"));
    response
}

fn text(status: StatusCode, body: String) -> Response<Body> {
    let mut response = Response::new(Body::new(Full::new(body.into())));
    *response.status_mut() = status;
    response.headers_mut().insert("content-type", HeaderValue::from_static("text/plain; version=0.0.4"));
    response
}
