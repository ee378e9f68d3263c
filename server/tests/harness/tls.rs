//! Certificates for clusters with TLS. The tests' clients present one that names the user `root`.

use hyper_util::rt::TokioIo;
use oxetcd_tls::{Authority, ClientTls, Protocol, Subject, TlsOptions};
use std::{
    fs,
    sync::{Arc, Mutex, PoisonError, Weak},
};
use tempfile::TempDir;
use tokio::net::TcpStream;
use tonic::{
    Status,
    transport::{Channel, Endpoint},
};

/// All clusters that run at once share one authority, so a URL is enough to connect.
static SHARED: Mutex<Weak<Pki>> = Mutex::new(Weak::new());

/// The files, which are deleted with their last user.
pub(crate) struct Pki {
    dir: TempDir,
    client: ClientTls,
}

impl Pki {
    pub(crate) fn shared() -> Arc<Pki> {
        let mut shared = SHARED.lock().unwrap_or_else(PoisonError::into_inner);
        let pki = shared.upgrade().unwrap_or_else(|| Arc::new(Pki::new()));
        *shared = Arc::downgrade(&pki);
        pki
    }

    fn new() -> Pki {
        let dir = tempfile::tempdir().expect("a folder");
        let ca = Authority::new("test").expect("a CA");
        let path = |name: &str| dir.path().join(name);
        fs::write(path("ca.crt"), ca.cert()).expect("written");
        for (serial, name) in [(1, "member"), (2, "root")] {
            let hosts = vec!["127.0.0.1".to_owned()];
            let subject = Subject { common_name: name.to_owned(), hosts, expired: false, serial };
            let issued = ca.issue(&subject).expect("a certificate");
            fs::write(path(&format!("{name}.crt")), issued.cert).expect("written");
            fs::write(path(&format!("{name}.key")), issued.key).expect("written");
        }
        let options = TlsOptions {
            cert_file: Some(path("root.crt")),
            key_file: Some(path("root.key")),
            trusted_ca_file: Some(path("ca.crt")),
            ..TlsOptions::default()
        };
        Pki { client: ClientTls::new(options, Protocol::Grpc).expect("usable files"), dir }
    }

    /// The flags with which `etcdctl` connects as `root`.
    pub(crate) fn etcdctl_flags(&self) -> [String; 3] {
        let files = [("cert", "root.crt"), ("key", "root.key"), ("cacert", "ca.crt")];
        files.map(|(flag, file)| format!("--{flag}={}", self.dir.path().join(file).display()))
    }

    /// A member's flags for mutual TLS with clients and peers.
    pub(crate) fn flags(&self) -> Vec<String> {
        let files = [("cert", "member.crt"), ("key", "member.key"), ("trusted-ca", "ca.crt")];
        let mut flags = Vec::new();
        for side in ["", "peer-"] {
            flags.push(format!("--{side}client-cert-auth"));
            for (kind, file) in files {
                flags.extend([
                    format!("--{side}{kind}-file"),
                    self.dir.path().join(file).display().to_string(),
                ]);
            }
        }
        flags
    }
}

/// Connects to `host:port` as `root`.
pub(super) async fn connect(address: &str) -> Result<Channel, Status> {
    let pki = SHARED.lock().unwrap_or_else(PoisonError::into_inner).upgrade();
    let pki = pki.ok_or_else(|| Status::unavailable("no test holds the certificates"))?;
    let endpoint = Endpoint::from_shared(format!("http://{address}")).expect("a URL");
    let address = address.to_owned();
    let connector = tower::service_fn(move |_: http::Uri| {
        let pki = pki.clone();
        let address = address.clone();
        async move {
            let socket = TcpStream::connect(&address).await?;
            socket.set_nodelay(true)?;
            pki.client.connect(socket, &address).await.map(TokioIo::new)
        }
    });
    let channel = endpoint.connect_timeout(super::ask::ANSWER_LIMIT).connect_with_connector(connector).await;
    channel.map_err(|error| Status::unavailable(error.to_string()))
}
