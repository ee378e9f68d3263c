//! The choice of a proxy, and the handshake with it.

use oxetcd_dns::{Proxies, Traffic};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
};

fn proxies(variables: &[(&str, &str)]) -> Proxies {
    Proxies::from_variables(|name| {
        variables.iter().find(|(known, _)| *known == name).map(|(_, value)| value.to_string())
    })
}

/// `NO_PROXY`, a destination, and whether Go's `http.ProxyFromEnvironment` chooses the proxy for it.
const CHOICES: &[(&str, &str, bool)] = &[
    ("", "a.test:1", true),
    ("", "localhost:1", false),
    ("", "a.localhost:1", true),
    ("", "127.8.9.1:1", false),
    ("", "[::1]:1", false),
    ("", "[::ffff:127.0.0.1]:1", false),
    ("", "0.0.0.0:1", true),
    ("b.test,*", "192.0.2.1:1", false),
    ("a.test", "a.test:1", false),
    ("a.test", "x.A.test:1", false),
    ("a.test", "xa.test:1", true),
    ("a.test", "a.test.:1", true),
    ("a.test.", "a.test.:1", false),
    (" b.test , ,A.TEST ", "a.test:1", false),
    ("b.test a.test", "a.test:1", true),
    (".a.test", "a.test:1", true),
    (".a.test", "x.a.test:1", false),
    ("*.a.test", "a.test:1", true),
    ("*.a.test", "y.x.a.test:1", false),
    ("a.test:1", "a.test:1", false),
    ("a.test:1", "a.test:2", true),
    ("a.test:80", "a.test", false),
    (":1", "a.test:1", true),
    ("192.0.2.1", "192.0.2.1:1", false),
    ("192.0.2.1", "192.0.2.2:1", true),
    ("192.0.2.1:2", "192.0.2.1:1", true),
    ("2.1", "192.0.2.1:1", true),
    ("192.0.2.9/25", "192.0.2.127:1", false),
    ("192.0.2.9/25", "192.0.2.128:1", true),
    ("192.0.2.0/24", "[::ffff:192.0.2.1]:1", false),
    ("192.0.2.0/33", "192.0.2.0:1", true),
    ("0.0.0.0/0", "192.0.2.1:1", false),
    ("0.0.0.0/0", "[2001:db8::1]:1", true),
    ("0.0.0.0/0", "a.test:1", true),
    ("::/0", "[2001:db8::1]:1", false),
    ("2001:db8::/32", "[2001:db9::1]:1", true),
    ("2001:db8::1", "[2001:db8:0::1]:1", false),
    ("[2001:db8::1]:1", "[2001:db8::1]:1", false),
    ("[2001:db8::1]:2", "[2001:db8::1]:1", true),
];

#[test]
fn no_proxy_rules_match_go() {
    for (no_proxy, address, expected) in CHOICES {
        let proxies = proxies(&[("http_proxy", "proxy.test:3128"), ("no_proxy", no_proxy)]);
        assert_eq!(proxies.forwards(address), *expected, "{no_proxy:?} {address}");
    }
}

#[test]
fn plain_requests_get_absolute_form_and_credentials() {
    let prepared = |variables: &[(&str, &str)]| {
        let mut request = http::Request::get("/v2/keys?x=1").body(()).expect("valid");
        proxies(variables).prepare("a.test:1", &mut request).expect("valid");
        let credentials = request.headers().get("proxy-authorization");
        (request.uri().to_string(), credentials.map(|value| value.to_str().expect("text").to_owned()))
    };
    let absolute = "http://a.test:1/v2/keys?x=1".to_owned();
    let both = [("HTTP_PROXY", "http://u:p%40@proxy.test/"), ("http_proxy", "x:y@other.test")];
    assert_eq!(prepared(&both), (absolute.clone(), Some("Basic dTpwQA==".to_owned())));
    assert_eq!(prepared(&[("HTTP_PROXY", ""), ("http_proxy", "proxy.test")]), (absolute, None));
    for unused in [
        ("HTTPS_PROXY", "u:p@proxy.test"),
        ("ALL_PROXY", "proxy.test"),
        ("HTTP_PROXY", "socks5://u:p@proxy.test"),
        ("HTTP_PROXY", "proxy.test:port"),
    ] {
        assert_eq!(prepared(&[unused]), ("/v2/keys?x=1".to_owned(), None), "{unused:?}");
    }
}

/// Connects to `a.test:1` through a proxy that sends `response`. Returns what the proxy got, and what came
/// through the tunnel.
async fn tunnel(url: &str, traffic: Traffic, response: &[u8]) -> (Vec<u8>, Result<Vec<u8>, String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let url = format!("{url}{}", listener.local_addr().expect("bound"));
    let proxy = async {
        let mut socket = listener.accept().await.expect("a client").0;
        let mut received = Vec::new();
        // A client that has seen enough resets the connection.
        let _ = socket.write_all(response).await;
        let _ = socket.shutdown().await;
        let _ = socket.read_to_end(&mut received).await;
        received
    };
    let client = async {
        let connected = proxies(&[("HTTPS_PROXY", &url)]).connect("a.test:1", traffic, None).await;
        let mut received = Vec::new();
        connected.map_err(|error| error.to_string())?.read_to_end(&mut received).await.expect("it is closed");
        Ok(received)
    };
    tokio::join!(proxy, client)
}

#[tokio::test]
async fn tunnel_keeps_bytes_sent_with_handshake_response() {
    let (sent, received) =
        tunnel("http://u@", Traffic::Grpc, b"HTTP/1.0 200 Connected\r\nVia: x\r\n\r\nfirst").await;
    assert_eq!(
        sent,
        b"CONNECT a.test:1 HTTP/1.1\r\nHost: a.test:1\r\nProxy-Authorization: Basic dTo=\r\n\r\n"
    );
    assert_eq!(received, Ok(b"first".to_vec()));

    let response = b"\x05\x02\x01\x00\x05\x00\x00\x03\x01x\x00\x09first";
    let (sent, received) = tunnel("socks5://u:pw@", Traffic::Https, response).await;
    assert_eq!(sent, b"\x05\x02\x00\x02\x01\x01u\x02pw\x05\x01\x00\x03\x06a.test\x00\x01");
    assert_eq!(received, Ok(b"first".to_vec()));
}

#[tokio::test]
async fn a_refusal_names_the_cause_and_no_password() {
    for (scheme, response, cause) in [
        ("http", &b"HTTP/1.1 407 Proxy Authentication Required\r\n\r\n"[..], "407 Proxy Authentication"),
        ("http", b"SSH-2.0\r\n\r\n", "malformed"),
        ("http", &[b'x'; 20_000], "malformed"),
        ("http", b"HTTP/1.1 200", "eof"),
        ("socks5", b"\x05\x02\x01\x01", "authentication"),
        ("socks5", b"\x05\x00\x05\x04\x00\x01", "reply code 4"),
    ] {
        let error =
            tunnel(&format!("{scheme}://u:secret@"), Traffic::Https, response).await.1.expect_err(cause);
        let error = error.replace("end of file", "eof");
        assert!(
            error.starts_with("proxy 127.0.0.1:") && error.contains(cause) && !error.contains("secret"),
            "{error}"
        );
    }
    let unusable = proxies(&[
        ("HTTPS_PROXY", "https://127.0.0.1:1"),
        ("HTTP_PROXY", "127.0.0.1:1"),
        ("REQUEST_METHOD", "GET"),
    ]);
    for (traffic, cause) in [(Traffic::Https, "not supported"), (Traffic::Http, "CGI")] {
        let error = unusable.connect("a.test:1", traffic, None).await.expect_err(cause);
        assert!(error.to_string().contains(cause), "{error}");
    }
}
