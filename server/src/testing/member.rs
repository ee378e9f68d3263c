//! One member of a test: its ports, its directory, and its current run.

use super::network::{Network, Route, Traffic};
use crate::{Member, config::Config, runtime::MemberRuntime};
use futures::future::try_join_all;
use std::{io, sync::Arc};
use tempfile::TempDir;
use tokio::sync::watch;

/// Worker threads per member. They are few, because tests run many members at once.
const WORKERS: usize = 2;

/// A member for a test: `TestMember::start().await?`, then connect to [`client_url`](TestMember::client_url).
///
/// It has its own ports on 127.0.0.1, a temporary directory and the memory engine, and never syncs. Dropping
/// it stops it and removes the directory. It runs on its own threads, so a blocking client can use it too.
///
/// # Examples
/// ```
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let member = oxetcd_server::TestMember::start().await?;
/// let etcd = oxetcd_client::Etcd::connect([member.client_url()]).await?;
/// etcd.put("greeting", "hello").await?;
/// assert_eq!(etcd.value("greeting").await?, Some("hello".into()));
/// # Ok(())
/// # }
/// ```
pub struct TestMember {
    /// `None` while it is killed.
    pub(super) running: Option<Member>,
    pub(super) number: usize,
    pub(super) network: Arc<Network>,
    flags: Vec<String>,
    client: Route,
    peer: Route,
    dir: TempDir,
}

impl std::fmt::Debug for TestMember {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TestMember")
            .field("number", &self.number)
            .field("flags", &self.flags)
            .finish_non_exhaustive()
    }
}

impl TestMember {
    /// Starts a cluster of one, and resolves when it serves.
    ///
    /// # Errors
    /// When there is no port or temporary directory, or as [`Member::launch`].
    pub async fn start() -> io::Result<TestMember> {
        TestMember::with_flags(&[]).await
    }

    /// As [`TestMember::start`], with more flags of the `etcd` binary: `&["--max-txn-ops=2"]`.
    ///
    /// # Errors
    /// Also when a flag is refused.
    pub async fn with_flags(flags: &[&str]) -> io::Result<TestMember> {
        Ok(TestMember::bootstrap(1, flags).await?.remove(0))
    }

    /// Where clients connect: `http://127.0.0.1:<port>`.
    pub fn client_url(&self) -> &str {
        &self.client.advertised.url
    }

    /// Stops it gracefully: unlike dropping it, this transfers leadership first.
    ///
    /// # Errors
    /// As [`Member::shutdown`].
    pub async fn stop(mut self) -> io::Result<()> {
        let Some(member) = self.running.take() else { return Ok(()) };
        member.shutdown().await.map_err(io::Error::other)
    }

    /// Starts the members of a new cluster.
    pub(super) async fn bootstrap(size: usize, flags: &[&str]) -> io::Result<Vec<TestMember>> {
        let peers = (0..size).map(|_| Route::reserve()).collect::<io::Result<Vec<_>>>()?;
        let peer_urls = peers.iter().map(|peer| peer.advertised.url.clone()).collect();
        let network = Arc::new(Network { peer_urls, faults: watch::Sender::default() });
        let mut members = Vec::new();
        for (number, peer) in peers.into_iter().enumerate() {
            members.push(TestMember {
                running: None,
                number,
                network: network.clone(),
                flags: flags.iter().map(ToString::to_string).collect(),
                client: Route::reserve()?,
                peer,
                dir: TempDir::with_prefix("oxetcd-")?,
            });
        }
        try_join_all(members.iter_mut().map(TestMember::launch)).await?;
        Ok(members)
    }

    /// Starts it, unless it runs. Its proxies run on its own threads, and so end with it.
    pub(super) async fn launch(&mut self) -> io::Result<()> {
        if self.running.is_none() {
            let config = self.config()?;
            let runtime = MemberRuntime::new(WORKERS).map_err(io::Error::other)?;
            self.network.serve(&runtime.handle, &self.client, self.number, Traffic::Client)?;
            self.network.serve(&runtime.control, &self.peer, self.number, Traffic::Peer)?;
            self.running = Some(Member::launch_in(runtime, config, None).await.map_err(io::Error::other)?);
        }
        Ok(())
    }

    fn config(&self) -> io::Result<Config> {
        let cluster =
            self.network.peer_urls.iter().enumerate().map(|(number, url)| format!("m{number}={url}"));
        let own = [
            format!("--name=m{}", self.number),
            format!("--data-dir={}", self.dir.path().join("data").display()),
            format!("--listen-client-urls={}", self.client.listening.url),
            format!("--advertise-client-urls={}", self.client.advertised.url),
            format!("--listen-peer-urls={}", self.peer.listening.url),
            format!("--initial-advertise-peer-urls={}", self.peer.advertised.url),
            format!("--initial-cluster={}", Vec::from_iter(cluster).join(",")),
        ];
        let common = ["--backend=memory", "--unsafe-no-fsync", "--socket-reuse-port"].map(String::from);
        Config::parse_flags(own.iter().chain(&common).chain(&self.flags).map(String::as_str))
            .map_err(io::Error::other)
    }
}
