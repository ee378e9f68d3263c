//! An application that uses our crates beside the latest tokio, tonic, reqwest, rustls and axum.
//!
//! `cargo xtask ci --only outside` builds it without our lock file, and runs it. It uses those crates as
//! their own documentation does, and so fails if one of our crates has changed how they behave.

use oxetcd_client::{Client, Config, Etcd, MemoryTls, TlsOptions, TlsPem};
use rustls::pki_types::{PrivateKeyDer, ServerName};
use std::{error::Error, net::SocketAddr, sync::Arc};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};
use tokio_rustls::{TlsAcceptor, TlsConnector, server::TlsStream};

type Outcome<T = ()> = Result<T, Box<dyn Error>>;
type Certified = rcgen::CertifiedKey<rcgen::KeyPair>;

const HOST: &str = "127.0.0.1";

#[tokio::main]
async fn main() -> Outcome {
    let certified = rcgen::generate_simple_self_signed([HOST.to_owned()])?;
    let web = serve(&certified, axum::Router::new().fallback(async || "hello")).await?;
    call_with_rustls(web, &certified).await?;
    call_with_reqwest(web, &certified).await?;

    let member = oxetcd_server::TestMember::start().await?;
    let front = terminate_tls(&certified, member.client_url().trim_start_matches("http://").parse()?).await?;
    call_with_our_client(front, &certified).await?;
    call_with_tonic(member.client_url().to_owned()).await?;
    println!("rustls, reqwest, axum and tonic work beside oxetcd-client and oxetcd-server");
    Ok(())
}

/// Accepts TLS connections with rustls's default provider.
struct TlsListener {
    tcp: TcpListener,
    tls: TlsAcceptor,
}

impl TlsListener {
    #[allow(deprecated, reason = "applications still use this builder, which panics with two providers")]
    async fn bind(certified: &Certified, protocol: &[u8]) -> Outcome<TlsListener> {
        let key = PrivateKeyDer::Pkcs8(certified.signing_key.serialize_der().into());
        let config = rustls::ServerConfig::builder().with_no_client_auth();
        let mut config = config.with_single_cert(vec![certified.cert.der().clone()], key)?;
        config.alpn_protocols = vec![protocol.to_vec()];
        Ok(TlsListener { tcp: TcpListener::bind((HOST, 0)).await?, tls: Arc::new(config).into() })
    }

    async fn next(&self) -> (TlsStream<TcpStream>, SocketAddr) {
        let (stream, address) = self.tcp.accept().await.expect("a connection");
        (self.tls.accept(stream).await.expect("a handshake"), address)
    }
}

impl axum::serve::Listener for TlsListener {
    type Io = TlsStream<TcpStream>;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Self::Io, SocketAddr) {
        self.next().await
    }

    fn local_addr(&self) -> std::io::Result<SocketAddr> {
        self.tcp.local_addr()
    }
}

async fn serve(certified: &Certified, routes: axum::Router) -> Outcome<SocketAddr> {
    let listener = TlsListener::bind(certified, b"http/1.1").await?;
    let address = listener.tcp.local_addr()?;
    tokio::spawn(axum::serve(listener, routes).into_future());
    Ok(address)
}

/// Puts the application's TLS in front of `member`, so that our client's provider meets the default one.
async fn terminate_tls(certified: &Certified, member: SocketAddr) -> Outcome<SocketAddr> {
    let listener = TlsListener::bind(certified, b"h2").await?;
    let address = listener.tcp.local_addr()?;
    tokio::spawn(async move {
        let (mut client, _) = listener.next().await;
        tokio::io::copy_bidirectional(&mut client, &mut TcpStream::connect(member).await?).await
    });
    Ok(address)
}

#[allow(deprecated, reason = "applications still use this builder, which panics with two providers")]
async fn call_with_rustls(web: SocketAddr, certified: &Certified) -> Outcome {
    let mut roots = rustls::RootCertStore::empty();
    roots.add(certified.cert.der().clone())?;
    let config = rustls::ClientConfig::builder().with_root_certificates(roots).with_no_client_auth();
    let connector = TlsConnector::from(Arc::new(config));
    let mut stream = connector.connect(ServerName::try_from(HOST)?, TcpStream::connect(web).await?).await?;
    stream.write_all(b"GET / HTTP/1.1\r\nHost: web\r\n\r\n").await?;
    let mut status = [0; 12];
    stream.read_exact(&mut status).await?;
    assert_eq!(&status, b"HTTP/1.1 200");
    Ok(())
}

async fn call_with_reqwest(web: SocketAddr, certified: &Certified) -> Outcome {
    let root = reqwest::Certificate::from_der(certified.cert.der())?;
    let client = reqwest::Client::builder().no_proxy().tls_certs_only([root]).build()?;
    assert_eq!(client.get(format!("https://{web}")).send().await?.text().await?, "hello");
    Ok(())
}

async fn call_with_our_client(member: SocketAddr, certified: &Certified) -> Outcome {
    let pem = TlsPem { trusted_ca: Some(certified.cert.pem().into()), ..TlsPem::default() };
    let mut config = Config::new([format!("https://{member}")]);
    config.tls = Some(Arc::new(MemoryTls::new(pem, TlsOptions::default())?));
    let etcd = Etcd::from(Client::connect(config).await?);
    etcd.put("greeting", "hello").await?;
    assert_eq!(etcd.value("greeting").await?, Some("hello".into()));
    Ok(())
}

/// Our generated stubs must accept the channel of the application's tonic.
async fn call_with_tonic(member: String) -> Outcome {
    let channel = tonic::transport::Endpoint::from_shared(member)?.connect().await?;
    let request = oxetcd_client::api::etcdserverpb::RangeRequest::key("greeting");
    let response = oxetcd_grpc::etcdserverpb::kv_client::KvClient::new(channel).range(request).await?;
    assert_eq!(response.into_inner().kvs[0].value, "hello");
    Ok(())
}
