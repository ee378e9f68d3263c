//! Sends the requests of `object_store` with hyper's client: redirects, timeouts and the kinds of errors.
//!
//! reqwest would do this too, but only with its TLS features. Those reach every other user of reqwest in the
//! program, whose `Client::new` then panics unless the program has also chosen a crypto provider.

use super::dialer::{Dialer, within};
use futures::stream;
use http::{
    HeaderValue, Method, Response, StatusCode, Uri,
    header::{AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE, HOST, LOCATION, PROXY_AUTHORIZATION, USER_AGENT},
    uri::Scheme,
};
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::Incoming;
use hyper_util::{
    client::{
        legacy::{self, Client},
        proxy::matcher::Matcher,
    },
    rt::{TokioExecutor, TokioTimer},
};
use object_store::client::{
    HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse, HttpResponseBody, HttpService,
};
use oxetcd_gotext::os::causes;
use std::{error::Error, io, sync::Arc, time::Duration};
use url::Url;

const MAX_REDIRECTS: usize = 10;

/// The HTTP/1.1 client of one store.
#[derive(Debug)]
pub(super) struct Requests {
    client: Client<Dialer, HttpRequestBody>,
    proxies: Arc<Matcher>,
    allows_http: bool,
    /// The limit on the wait for a response to begin, and then for each part of its body.
    read_timeout: Option<Duration>,
}

impl Requests {
    pub(super) fn new(dialer: Dialer, allows_http: bool, read_timeout: Option<Duration>) -> Requests {
        let proxies = dialer.proxies.clone();
        let client = Client::builder(TokioExecutor::new()).pool_timer(TokioTimer::new()).build(dialer);
        Requests { client, proxies, allows_http, read_timeout }
    }

    async fn send(&self, mut request: HttpRequest) -> Result<Response<Incoming>, HttpError> {
        if request.uri().scheme() == Some(&Scheme::HTTP) {
            if !self.allows_http {
                return Err(invalid("URL scheme is not allowed: this request requires https"));
            }
            // With TLS, the tunnel has presented the proxy's credentials instead.
            let proxy = self.proxies.intercept(request.uri());
            if let Some(credentials) = proxy.as_ref().and_then(|proxy| proxy.basic_auth()) {
                request.headers_mut().insert(PROXY_AUTHORIZATION, credentials.clone());
            }
        }
        let agent = HeaderValue::from_static(concat!("oxetcd/", env!("CARGO_PKG_VERSION")));
        request.headers_mut().entry(USER_AGENT).or_insert(agent);
        within(self.read_timeout, self.client.request(request)).await.map_err(failed)?.map_err(failed)
    }

    fn limited(&self, body: Incoming) -> HttpResponseBody {
        let read_timeout = self.read_timeout;
        let frames = stream::try_unfold(body, move |mut body| async move {
            let frame = within(read_timeout, body.frame()).await.map_err(failed)?;
            Ok::<_, HttpError>(frame.transpose().map_err(failed)?.map(|frame| (frame, body)))
        });
        HttpResponseBody::new(StreamBody::new(frames))
    }
}

#[async_trait::async_trait]
impl HttpService for Requests {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        for _ in 0..=MAX_REDIRECTS {
            let response = self.send(request.clone()).await?;
            let Some(next) = redirected(request, &response) else {
                return Ok(response.map(|body| self.limited(body)));
            };
            request = next;
        }
        Err(invalid("too many redirects"))
    }
}

/// The request that `response` asks for instead of `request`, if it is a redirect.
fn redirected(mut request: HttpRequest, response: &Response<Incoming>) -> Option<HttpRequest> {
    let becomes_get = match response.status() {
        StatusCode::MOVED_PERMANENTLY | StatusCode::FOUND => request.method() == Method::POST,
        StatusCode::SEE_OTHER => request.method() != Method::HEAD,
        StatusCode::TEMPORARY_REDIRECT | StatusCode::PERMANENT_REDIRECT => false,
        _ => return None,
    };
    let old = Url::parse(&request.uri().to_string()).ok()?;
    let new = old.join(response.headers().get(LOCATION)?.to_str().ok()?).ok()?;
    *request.uri_mut() = Uri::try_from(new.as_str()).ok()?;
    if new.origin() != old.origin() {
        // Another server must not get the credentials.
        request.headers_mut().remove(AUTHORIZATION);
        request.headers_mut().remove(HOST);
    }
    if becomes_get {
        *request.method_mut() = Method::GET;
        *request.body_mut() = HttpRequestBody::empty();
        request.headers_mut().remove(CONTENT_LENGTH);
        request.headers_mut().remove(CONTENT_TYPE);
    }
    Some(request)
}

fn invalid(problem: &str) -> HttpError {
    HttpError::new_boxed(HttpErrorKind::InvalidRequest, problem.into())
}

/// Gives `error` the kind by which `object_store` decides whether to repeat the request.
fn failed(error: impl Error + Send + Sync + 'static) -> HttpError {
    let kind = causes(&error).find_map(kind_of).unwrap_or(HttpErrorKind::Unknown);
    HttpError::new(kind, error)
}

fn kind_of(cause: &(dyn Error + 'static)) -> Option<HttpErrorKind> {
    if let Some(error) = cause.downcast_ref::<legacy::Error>() {
        return error.is_connect().then_some(HttpErrorKind::Connect);
    }
    if let Some(error) = cause.downcast_ref::<hyper::Error>() {
        let is_closed = error.is_closed() || error.is_incomplete_message() || error.is_body_write_aborted();
        return is_closed.then_some(HttpErrorKind::Request);
    }
    match cause.downcast_ref::<io::Error>()?.kind() {
        io::ErrorKind::TimedOut => Some(HttpErrorKind::Timeout),
        io::ErrorKind::ConnectionAborted
        | io::ErrorKind::ConnectionReset
        | io::ErrorKind::BrokenPipe
        | io::ErrorKind::UnexpectedEof => Some(HttpErrorKind::Interrupted),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
