//! The checks that precede routing: host names, origins and unclean paths. Probes must pass all of them.

use super::{
    Caller, POST, World, subject,
    table::{Port, Protocol, Variant, Verdict},
    verdict,
    wire::Client,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

const GET: Protocol = Protocol::Http("GET");
const PORTS: [Port; 4] = [Port::Client, Port::Metrics, Port::Peer, Port::Proxy];

fn status(response: &str) -> &str {
    &response[9..12]
}

#[tokio::test]
async fn a_web_page_passes_no_listener_with_an_unlisted_host_or_origin() {
    let world = World::start(false, &["--host-whitelist=127.0.0.1", "--cors=http://listed.example:80"]).await;
    let rebound = [("host", "rebound.example"), ("origin", "http://rebound.example")];
    let foreign = [("origin", "http://foreign.example")];
    for (port, protocol, path) in [
        (Port::Client, Protocol::Grpc, "/etcdserverpb.KV/Put"),
        (Port::Client, POST, "/v3/kv/put"),
        (Port::Client, POST, "/v2/keys/k"),
        (Port::Peer, POST, "/raft"),
        (Port::Peer, POST, "/leases"),
        (Port::Metrics, POST, "/metrics"),
    ] {
        for (headers, expected) in [(&rebound[..], "421"), (&foreign[..], "403")] {
            for version in ["1.0", "1.1"] {
                let mut client = world.client(Caller::Root, &world.listener(port, protocol), path);
                client.variant = Some(Variant { version, content_type: "application/grpc" });
                client.headers.extend(headers.iter().map(|(name, value)| (*name, (*value).to_owned())));
                let response = client.send(protocol, path, r#"{"key":"L2s="}"#).await;
                assert_eq!(status(&response), expected, "{port:?} {path} {headers:?}: {response}");
            }
        }
    }

    // A browser sends no origin when a page reads from its own host.
    let headers = vec![("host", "rebound.example".to_owned()), ("user-agent", "Mozilla/5.0".to_owned())];
    let browser = Client { headers, ..Client::plain(&world.peer.plain) };
    for path in ["/members", "/raft/stream/message/1"] {
        assert_eq!(status(&browser.send(GET, path, "").await), "421", "{path}");
    }

    // Members and probes need not be listed.
    for (listener, path) in
        [(&world.peer, "/version"), (&world.peer, "/raft/probing"), (&world.metrics, "/readyz")]
    {
        let headers = vec![("host", "member.example".to_owned())];
        let response = Client { headers, ..Client::plain(&listener.plain) }.send(GET, path, "").await;
        assert_eq!(status(&response), "200", "{path}: {response}");
    }
}

#[tokio::test]
async fn every_listener_redirects_an_unclean_path() {
    let world = World::start(false, &[]).await;
    for port in PORTS {
        let client = Client::plain(&world.listener(port, GET).plain);
        for (path, location) in [
            ("//health?a=//b", "/health?a=//b"),
            ("/v3//kv/./range", "/v3/kv/range"),
            ("//v2/keys/a/", "/v2/keys/a/"),
            ("/console//index.html", "/console/index.html"),
            ("/raft//probing", "/raft/probing"),
            ("/a/../../a%2Fb", "/a%2Fb"),
            // Neither location may lead a browser to another host.
            ("///other.example", "/other.example"),
            ("//\\other.example", "/%5Cother.example"),
        ] {
            for protocol in [GET, POST] {
                let response = client.send(protocol, path, "").await;
                assert_eq!(status(&response), "307", "{port:?} {path}: {response}");
                assert!(
                    response.contains(&format!("Location: {location}\r\n")),
                    "{port:?} {path}: {response}"
                );
            }
        }
        assert_eq!(status(&client.send(GET, "/.a/..b/c/", "").await), "404", "{port:?}");
    }
}

#[tokio::test]
async fn probes_need_no_credentials_while_auth_is_enabled() {
    let world = World::start(false, &[]).await;
    for (port, path) in [
        (Port::Client, "/health"),
        (Port::Client, "/readyz"),
        (Port::Metrics, "/livez"),
        (Port::Proxy, "/health"),
        (Port::Proxy, "/proxy/health"),
    ] {
        let address = world.listener(port, GET).plain;
        // HAProxy sends no host name by default, and the kubelet sends the pod's address.
        for head in ["HTTP/1.0", "HTTP/1.1\r\nHost: 10.0.0.7:2379\r\nConnection: close"] {
            let request = format!("GET {path} {head}\r\n\r\n");
            let probe = || async {
                let mut socket = TcpStream::connect(&address).await.expect("a connection");
                socket.write_all(request.as_bytes()).await.expect("sent");
                let mut response = String::new();
                socket.read_to_string(&mut response).await.expect("a response");
                status(&response) == "200"
            };
            // The proxy's checks have short timeouts, which a busy machine can miss.
            crate::support::wait_until(&format!("{port:?} accepts {request:?}"), probe).await;
        }
    }
}

#[tokio::test]
async fn by_default_only_other_sites_and_rebound_names_are_refused() {
    let world = World::start(
        false,
        &[
            "--initial-advertise-peer-urls=http://member.example:2380",
            "--initial-cluster=default=http://member.example:2380",
        ],
    )
    .await;
    let socket = Protocol::WebSocket;
    for (protocol, headers, is_admitted) in [
        // Programs: curl, PowerShell, Node's fetch, and WebSocket libraries.
        (POST, "host: etcd.svc", true),
        (GET, "host: etcd.svc; user-agent: Mozilla/5.0", true),
        (GET, "host: etcd.svc; accept-language: *; sec-fetch-mode: cors", true),
        (socket, "host: etcd.svc; accept-language: *", true),
        (socket, "host: etcd.svc; origin: http://etcd.svc", true),
        (socket, "host: etcd.svc; origin: http://localhost/", true),
        // The console: at an address, on a forwarded port, at an advertised name, and behind TLS.
        (POST, "host: [fd00::1]:2379; origin: http://[fd00::1]:2379", true),
        (POST, "host: localhost:9; origin: http://localhost:9", true),
        (POST, "host: Member.example:2379; origin: http://member.example:2379", true),
        (POST, "origin: https://ops.example; sec-fetch-mode: cors; sec-fetch-site: same-origin", true),
        // Other pages.
        (POST, "origin: null", false),
        (socket, "origin: https://other.example; sec-fetch-site: cross-site", false),
        (POST, "origin: http://127.0.0.1:9", false),
        (socket, "origin: https://other.example; user-agent: Mozilla/5.0", false),
        (socket, "host: other.example; origin: http://other.example; user-agent: Mozilla/5.0", false),
        (GET, "host: other.example; accept-language: en; user-agent: curl", false),
        (GET, "host: other.example; accept-language: *", false),
        (socket, "host: other.example; origin: http://other.example; accept-language: *", false),
        (GET, "host: localhost.other.example; accept-language: en; x-forwarded-proto: https", false),
    ] {
        let path = if protocol == GET { "/v2/members" } else { "/v3/auth/status" };
        let mut client = world.client(Caller::Root, &world.http, path);
        let pairs = headers.split("; ").filter_map(|header| header.split_once(": "));
        client.headers.extend(pairs.map(|(name, value)| (name, value.to_owned())));
        let response = client.send(protocol, path, "{}").await;
        assert_eq!(verdict(path, &response) == Verdict::Admitted, is_admitted, "{headers}: {response}");
        assert!(!response.contains("Access-Control"), "{headers}: {response}");
    }
    // Node's fetch, without TLS.
    for path in ["/version", "/metrics", "/health"] {
        let mut client = world.client(Caller::Root, &world.http, path);
        client.headers.extend([("host", "etcd.svc".to_owned()), ("accept-language", "*".to_owned())]);
        assert_eq!(status(&client.send(GET, path, "").await), "200", "{path}");
    }
}

#[tokio::test]
async fn no_user_cuts_off_a_member() {
    let world = World::start(false, &[]).await;
    let own_name = oxetcd_tls::certificate_name(&world.pki.path("server.crt")).unwrap().unwrap();
    for (name, hosts, expected) in [
        ("user", &[][..], "403"),
        ("user", &["localhost", "127.0.0.1"], "200"),
        (&own_name, &[], "200"),
        ("default", &[], "200"),
    ] {
        let add = format!(r#"{{"name":"{name}","password":"secret"}}"#);
        world.client(Caller::Root, &world.http, "").send(POST, "/v3/auth/user/add", &add).await;
        world.pki.issue(&world.pki.ca, "caller", &subject(name, hosts, false, 40));
        let client = Client { tls: Some(world.pki.caller("caller")), ..Client::plain(&world.peer.tls) };
        assert_eq!(status(&client.send(GET, "/members", "").await), expected, "{name} {hosts:?}");
    }
}
