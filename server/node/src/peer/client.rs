//! A small HTTP client for requests between members: leases, hashes, promotion, versions.
//!
//! Every request has a timeout and a response size limit: a broken member, or another server at its address,
//! must not block this one or exhaust its memory. Redirects are not followed. Connections are pooled.

use super::Dialer;
use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper_util::{
    client::legacy::{Builder, Client},
    rt::{TokioExecutor, TokioTimer},
};
use oxetcd_machine::ClusterId;
use oxetcd_peer::{PeerUrl, Proxies};
use std::{fmt, time::Duration};
use tokio::runtime::Handle;

/// A connection that is idle for this long is closed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Default response size limit.
const REPLY_LIMIT_BYTES: usize = 1 << 20;
/// Default request timeout.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Sends HTTP requests to other members.
#[derive(Clone)]
pub struct PeerClient(Client<Dialer, Full<Bytes>>);

#[derive(Clone)]
struct Executor(Handle);

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for Executor {
    fn execute(&self, task: F) {
        self.0.spawn(task);
    }
}

/// A request, without its destination.
#[derive(Clone, Debug)]
pub struct PeerRequest {
    method: Method,
    path: String,
    headers: HeaderMap,
    body: Bytes,
    timeout: Duration,
    limit_bytes: usize,
}

/// A response of any status.
#[derive(Clone, Debug)]
pub struct PeerResponse {
    /// Its status.
    pub status: StatusCode,
    /// Its headers.
    pub(crate) headers: HeaderMap,
    /// All of its body.
    pub body: Bytes,
}

/// Why a request got no response.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PeerRequestError {
    /// The member's URL is missing or invalid.
    #[error("invalid peer URL: {0:?}")]
    Url(String),
    /// The connection could not be established, or broke.
    #[error("{0}")]
    Failed(String),
    /// The request timed out.
    #[error("{0}")]
    TimedOut(String),
    /// The response exceeds the request's size limit.
    #[error("the response exceeds {0} bytes")]
    TooLong(usize),
}

impl PeerRequestError {
    /// The error of a request to `base` that got no response within `limit`.
    fn timed_out(base: &str, limit: Duration) -> Self {
        PeerRequestError::TimedOut(mention_proxy(base, format_args!("no response within {limit:?}")))
    }

    /// The error of a connection to `base`.
    fn failed(base: &str, error: &(dyn std::error::Error + 'static)) -> Self {
        let message = with_causes(error);
        PeerRequestError::Failed(if oxetcd_dns::is_proxy_error(error) {
            message
        } else {
            mention_proxy(base, message)
        })
    }
}

/// Formats the error of a request to `base`, with the proxy that the request used.
pub(crate) fn mention_proxy(base: &str, error: impl fmt::Display) -> String {
    match base.parse::<PeerUrl>() {
        Ok(url) => url.mention_proxy(Proxies::of_environment(), error),
        Err(_) => error.to_string(),
    }
}

impl PeerRequest {
    fn new(method: Method, path: &str, body: Bytes) -> Self {
        let timeout = TIMEOUT;
        let limit_bytes = REPLY_LIMIT_BYTES;
        PeerRequest { method, path: path.to_owned(), headers: HeaderMap::new(), body, timeout, limit_bytes }
    }

    /// A GET of `path`, which may include a query.
    pub fn get(path: &str) -> Self {
        PeerRequest::new(Method::GET, path, Bytes::new())
    }

    /// A POST of `body`.
    pub fn post(path: &str, content_type: &'static str, body: impl Into<Bytes>) -> Self {
        let request = PeerRequest::new(Method::POST, path, body.into());
        request.with_header(header::CONTENT_TYPE, HeaderValue::from_static(content_type))
    }

    /// Sets the body: etcd requests hashes by a GET with a body.
    pub(crate) fn with_body(self, content_type: &'static str, body: impl Into<Bytes>) -> Self {
        let request = PeerRequest { body: body.into(), ..self };
        request.with_header(header::CONTENT_TYPE, HeaderValue::from_static(content_type))
    }

    /// Sets a header.
    pub(crate) fn with_header(mut self, name: HeaderName, value: HeaderValue) -> Self {
        self.headers.insert(name, value);
        self
    }

    /// Sets the cluster id, so that members of other clusters reject the request.
    pub fn within_cluster(self, cluster_id: ClusterId) -> Self {
        // Hex digits are always a valid header value.
        match HeaderValue::from_str(&format!("{cluster_id:x}")) {
            Ok(id) => self.with_header(HeaderName::from_static("x-etcd-cluster-id"), id),
            Err(_) => self,
        }
    }

    /// Sets the timeout.
    pub fn within(self, timeout: Duration) -> Self {
        PeerRequest { timeout, ..self }
    }

    /// Sets the response size limit.
    pub fn at_most(self, limit_bytes: usize) -> Self {
        PeerRequest { limit_bytes, ..self }
    }

    fn to_http(&self, base: &str) -> Result<http::Request<Full<Bytes>>, PeerRequestError> {
        let url = format!("{}{}", base.trim_end_matches('/'), self.path);
        let built =
            http::Request::builder().method(&self.method).uri(&url).body(Full::new(self.body.clone()));
        let mut request = built.map_err(|_| PeerRequestError::Url(url.clone()))?;
        request.headers_mut().clone_from(&self.headers);
        if let Some(address) = base.strip_prefix("http://") {
            let prepared = Proxies::of_environment().prepare(address.trim_end_matches('/'), &mut request);
            prepared.map_err(|_| PeerRequestError::Url(url))?;
        }
        Ok(request)
    }
}

impl PeerClient {
    /// A client without connections yet.
    pub(crate) fn new(dialer: Dialer) -> Self {
        PeerClient::with(Client::builder(TokioExecutor::new()), dialer)
    }

    /// A client whose connections run on the current runtime, whichever task opens them. Lease renewals share
    /// the connections, which therefore must not run on the clients' busy runtime.
    pub(crate) fn on_this_runtime(dialer: Dialer) -> Self {
        PeerClient::with(Client::builder(Executor(Handle::current())), dialer)
    }

    fn with(mut builder: Builder, dialer: Dialer) -> Self {
        builder.pool_timer(TokioTimer::new()).pool_idle_timeout(IDLE_TIMEOUT);
        PeerClient(builder.build(dialer))
    }

    /// As [`PeerClient::ask`], but the timeout starts when the name is resolved. For requests that are not
    /// repeated.
    pub(crate) async fn resolve_and_ask(
        &self,
        base: &str,
        request: &PeerRequest,
    ) -> Result<PeerResponse, PeerRequestError> {
        if let Ok(url) = base.parse::<PeerUrl>()
            && let Some(address) = url.address()
        {
            let resolved = Proxies::of_environment().resolve(address, url.traffic()).await;
            resolved.map_err(|error| PeerRequestError::failed(base, &error))?;
        }
        self.ask(base, request).await
    }

    /// Sends a request to the server at `base` (`http://host:port`).
    ///
    /// # Errors
    /// If there is no response. An error status is not an error here.
    pub async fn ask(&self, base: &str, request: &PeerRequest) -> Result<PeerResponse, PeerRequestError> {
        let http_request = request.to_http(base)?;
        let asked =
            tokio::time::timeout(request.timeout, self.exchange(base, http_request, request.limit_bytes));
        asked.await.unwrap_or_else(|_| Err(PeerRequestError::timed_out(base, request.timeout)))
    }

    /// Tries each of a member's URLs in order, until one responds.
    ///
    /// # Errors
    /// The error of the last URL.
    pub(crate) async fn ask_any(
        &self,
        bases: &[String],
        request: &PeerRequest,
    ) -> Result<PeerResponse, PeerRequestError> {
        let mut last = PeerRequestError::Url(String::new());
        for base in bases {
            match self.ask(base, request).await {
                Ok(reply) => return Ok(reply),
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    async fn exchange(
        &self,
        base: &str,
        request: http::Request<Full<Bytes>>,
        limit_bytes: usize,
    ) -> Result<PeerResponse, PeerRequestError> {
        let failed = |error: &(dyn std::error::Error + 'static)| PeerRequestError::failed(base, error);
        let response = self.0.request(request).await.map_err(|error| failed(&error))?;
        let (head, body) = response.into_parts();
        let body = match Limited::new(body, limit_bytes).collect().await {
            Ok(body) => body.to_bytes(),
            Err(error) if error.is::<LengthLimitError>() => {
                return Err(PeerRequestError::TooLong(limit_bytes));
            }
            Err(error) => return Err(failed(&*error)),
        };
        Ok(PeerResponse { status: head.status, headers: head.headers, body })
    }
}

impl PeerResponse {
    /// The first KiB of the body without trailing whitespace, for logs and errors.
    pub fn text(&self) -> String {
        let start = &self.body[..self.body.len().min(1024)];
        String::from_utf8_lossy(start).trim_end().to_owned()
    }
}

impl fmt::Debug for PeerClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PeerClient").finish_non_exhaustive()
    }
}

/// Formats an error with its sources: hyper's own message omits why connecting failed.
fn with_causes(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text = format!("{text}: {error}");
        cause = error.source();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::TcpListener,
    };

    /// Serves one request, and responds with `answer` if there is one. Returns its address, and the received
    /// request.
    async fn member(answer: Option<&'static str>) -> (String, tokio::task::JoinHandle<String>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("loopback has ports");
        let url = format!("http://{}", listener.local_addr().expect("bound"));
        let served = tokio::spawn(async move {
            let (mut socket, _) = listener.accept().await.expect("a connection");
            let mut asked = Vec::new();
            while !String::from_utf8_lossy(&asked).ends_with("end") {
                if socket.read_buf(&mut asked).await.unwrap_or(0) == 0 {
                    break;
                }
            }
            match answer {
                Some(answer) => drop(socket.write_all(answer.as_bytes()).await),
                // Sends nothing until the client gives up.
                None => drop(socket.read_buf(&mut asked).await),
            }
            String::from_utf8_lossy(&asked).into_owned()
        });
        (url, served)
    }

    #[tokio::test]
    async fn sends_request_and_reads_response() {
        let (url, served) = member(Some("HTTP/1.1 404 Not Found\r\nContent-Length: 5\r\n\r\nnone\n")).await;
        let request = PeerRequest::get("/members/hashkv?x=1").with_body("application/json", "the end");
        let reply = PeerClient::new(Dialer::default())
            .ask(&url, &request.within_cluster(ClusterId::new(0xab)))
            .await
            .expect("an answer");
        assert_eq!((reply.status, reply.text().as_str()), (StatusCode::NOT_FOUND, "none"));
        let asked = served.await.expect("served").to_ascii_lowercase();
        assert!(asked.starts_with("get /members/hashkv?x=1 http/1.1\r\n"), "{asked}");
        for line in
            ["content-type: application/json\r\n", "x-etcd-cluster-id: ab\r\n", "content-length: 7\r\n"]
        {
            assert!(asked.contains(line), "{asked}");
        }
    }

    #[tokio::test]
    async fn oversized_response_is_refused() {
        let (url, _served) = member(Some("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n123456789")).await;
        let request = PeerRequest::post("/leases", "application/protobuf", "end").at_most(8);
        let refused = PeerClient::new(Dialer::default()).ask(&url, &request).await.map(|reply| reply.text());
        assert_eq!(refused, Err(PeerRequestError::TooLong(8)));
    }

    #[tokio::test]
    async fn silent_peer_times_out() {
        let (url, _served) = member(None).await;
        let limit = Duration::from_millis(20);
        let request = PeerRequest::post("/leases", "application/protobuf", "end").within(limit);
        let refused = PeerClient::new(Dialer::default()).ask(&url, &request).await.map(|reply| reply.text());
        assert_eq!(refused, Err(PeerRequestError::TimedOut(format!("no response within {limit:?}"))));
    }

    #[tokio::test]
    async fn the_next_url_is_asked_when_one_does_not_answer() {
        let (url, _served) = member(Some("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")).await;
        let gone = {
            let listener = TcpListener::bind("127.0.0.1:0").await.expect("loopback has ports");
            format!("http://{}", listener.local_addr().expect("bound"))
        };
        let request = PeerRequest::post("/leases", "application/protobuf", "end");
        let client = PeerClient::new(Dialer::default());
        let urls = [String::from("not a url"), gone.clone(), url];
        assert_eq!(client.ask_any(&urls, &request).await.map(|reply| reply.text()), Ok("ok".to_owned()));
        assert!(matches!(client.ask(&gone, &request).await, Err(PeerRequestError::Failed(_))));
        assert!(matches!(client.ask_any(&[], &request).await, Err(PeerRequestError::Url(_))));
    }
}
