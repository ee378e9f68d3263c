//! Requests to servers on loopback that give scripted responses.

use super::*;
use oxetcd_tls::{ClientTls, Protocol, TlsOptions};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    net::TcpListener,
    sync::mpsc,
};

const OK: &str = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";

/// Answers every request with `response`, and keeps the connection open. Returns its address, and the headers
/// of the requests in lower case.
async fn server(response: String) -> (String, mpsc::UnboundedReceiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let (sender, requests) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        loop {
            let mut stream = BufReader::new(listener.accept().await.unwrap().0);
            let sender = sender.clone();
            let response = response.clone();
            tokio::spawn(async move {
                let mut head = String::new();
                while stream.read_line(&mut head).await.is_ok_and(|bytes| bytes > 0) {
                    if head.ends_with("\r\n\r\n") {
                        let _ = sender.send(std::mem::take(&mut head).to_lowercase());
                        let _ = stream.write_all(response.as_bytes()).await;
                    }
                }
            });
        }
    });
    (address, requests)
}

fn dialer(proxy: &str) -> Dialer {
    let tls = TlsOptions { insecure_skip_verify: true, ..TlsOptions::default() };
    let tls = Arc::new(ClientTls::new(tls, Protocol::Http1).unwrap());
    let proxies = Arc::new(Matcher::builder().all(proxy).build_lossy());
    Dialer { tls, proxies, timeout: None }
}

fn client(proxy: &str, read_timeout: Option<Duration>) -> Requests {
    Requests::new(dialer(proxy), true, read_timeout)
}

async fn get(client: &Requests, url: String) -> Result<bytes::Bytes, HttpError> {
    let request = http::Request::get(url).header(AUTHORIZATION, "secret");
    client.call(request.body(HttpRequestBody::empty()).unwrap()).await?.into_body().bytes().await
}

fn redirect(location: &str) -> String {
    format!("HTTP/1.1 307 Moved\r\nLocation: {location}\r\nContent-Length: 0\r\n\r\n")
}

#[tokio::test]
async fn a_redirect_takes_no_credentials_to_another_server() {
    let (second, mut at_second) = server(OK.to_owned()).await;
    let (first, mut at_first) = server(redirect(&format!("http://{second}/new"))).await;
    assert_eq!(get(&client("", None), format!("http://{first}/old")).await.unwrap(), "ok");
    assert!(at_first.recv().await.unwrap().contains("authorization: secret"));
    let redirected = at_second.recv().await.unwrap();
    assert!(redirected.starts_with("get /new ") && !redirected.contains("secret"), "{redirected}");
}

#[tokio::test]
async fn a_loop_of_redirects_and_forbidden_http_are_errors() {
    let (store, _) = server(redirect("/again")).await;
    let url = format!("http://{store}/");
    let error = get(&client("", None), url.clone()).await.unwrap_err();
    assert!(error.to_string().contains("too many redirects"), "{error}");
    let error = get(&Requests { allows_http: false, ..client("", None) }, url).await.unwrap_err();
    assert!(error.to_string().contains("requires https"), "{error}");
}

#[tokio::test]
async fn a_stalled_header_or_body_times_out() {
    for response in [&OK[..10], &OK[..OK.len() - 1]] {
        let (store, _) = server(response.to_owned()).await;
        let error = get(&client("", Some(Duration::from_millis(50))), format!("http://{store}/")).await;
        assert_eq!(error.unwrap_err().kind(), HttpErrorKind::Timeout, "{response}");
    }
}

#[tokio::test]
async fn a_proxy_forwards_http_and_tunnels_https() {
    let (store, mut at_store) = server(OK.to_owned()).await;
    let (proxy, mut at_proxy) = server("HTTP/1.1 403 No\r\nContent-Length: 2\r\n\r\nno".to_owned()).await;
    let through_proxy = || client(&format!("http://user:password@{proxy}"), None);
    assert_eq!(get(&through_proxy(), format!("http://{store}/a")).await.unwrap(), "no");
    let refused = get(&through_proxy(), format!("https://{store}/a")).await.unwrap_err();
    assert_eq!(refused.kind(), HttpErrorKind::Connect);
    for start in [format!("get http://{store}/a "), format!("connect {store} ")] {
        let request = at_proxy.recv().await.unwrap();
        assert!(request.starts_with(&start) && request.contains("proxy-authorization: basic"), "{request}");
    }
    assert!(at_store.try_recv().is_err());
}

#[tokio::test]
async fn a_connection_lets_hyper_send_an_upload_without_copying_it() {
    let (store, _) = server(OK.to_owned()).await;
    let uri: Uri = format!("http://{store}/").parse().unwrap();
    let connection = tower::ServiceExt::oneshot(dialer(""), uri).await.unwrap();
    assert!(hyper::rt::Write::is_write_vectored(&connection));
}
