//! Every route on every port against every kind of caller: see `table.txt`.
//!
//! `OXETCD_SERVER_PROGRAM=/path/to/etcd` tries the table on the official server, without the routes and the
//! rule for foreign origins that only we have.

mod audit;
mod boundary;
mod discovery;
mod table;
mod wire;

use crate::{
    access::pki::{Pki, data_dir, subject},
    api::proxies::{Between, proxy_at},
    support::Server,
};
use oxetcd_testkit::{is_ours, server_program};
use std::sync::OnceLock;
use table::{Port, Protocol, Row, Variant, Verdict};
use wire::Client;

const POST: Protocol = Protocol::Http("POST");
const PUT: Protocol = Protocol::Http("PUT");
/// `root:other`
const V2_ROOT: &str = "Basic cm9vdDpvdGhlcg==";
/// `user:secret`
const V2_USER: &str = "Basic dXNlcjpzZWNyZXQ=";

/// The columns of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Caller {
    Anonymous,
    BadToken,
    User,
    Root,
    V2Root,
    UserCertificate,
    RootCertificate,
    ForeignOrigin,
    ForeignOriginWithCertificate,
    OwnOriginWithCertificate,
    RevokedSimpleToken,
    JwtOfOldPassword,
    ExpiredJwt,
    JwtOfOldUsers,
    ReboundHost,
}

/// The callers of a member with simple tokens.
const CALLERS: [Caller; 12] = [
    Caller::Anonymous,
    Caller::BadToken,
    Caller::User,
    Caller::Root,
    Caller::V2Root,
    Caller::UserCertificate,
    Caller::RootCertificate,
    Caller::ForeignOrigin,
    Caller::ForeignOriginWithCertificate,
    Caller::OwnOriginWithCertificate,
    Caller::RevokedSimpleToken,
    Caller::ReboundHost,
];
/// The callers that only a member with JWTs has.
const JWT_CALLERS: [Caller; 3] = [Caller::JwtOfOldPassword, Caller::ExpiredJwt, Caller::JwtOfOldUsers];
const JWT_SECRET: &str = "a secret of some length";

/// The addresses of one kind of listener.
#[derive(Clone)]
struct Listener {
    plain: String,
    tls: String,
}

impl Listener {
    fn new() -> Listener {
        let address = || format!("127.0.0.1:{}", oxetcd_testkit::free_port());
        Listener { plain: address(), tls: address() }
    }

    fn flag(&self, name: &str) -> String {
        format!("--{name}=http://{},https://{}", self.plain, self.tls)
    }
}

/// A member with users, which listens everywhere with and without TLS.
struct World {
    server: Server,
    pki: Pki,
    grpc: Listener,
    http: Listener,
    metrics: Listener,
    peer: Listener,
    root_token: String,
    user_token: String,
    stale_tokens: Vec<(Caller, String)>,
    /// Started at its first request.
    proxy: OnceLock<Between>,
}

impl World {
    async fn start(separate_http: bool, flags: &[&str]) -> World {
        World::start_with(separate_http, flags, &[]).await
    }

    async fn start_with(separate_http: bool, flags: &[&str], env: &[(&str, &str)]) -> World {
        let pki = Pki::new();
        for (serial, name) in [(20, "root"), (21, "user"), (22, "")] {
            pki.issue(&pki.ca, &format!("as-{name}"), &subject(name, &["127.0.0.1"], false, serial));
        }
        let grpc = Listener::new();
        let metrics = Listener::new();
        let peer = Listener::new();
        let http = if separate_http { Listener::new() } else { grpc.clone() };
        let mut command = std::process::Command::new(server_program());
        command.arg("--data-dir").arg(data_dir(&pki)).args(["--bcrypt-cost=4", "--unsafe-no-fsync"]);
        command.args(pki.client_flags()).args(pki.peer_flags()).args(flags).envs(env.iter().copied());
        command.args([grpc.flag("listen-client-urls"), grpc.flag("advertise-client-urls")]);
        command.args([metrics.flag("listen-metrics-urls"), peer.flag("listen-peer-urls")]);
        command.args(separate_http.then(|| http.flag("listen-client-http-urls")));
        let server = Server::launch(command).expect("a member");
        let (root_token, user_token, stale_tokens, proxy) = Default::default();
        let mut world =
            World { server, pki, grpc, http, metrics, peer, root_token, user_token, stale_tokens, proxy };
        world.add_users().await;
        world.enable_auth().await;
        world.change_root_password().await;
        world
    }

    /// Sends a request as root, logs in again, and returns the token that root had before.
    async fn outdate_token(&mut self, path: &str, body: &str) -> String {
        let response = self.client(Caller::Root, &self.http, path).send(POST, path, body).await;
        assert!(response.starts_with("HTTP/1.1 200"), "{path}: {response}");
        self.user_token = self.log_in("user").await;
        let token = self.log_in("root").await;
        std::mem::replace(&mut self.root_token, token)
    }

    /// Sets root's password again. The member cannot tell that it is the same.
    async fn change_root_password(&mut self) {
        let token =
            self.outdate_token("/v3/auth/user/changepw", r#"{"name":"root","password":"secret"}"#).await;
        self.stale_tokens.push((Caller::RevokedSimpleToken, token.clone()));
        self.stale_tokens.push((Caller::JwtOfOldPassword, token));
    }

    /// A member that issues JWTs, and has tokens for the [`JWT_CALLERS`].
    async fn start_with_jwts() -> World {
        let secret = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(&secret, JWT_SECRET).expect("written");
        let flag = format!("--auth-token=jwt,priv-key={},sign-method=HS256,ttl=1h", secret.path().display());
        let mut world = World::start(false, &[&flag]).await;
        let token = world.outdate_token("/v3/auth/user/add", r#"{"name":"new","password":"secret"}"#).await;
        world.stale_tokens.push((Caller::JwtOfOldUsers, token));
        let claims = serde_json::json!({"username": "root", "revision": 1000, "exp": 1});
        let key = jsonwebtoken::EncodingKey::from_secret(JWT_SECRET.as_bytes());
        let expired = jsonwebtoken::encode(&jsonwebtoken::Header::default(), &claims, &key.expect("a key"))
            .expect("signed");
        world.stale_tokens.push((Caller::ExpiredJwt, expired));
        world
    }

    fn listener(&self, port: Port, protocol: Protocol) -> Listener {
        match port {
            Port::Client if protocol == Protocol::Grpc => self.grpc.clone(),
            Port::Client => self.http.clone(),
            Port::Metrics => self.metrics.clone(),
            Port::Peer => self.peer.clone(),
            Port::Proxy => {
                let proxy = self.proxy.get_or_init(|| proxy_at(&self.grpc.plain, &[]));
                Listener { plain: proxy.address.clone(), tls: String::new() }
            }
        }
    }

    async fn set_up(&self, protocol: Protocol, path: &str, body: &str) -> String {
        let response = Client::plain(&self.http.plain).send(protocol, path, body).await;
        assert!(response.starts_with("HTTP/1.1 20"), "{path}: {response}");
        response
    }

    async fn add_users(&self) {
        for name in ["root", "user"] {
            self.set_up(POST, "/v3/auth/user/add", &format!(r#"{{"name":"{name}","password":"secret"}}"#))
                .await;
            self.set_up(POST, "/v3/auth/role/add", &format!(r#"{{"name":"{name}"}}"#)).await;
            self.set_up(POST, "/v3/auth/user/grant", &format!(r#"{{"user":"{name}","role":"{name}"}}"#))
                .await;
        }
        let grant = r#"{"name":"user","perm":{"permType":"READWRITE","key":"L2s=","range_end":"L2w="}}"#;
        self.set_up(POST, "/v3/auth/role/grant", grant).await;
        if is_ours() {
            self.set_up(PUT, "/v2/auth/users/root", r#"{"user":"root","password":"other"}"#).await;
            let guest = r#"{"role":"guest","permissions":{"kv":{"read":["/*"],"write":["/*"]}}}"#;
            self.set_up(PUT, "/v2/auth/roles/guest", guest).await;
            let user = r#"{"user":"user","password":"secret","roles":["guest"]}"#;
            self.set_up(PUT, "/v2/auth/users/user", user).await;
            self.set_up(PUT, "/v2/auth/enable", "").await;
        }
    }

    async fn enable_auth(&mut self) {
        self.set_up(POST, "/v3/auth/enable", "{}").await;
        (self.root_token, self.user_token) = (self.log_in("root").await, self.log_in("user").await);
    }

    async fn log_in(&self, name: &str) -> String {
        let login = format!(r#"{{"name":"{name}","password":"secret"}}"#);
        let response = self.set_up(POST, "/v3/auth/authenticate", &login).await;
        let token = response.split_once(r#""token":""#).and_then(|(_, rest)| rest.split_once('"'));
        token.expect("a token").0.to_owned()
    }

    fn client(&self, caller: Caller, listener: &Listener, path: &str) -> Client {
        let root = Some(&*self.root_token);
        let foreign = Some("https://other.example".to_owned());
        let (authorization, certificate, origin) = match caller {
            Caller::Anonymous => (None, None, None),
            Caller::BadToken => (Some("aaaaaaaaaaaaaaaa.1"), None, None),
            Caller::User if path.starts_with("/v2/") => (Some(V2_USER), None, None),
            Caller::User => (Some(&*self.user_token), None, None),
            Caller::Root => (root, None, None),
            Caller::V2Root => (Some(V2_ROOT), None, None),
            Caller::UserCertificate => (None, Some("as-user"), None),
            Caller::RootCertificate => (None, Some("as-root"), None),
            Caller::ForeignOrigin => (root, None, foreign),
            Caller::ReboundHost => (root, None, Some("http://rebound.example".to_owned())),
            Caller::ForeignOriginWithCertificate => (root, Some("as-"), foreign),
            Caller::OwnOriginWithCertificate => {
                (root, Some("as-"), Some(format!("https://{}", listener.tls)))
            }
            Caller::RevokedSimpleToken
            | Caller::JwtOfOldPassword
            | Caller::ExpiredJwt
            | Caller::JwtOfOldUsers => {
                let found = self.stale_tokens.iter().find(|(owner, _)| *owner == caller);
                (Some(&*found.expect("a token").1), None, None)
            }
        };
        let headers = [
            ("authorization", authorization.map(str::to_owned)),
            ("accept-language", origin.as_ref().map(|_| "en".to_owned())),
            ("host", (caller == Caller::ReboundHost).then(|| "rebound.example".to_owned())),
            ("origin", origin),
        ];
        Client {
            address: if certificate.is_some() { &listener.tls } else { &listener.plain }.clone(),
            tls: certificate.map(|name| self.pki.caller(name)),
            headers: headers.into_iter().filter_map(|(name, value)| Some((name, value?))).collect(),
            variant: None,
        }
    }

    /// Sends the row's request, and undoes what would change the verdicts of other rows.
    async fn send(&mut self, row: &Row, caller: Caller, variant: Option<Variant>) -> String {
        let listener = self.listener(row.port, row.protocol);
        let path = row.path();
        // An empty request in its protobuf envelope: without one, etcd drops the connection.
        let body = if path == "/leases/internal" { "\n\0" } else { row.body };
        let client = Client { variant, ..self.client(caller, &listener, &path) };
        let response = client.send(row.protocol, &path, body).await;
        if path.to_lowercase().ends_with("disable") && verdict(&path, &response) == Verdict::Admitted {
            self.enable_auth().await;
        } else if path == "/v2/auth/enable" {
            self.client(Caller::Root, &self.http, &path).send(PUT, &path, "").await;
        }
        response
    }
}

fn verdict(path: &str, response: &str) -> Verdict {
    const REFUSALS: [&str; 11] = [
        "HTTP/1.1 421",
        "HTTP/1.1 401",
        "HTTP/1.1 403",
        "HTTP/1.1 400 Bad Request at the handshake",
        "CommonName of client",
        "etcdserver: permission denied",
        "etcdserver: user name is empty",
        "etcdserver: invalid auth token",
        "etcdserver: revision of auth store is old",
        "PermissionDenied: ",
        "Unauthenticated: ",
    ];
    const ABSENCES: [&str; 5] =
        ["404 page not found", r#""Not Found""#, "HTTP/1.1 405", "only gRPC is spoken", "Unimplemented: "];
    let has = |text: &&str| response.contains(text);
    // etcd refuses these two without naming the cause.
    let is_silent_refusal = path.starts_with("/members/promote/") && has(&"HTTP/1.1 500")
        || path.to_lowercase().ends_with("observe") && !has(&"/ke/") && !has(&"result");
    if REFUSALS.iter().any(has) {
        Verdict::Refused
    } else if ABSENCES.iter().any(has) {
        Verdict::Absent
    } else if is_silent_refusal {
        Verdict::Refused
    } else {
        Verdict::Admitted
    }
}

/// Over a WebSocket, etcd 3.7.5 answers only the methods that take a stream: the others wait for the body to
/// end.
fn etcd_answers(row: &Row) -> bool {
    let takes_stream = ["/v3/watch", "/v3/lease/keepalive"].contains(&&*row.path());
    !row.is_ours && row.port != Port::Proxy && (row.protocol != Protocol::WebSocket || takes_stream)
}

/// The verdict that the table gives; `None` if the request cannot be made, or etcd has no such rule.
fn expected(row: &Row, caller: Caller, variant: Option<Variant>) -> Option<Verdict> {
    let names_a_user = matches!(caller, Caller::UserCertificate | Caller::RootCertificate);
    let borrows_certificate = caller == Caller::ForeignOriginWithCertificate;
    let needs_tls = names_a_user || borrows_certificate || caller == Caller::OwnOriginWithCertificate;
    let is_web_page = borrows_certificate || matches!(caller, Caller::ForeignOrigin | Caller::ReboundHost);
    let is_user_at_peer = caller == Caller::UserCertificate && row.port == Port::Peer;
    let is_only_ours = is_web_page || is_user_at_peer || JWT_CALLERS.contains(&caller) || variant.is_some();
    // No browser speaks HTTP/2 without TLS.
    let is_impossible = caller == Caller::ReboundHost && row.protocol == Protocol::Grpc;
    if (needs_tls || is_web_page) && row.port == Port::Proxy || is_impossible || is_only_ours && !is_ours() {
        return None;
    }
    let is_gateway =
        row.port == Port::Client && row.protocol != Protocol::Grpc && row.path().starts_with("/v3");
    match row.protocol {
        Protocol::WebSocket if variant.is_some() => None,
        Protocol::Grpc if variant.is_some() && !borrows_certificate => Some(Verdict::Absent),
        // As in etcd, a proxy lists itself, and asks no member.
        _ if row.port == Port::Proxy && row.path().ends_with("/MemberList") => Some(Verdict::Admitted),
        _ if names_a_user && is_gateway => Some(Verdict::Refused),
        _ => Some(row.verdicts[caller as usize]),
    }
}

async fn check(
    world: &mut World,
    callers: &[Caller],
    variant: Option<Variant>,
    applies: impl Fn(&Row) -> bool,
) {
    let mut wrong = Vec::new();
    for row in table::rows().iter().filter(|row| applies(row) && (is_ours() || etcd_answers(row))) {
        assert_eq!(row.verdicts.len(), CALLERS.len() + JWT_CALLERS.len(), "{row:?}");
        let path = row.path();
        for &caller in callers {
            let Some(expected) = expected(row, caller, variant) else { continue };
            let response = world.send(row, caller, variant).await;
            if verdict(&path, &response) != expected {
                let Row { port, protocol, .. } = row;
                wrong.push(format!(
                    "{port:?} {protocol:?} {variant:?} {path}, {caller:?}: not {expected:?}: {response:.400?}"
                ));
            }
        }
    }
    assert!(wrong.is_empty(), "{} wrong verdicts:\n{}", wrong.len(), wrong.join("\n"));
}

#[tokio::test]
#[ignore = "full tier"]
async fn route_access_matches_table() {
    check(&mut World::start(false, &[]).await, &CALLERS, None, |_| true).await;
}

#[tokio::test]
#[ignore = "full tier"]
async fn stale_jwts_have_the_access_in_the_table() {
    // Disabling auth revokes every token, so those rows come last.
    let mut world = World::start_with_jwts().await;
    let disables = |row: &Row| row.path().to_lowercase().ends_with("disable");
    check(&mut world, &JWT_CALLERS, None, |row| !disables(row)).await;
    check(&mut world, &[Caller::JwtOfOldPassword, Caller::ExpiredJwt], None, disables).await;
}

#[tokio::test]
#[ignore = "full tier"]
async fn http_version_and_content_type_grant_no_access() {
    let mut world = World::start(false, &[]).await;
    let callers = [Caller::Anonymous, Caller::RootCertificate, Caller::ForeignOriginWithCertificate];
    for variant in table::variants() {
        check(&mut world, &callers, Some(variant), |row| !row.path().starts_with("/v3beta")).await;
    }
}

#[tokio::test]
#[ignore = "full tier"]
async fn route_access_matches_table_with_separate_http_port() {
    let mut world = World::start(true, &[]).await;
    let http_at_grpc = Client::plain(&world.grpc.plain);
    if is_ours() {
        assert!(http_at_grpc.send(POST, "/v3/kv/range", "{}").await.starts_with("HTTP/1.1 415"));
        let grpc_at_http =
            Client::plain(&world.http.plain).send(Protocol::Grpc, "/etcdserverpb.KV/Range", "{}").await;
        assert!(grpc_at_http.contains("404"), "{grpc_at_http}");
    }
    // The services are the same as on a shared port: one of them stands for all.
    let is_rpc = |row: &Row| row.protocol == Protocol::Grpc || row.path().starts_with("/v3");
    check(&mut world, &CALLERS, None, |row| {
        row.port == Port::Client && (!is_rpc(row) || row.path().to_lowercase().contains("cluster"))
    })
    .await;
}

#[tokio::test]
#[ignore = "full tier"]
async fn certificate_auth_needs_same_or_listed_origin() {
    let world = World::start(false, &["--cors=https://listed.example:443"]).await;
    let own = format!("https://{}", world.http.tls);
    let origins = [
        (own.clone(), None, true),
        ("https://listed.example".to_owned(), Some("cross-site"), true),
        ("https://proxy.example".to_owned(), Some("same-origin"), true),
        (own.replace("https", "http"), None, false),
        ("https://127.0.0.1".to_owned(), Some("same-site"), false),
        ("http://listed.example".to_owned(), None, false),
        ("https://listed.example.other.example".to_owned(), None, false),
        ("null".to_owned(), None, false),
        ("*".to_owned(), None, false),
    ];
    for (origin, site, is_admitted) in origins {
        let mut client = world.client(Caller::OwnOriginWithCertificate, &world.http, "");
        client.headers = vec![("authorization", world.root_token.clone()), ("origin", origin.clone())];
        client.headers.extend(site.map(|site| ("sec-fetch-site", site.to_owned())));
        for (protocol, path) in [
            (POST, "/v3/kv/range"),
            (Protocol::WebSocket, "/v3/kv/range"),
            (Protocol::Http("OPTIONS"), "/v3/kv/range"),
            (Protocol::Http("GET"), "/v2/keys"),
        ] {
            let response = client.send(protocol, path, r#"{"key":"L2s="}"#).await;
            let expected = if is_admitted { Verdict::Admitted } else { Verdict::Refused };
            assert_eq!(verdict(path, &response), expected, "{origin} {protocol:?} {path}: {response}");
            assert!(is_admitted || !response.contains("Access-Control"), "{response}");
        }
    }
}
