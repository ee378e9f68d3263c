//! Origin and host checks for browser requests.
//!
//! Any web page can make a browser send requests to this machine, so a request from another origin is refused
//! unless `--cors` allows that origin. A page can also repoint its own domain at this machine, and so become
//! the same origin (DNS rebinding, CVE-2018-5702). With TLS the certificate check prevents that. Without TLS, a
//! browser must call this server by a name that is known to be its own.

use super::Text;
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode, header};
use oxetcd_config::{Config, Url, parse_urls};
use oxetcd_tls::Identity;
use oxetcd_transport::server::redirect_to_clean_path;
use std::{collections::BTreeSet, net::IpAddr, sync::Arc};
use tonic::body::Body;

/// etcd's error for a gateway request whose certificate names a user.
const NAME_IGNORED: &str =
    "CommonName of client sending a request against gateway will be ignored and not used as expected";
/// The wildcard.
const ANY: &str = "*";
/// The paths that monitors call.
const MONITORING_PATHS: [&str; 5] = ["/health", "/livez", "/readyz", "/metrics", "/version"];
const CORS: [(header::HeaderName, &str); 2] = [
    (header::ACCESS_CONTROL_ALLOW_HEADERS, "accept, content-type, authorization"),
    (header::ACCESS_CONTROL_ALLOW_METHODS, "POST, GET, OPTIONS, PUT, DELETE"),
];

/// The allowed origins and host names.
#[derive(Clone, Debug, Default)]
pub(crate) struct Access {
    /// `--cors`.
    origins: BTreeSet<String>,
    /// `--host-whitelist`. If it is not empty, it binds programs too.
    hosts: BTreeSet<String>,
    /// The hosts of the advertised URLs, and of the listed origins.
    own_hosts: Vec<String>,
}

impl Access {
    pub(crate) fn of(config: &Config) -> Access {
        let origins = config.listen.cors.clone();
        let listed: Vec<Url> = origins.iter().flat_map(|origin| parse_urls(origin)).flatten().collect();
        let urls =
            config.cluster.advertise_client.iter().chain(&config.cluster.advertise_peer).chain(&listed);
        let own_hosts = urls.map(|url| url.host().to_ascii_lowercase()).collect();
        Access { origins, hosts: config.listen.host_whitelist.clone(), own_hosts }
    }

    /// The response to a plain HTTP request on a client port, if its host name or its origin is not allowed.
    pub(crate) fn client_refusal<B>(&self, request: &Request<B>) -> Option<Text> {
        let by_origin = || {
            let why = self.origin_refusal(request)?;
            tracing::warn!(
                origin = self.page_origin(request),
                host = authority(request),
                "rejected an HTTP request: {why}"
            );
            Some(Text::error(StatusCode::FORBIDDEN, why))
        };
        self.host_refusal(request).or_else(by_origin)
    }

    /// The response to a request on a peer or metrics port that must not be routed: a refusal or a redirect.
    ///
    /// Members and probes call these ports by names that `--host-whitelist` need not list, so only browsers
    /// are checked. A browser sends no `Origin` with a GET to its own page's host, but names itself.
    pub(crate) fn intercept<B>(&self, request: &Request<B>) -> Option<Response<Body>> {
        let is_browser = request.headers().contains_key(header::ORIGIN) || resembles_browser(request);
        if is_browser && let Some(refusal) = self.client_refusal(request) {
            return Some(refusal.into_response());
        }
        redirect_to_clean_path(request)
    }

    /// The response to an unencrypted request whose host name is not allowed.
    fn host_refusal<B>(&self, request: &Request<B>) -> Option<Text> {
        if request.extensions().get::<Arc<Identity>>().is_some() {
            return None;
        }
        let host = host_name(authority(request));
        let is_allowed = match self.hosts.is_empty() {
            true => !self.may_be_rebound(request) || self.is_own_host(host),
            false => self.hosts.contains(ANY) || self.hosts.contains(host),
        };
        if is_allowed {
            return None;
        }
        tracing::warn!(host, "rejecting HTTP request to prevent DNS rebinding attacks");
        let remedy = match self.hosts.is_empty() {
            // A whitelist would also bind programs, and so refuse the probes.
            true => format!("allow its pages:\n  etcd --cors http://{}", authority(request)),
            false => "add the name to --host-whitelist.".to_owned(),
        };
        let text = format!(
            "\nThis server was called by a name that is not on its list: {host:?}.\n\n\
             Either use HTTPS, where any name will do, or {remedy}\n\n\
             The list keeps web pages from reaching this server (DNS rebinding, CVE-2018-5702).\n"
        );
        Some(Text::error(StatusCode::MISDIRECTED_REQUEST, text))
    }

    /// Whether the request may come from a page without TLS that `--cors` does not allow.
    fn may_be_rebound<B>(&self, request: &Request<B>) -> bool {
        let headers = request.headers();
        // A page cannot set this header, and browsers send it only over TLS and to loopback names. So a reverse
        // proxy has ended TLS.
        if headers.contains_key("sec-fetch-mode") || self.origins.contains(ANY) {
            return false;
        }
        match self.page_origin(request) {
            Some(origin) => !origin.starts_with("https:") && !self.lists(origin),
            // A page reads from its own host without an origin. It may change its `User-Agent`, and PowerShell
            // has a browser's, but it cannot remove this header.
            // Node.js and Deno send it too, as `*`, but a page can set that value. So only those requests are
            // exempt that reveal no keys, or that no page can make.
            None => {
                // A browser's WebSocket handshake always has an origin, and a page cannot set this header.
                let is_handshake = headers.contains_key(header::SEC_WEBSOCKET_KEY);
                let is_exempt = is_handshake || MONITORING_PATHS.contains(&request.uri().path());
                request.method().is_safe() && headers.contains_key(header::ACCEPT_LANGUAGE) && !is_exempt
            }
        }
    }

    /// Whether no stranger's name server decides where `host` leads.
    fn is_own_host(&self, host: &str) -> bool {
        let host = host.trim_end_matches('.').to_ascii_lowercase();
        host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
            || host.rsplit('.').next() == Some("localhost")
            || self.own_hosts.iter().any(|own| own.trim_end_matches('.') == host)
    }

    /// The origin of the page that has sent the request, if it names one.
    fn page_origin<'a, B>(&self, request: &'a Request<B>) -> Option<&'a str> {
        let origin = request.headers().get(header::ORIGIN)?.to_str().unwrap_or_default();
        // WebSocket libraries make an origin up. A page cannot change the headers of a handshake, so they tell
        // the two apart. A list in `--cors` binds libraries too.
        let is_library = request.headers().contains_key(header::SEC_WEBSOCKET_KEY)
            && !resembles_browser(request)
            && (self.origins.is_empty() || self.origins.contains(ANY));
        (!is_library).then_some(origin)
    }

    /// Why the request's origin is refused, if it is neither this server nor allowed. Browsers send writes
    /// and WebSocket handshakes without a preflight, so CORS headers alone would not prevent them.
    pub(crate) fn origin_refusal<B>(&self, request: &Request<B>) -> Option<&'static str> {
        let origin = self.page_origin(request)?;
        if is_own_origin(request, origin) || self.lists(origin) {
            None
        } else if has_certificate(request) {
            // A browser presents its certificate for every page that it has open, so `*` does not count.
            Some("with a client certificate, a foreign origin must be listed by name in --cors")
        } else {
            (!self.origins.contains(ANY)).then_some("this origin is not on the list of --cors")
        }
    }

    /// Whether `origin` is listed by name.
    fn lists(&self, origin: &str) -> bool {
        self.origins.iter().any(|listed| listed != ANY && same_origin(listed, origin))
    }

    /// The response to a JSON gateway request whose certificate names a user. The gateway authenticates by
    /// token; treating the request as anonymous, or as that user's, would each surprise some clients. Call
    /// this only while auth is enabled.
    pub(crate) fn ambiguity<B>(request: &Request<B>) -> Option<Text> {
        let identity = request.extensions().get::<Arc<Identity>>()?;
        identity.common_name.as_ref()?;
        Some(Text::error(StatusCode::BAD_REQUEST, NAME_IGNORED))
    }

    /// The value of `Access-Control-Allow-Origin` for a request with `headers`.
    pub(crate) fn origin(&self, headers: &HeaderMap) -> Option<HeaderValue> {
        if self.origins.contains(ANY) {
            return Some(HeaderValue::from_static(ANY));
        }
        let origin = headers.get(header::ORIGIN)?;
        self.lists(origin.to_str().ok()?).then(|| origin.clone())
    }

    /// Adds the CORS headers that let `origin` read the response.
    pub(crate) fn allow(origin: HeaderValue, headers: &mut HeaderMap) {
        for (name, value) in CORS {
            headers.insert(name, HeaderValue::from_static(value));
        }
        headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    }
}

fn resembles_browser<B>(request: &Request<B>) -> bool {
    let agent = request.headers().get(header::USER_AGENT);
    request.headers().contains_key(header::ACCEPT_LANGUAGE)
        || request.headers().contains_key("sec-fetch-site")
        || agent.is_some_and(|agent| agent.as_bytes().starts_with(b"Mozilla/"))
}

/// Whether `origin` is this server.
fn is_own_origin<B>(request: &Request<B>, origin: &str) -> bool {
    match request.headers().get("sec-fetch-site") {
        Some(site) => site == "same-origin",
        // Browsers send that header only over TLS and to loopback, and not all of them for WebSockets.
        None => {
            let is = |scheme: &str| same_origin(origin, &format!("{scheme}://{}", authority(request)));
            // Either scheme is accepted, because a reverse proxy may have changed it. With a client
            // certificate only HTTPS is, because anybody on the network can forge a plain HTTP page.
            is("https") || is("http") && !has_certificate(request)
        }
    }
}

fn has_certificate<B>(request: &Request<B>) -> bool {
    request.extensions().get::<Arc<Identity>>().is_some_and(|identity| identity.certificate.is_some())
}

/// Compares two origins, ignoring default ports: browsers omit them, and `--cors` stores them.
fn same_origin(one: &str, other: &str) -> bool {
    fn without_default_port(origin: &str) -> &str {
        let port = if origin.starts_with("https:") { ":443" } else { ":80" };
        origin.strip_suffix(port).unwrap_or(origin)
    }
    without_default_port(one).eq_ignore_ascii_case(without_default_port(other))
}

/// Host and port by which the request calls this server. As in Go, the target's authority overrides `Host`.
fn authority<B>(request: &Request<B>) -> &str {
    let named = request.headers().get(header::HOST).and_then(|host| host.to_str().ok());
    request.uri().authority().map(|at| at.as_str()).or(named).unwrap_or("")
}

/// A host without its port.
fn host_name(host: &str) -> &str {
    if let Some((inner, rest)) = host.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        return if rest.starts_with(':') { inner } else { host };
    }
    match host.split_once(':') {
        Some((name, port)) if !port.contains(':') => name,
        _ => host,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn access(origins: &[&str], hosts: &[&str]) -> Access {
        let set = |list: &[&str]| list.iter().map(ToString::to_string).collect();
        Access { origins: set(origins), hosts: set(hosts), ..Access::default() }
    }

    fn called(access: &Access, host: &str) -> bool {
        let request = Request::builder().header(header::HOST, host).body(()).expect("a request");
        access.host_refusal(&request).is_none()
    }

    #[test]
    fn hosts_are_compared_without_ports() {
        let listed = access(&[], &["localhost", "::1"]);
        for host in ["localhost", "localhost:2379", "[::1]:2379"] {
            assert!(called(&listed, host), "{host}");
        }
        for host in ["", "evil.example", "evil.example:2379", "localhost.evil.example", "[::1]"] {
            assert!(!called(&listed, host), "{host}");
        }
        let mut secure = Request::builder().header(header::HOST, "evil.example").body(()).expect("a request");
        secure.extensions_mut().insert(Arc::new(Identity::default()));
        assert!(listed.host_refusal(&secure).is_none(), "over TLS any name will do");
        assert!(called(&access(&[], &["*"]), "evil.example") && called(&access(&[], &[]), ""));
    }

    #[test]
    fn allowed_origin_is_echoed() {
        let asks = |origin: &str| {
            let mut headers = HeaderMap::new();
            headers.insert(header::ORIGIN, origin.parse().expect("a value"));
            headers
        };
        assert_eq!(access(&["*"], &[]).origin(&HeaderMap::new()).expect("any"), "*");
        let listed = access(&["https://a.example"], &[]);
        assert_eq!(listed.origin(&asks("https://a.example")).expect("listed"), "https://a.example");
        assert_eq!(listed.origin(&asks("https://b.example")), None);
        assert_eq!(listed.origin(&HeaderMap::new()), None);
    }
}
