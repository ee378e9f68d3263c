//! Certificates for clusters with TLS. The tests' clients present one that names their user, usually `root`.

use hyper_util::rt::TokioIo;
use oxetcd_tls::{Authority, ClientTls, Protocol, Subject, TlsOptions};
use std::{
    fs,
    path::{Path, PathBuf},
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
    root: Arc<ClientTls>,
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
        for (serial, name) in (1..).zip(["member", "root", "team", "batch", "filler"]) {
            let hosts = vec!["127.0.0.1".to_owned()];
            let subject = Subject { common_name: name.to_owned(), hosts, expired: false, serial };
            let issued = ca.issue(&subject).expect("a certificate");
            fs::write(path(&format!("{name}.crt")), issued.cert).expect("written");
            fs::write(path(&format!("{name}.key")), issued.key).expect("written");
        }
        Pki { root: client(dir.path(), "root", Protocol::Grpc), dir }
    }

    /// The TLS settings of a client that connects as `user`.
    pub(crate) fn client_of(&self, user: &str, protocol: Protocol) -> Arc<ClientTls> {
        client(self.dir.path(), user, protocol)
    }

    /// The environment in which `etcdctl` connects as `user`.
    pub(crate) fn etcdctl_variables(&self, user: &str) -> [(&'static str, PathBuf); 3] {
        let [cert, key, ca] = files_of(self.dir.path(), user);
        [("ETCDCTL_CERT", cert), ("ETCDCTL_KEY", key), ("ETCDCTL_CACERT", ca)]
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

/// The certificate and the key of `user`, and the certificate of the CA.
fn files_of(dir: &Path, user: &str) -> [PathBuf; 3] {
    [dir.join(format!("{user}.crt")), dir.join(format!("{user}.key")), dir.join("ca.crt")]
}

fn client(dir: &Path, user: &str, protocol: Protocol) -> Arc<ClientTls> {
    let [cert_file, key_file, trusted_ca_file] = files_of(dir, user).map(Some);
    let options = TlsOptions { cert_file, key_file, trusted_ca_file, ..TlsOptions::default() };
    Arc::new(ClientTls::new(options, protocol).expect("usable files"))
}

/// Connects to `host:port` as `root`.
pub(super) async fn connect_as_root(address: &str) -> Result<Channel, Status> {
    let pki = SHARED.lock().unwrap_or_else(PoisonError::into_inner).upgrade();
    let pki = pki.ok_or_else(|| Status::unavailable("no test holds the certificates"))?;
    connect(pki.root.clone(), address).await
}

/// Connects to `host:port` with the certificate of `client`.
pub(crate) async fn connect(client: Arc<ClientTls>, address: &str) -> Result<Channel, Status> {
    let endpoint = Endpoint::from_shared(format!("http://{address}")).expect("a URL");
    let address = address.to_owned();
    let connector = tower::service_fn(move |_: http::Uri| {
        let client = client.clone();
        let address = address.clone();
        async move {
            let socket = TcpStream::connect(&address).await?;
            socket.set_nodelay(true)?;
            client.connect(socket, &address).await.map(TokioIo::new)
        }
    });
    let channel = endpoint.connect_timeout(super::ask::ANSWER_LIMIT).connect_with_connector(connector).await;
    channel.map_err(|error| Status::unavailable(error.to_string()))
}
