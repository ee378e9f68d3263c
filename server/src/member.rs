//! A running member and its listeners.

mod reload;
mod root_user;
mod smb;

use crate::{
    Error,
    announce::announce,
    apis::Apis,
    config::{Config, CoreConfig},
    extras::{self, Extras},
    http::{Access, Http, PeerCertificates, PeerHttp, Role, check_all},
    port::{Port, Speaks},
    runtime::{self, MemberRuntime},
    sockets::{Addresses, Sockets, net_limits},
    waiting,
};
use arc_swap::ArcSwap;
use futures::future::BoxFuture;
use oxetcd_checks::{RootPassword, certificates, check_unnamed_dir, membership, read_root_password};
use oxetcd_node::{FatalError, Node, PreparedNode, RestoreAgreement, RunningNode};
use oxetcd_services::Audit;
use oxetcd_storage::EngineFactory;
use oxetcd_transport::server::{Listener, serve};
use std::sync::Arc;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// A running member, on threads of its own.
///
/// After [`Member::shutdown`] its files and sockets are closed. Dropping it closes them too, and blocks until
/// then; that cuts requests off, but loses no acknowledged write. Both wait up to ten seconds for work that
/// cannot be cancelled, such as a defragmentation, and log a warning if it goes on. A deleted file may stay
/// open while its space is being freed.
///
/// The [crate's front page](crate#embed-a-member) has an example.
pub struct Member {
    pub(crate) node: Node,
    running: RunningNode,
    addresses: Addresses,
    access: Arc<ArcSwap<Access>>,
    audit: Arc<Audit>,
    servers: JoinSet<()>,
    /// The peer listeners, which stop last.
    peer_servers: JoinSet<()>,
    /// Cancelled to stop accepting client requests.
    closing: CancellationToken,
    /// Cancelled to stop the peer listeners.
    leaving: CancellationToken,
    /// Dropped last: it waits until the fields above have released the engine.
    runtime: MemberRuntime,
}

impl std::fmt::Debug for Member {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Member").finish_non_exhaustive()
    }
}

impl Member {
    fn new(
        running: RunningNode,
        addresses: Addresses,
        access: Access,
        audit: Arc<Audit>,
        mut runtime: MemberRuntime,
    ) -> Self {
        runtime.closer = Some(running.closer());
        Member {
            node: running.node(),
            running,
            addresses,
            access: Arc::new(ArcSwap::from_pointee(access)),
            audit,
            servers: JoinSet::new(),
            peer_servers: JoinSet::new(),
            closing: CancellationToken::new(),
            leaving: CancellationToken::new(),
            runtime,
        }
    }

    /// Starts the member that `config` describes, and resolves when it serves.
    ///
    /// # Errors
    /// For example when an address is in use, or the data directory is locked or damaged.
    pub async fn launch(config: Config) -> Result<Member, Error> {
        Member::launch_or_replace(config, None).await
    }

    /// As [`Member::launch`], with a custom storage engine instead of the one that `config` names.
    ///
    /// # Errors
    /// As [`Member::launch`], and when the engine's name is not allowed or the data directory is another
    /// engine's.
    pub async fn launch_with(mut config: Config, engine: Arc<dyn EngineFactory>) -> Result<Member, Error> {
        engine.name().clone_into(&mut config.member.backend);
        Member::launch_or_replace(config, Some(engine)).await
    }

    async fn launch_or_replace(
        config: Config,
        factory: Option<Arc<dyn EngineFactory>>,
    ) -> Result<Member, Error> {
        let share = smb::warn(&config.core());
        loop {
            let runtime = MemberRuntime::new(oxetcd_node::async_workers(&config))?;
            match Member::launch_in(runtime, config.clone(), factory.clone()).await {
                Err(error) if Member::prepare_replacement(&config, &error) => {}
                launched => return launched.map_err(|error| smb::explain(error, share)),
            }
        }
    }

    /// Records `error` in the data directory if an extra can repair it by replacing the member. Returns
    /// whether it did; the caller should then launch the member again with `config`.
    #[doc(hidden)]
    pub fn prepare_replacement(config: &Config, error: &Error) -> bool {
        matches!(error, Error::Node(error) if extras::note_failure(&config.core(), error))
    }

    /// The bound addresses, with the actual ports if it was configured with port 0.
    pub fn addresses(&self) -> &Addresses {
        &self.addresses
    }

    /// Boxed, so that a program which embeds a member does not compile all the startup code again.
    pub(crate) fn launch_in(
        runtime: MemberRuntime,
        config: Config,
        factory: Option<Arc<dyn EngineFactory>>,
    ) -> BoxFuture<'static, Result<Member, Error>> {
        Box::pin(runtime::within(
            runtime.handle.clone(),
            Box::pin(Member::run_phases(runtime, config, factory)),
        ))
    }

    async fn run_phases(
        runtime: MemberRuntime,
        config: Config,
        factory: Option<Arc<dyn EngineFactory>>,
    ) -> Result<Member, Error> {
        let settings = config.extras.clone();
        let config = config.core();
        announce(&config, &settings);
        check_unnamed_dir(&config, |warning| tracing::warn!("{warning}"))
            .map_err(|error| Error::DataDir(error.into()))?;
        let root_password = read_root_password(&config, |warning| tracing::warn!("{warning}"))?;
        let certificates = certificates::Monitor::new(&config);
        let mut prepared = PreparedNode::new(config).await?;
        certificates.export(prepared.metrics());
        prepared.metrics().server.identify_build(env!("CARGO_PKG_VERSION"), env!("OXETCD_GIT_SHA"));
        let extras = Extras::prepare(&settings, &prepared)?;
        extras.find_cluster(&mut prepared, &runtime, factory.is_some()).await?;
        let config = prepared.config().clone();
        let sockets = Sockets::bind(&prepared, &runtime.control).await?;
        let audit = Audit::new(prepared.metrics().audit_dropped.clone());
        audit.open(config.observe.audit_log.as_deref())?;
        let opened = extras.open(prepared, factory).await?;
        let (opened, sockets) = waiting::agree_on_revision(opened, sockets, &runtime).await?;
        let restore = opened.restore_agreement();
        if config.storage.memory_mlock {
            lock_memory()?;
        }
        let effective = opened.prepared().config().clone();
        let run = async { opened.run(|host| extras.plug_in(&effective, host)) };
        let running = runtime::within(runtime.control.clone(), run).await?;
        let mut member = Member::new(running, sockets.addresses(), Access::of(&config), audit, runtime);
        // Peers are served first: joining needs a leader.
        let Sockets { client, client_http, metrics, peer } = sockets;
        member.serve_peers(&config, peer, restore);
        member.serve_metrics(&config, metrics);
        member.monitor_certificates(certificates);
        member.check_membership(&config).await;
        member.running.join_cluster(Extras::published(&settings, &config, member.running.host())).await?;
        // A member that is removed or has failed is about to exit.
        let mut may_serve = !member.running.is_removed();
        match root_password {
            _ if !may_serve => {}
            Some(RootPassword::Usable(password)) => tokio::select! {
                () = root_user::enable_users(&member.node, &password) => {}
                () = member.failed() => may_serve = false,
            },
            Some(RootPassword::Malformed(error)) if member.node.users().is_enabled() => {
                tracing::warn!(%error, "ignored a malformed root password, because authentication is enabled");
            }
            Some(RootPassword::Malformed(error)) => return Err(error.into()),
            None => {}
        }
        check_all(&member.node, member.running.extras()).await;
        if may_serve && !member.running.is_removed() {
            member.serve_clients(&config, (client, client_http));
        }
        Ok(member)
    }

    fn monitor_certificates(&mut self, monitor: certificates::Monitor) {
        let closing = self.closing.clone();
        let checking = monitor.run(self.node.metrics().clone());
        let until_closing = async move {
            closing.run_until_cancelled(checking).await;
        };
        self.servers.spawn(self.running.essential("certificate-check", until_closing));
    }

    /// Warns of settings that the stored member list contradicts. That comes before the wait for a quorum,
    /// which they may prevent.
    async fn check_membership(&self, config: &CoreConfig) {
        // On an external database, a member registers its URLs anew at every startup.
        if config.delegated.log.is_some() {
            return;
        }
        self.running.replay_log().await;
        for warning in membership::warnings(config, self.node.member_id(), &self.node.cluster().members()) {
            tracing::warn!("{warning}");
        }
    }

    fn http(&self, role: Role) -> Http {
        Http::new(&self.running, role, self.access.clone(), self.audit.clone())
    }

    fn serve_clients(
        &mut self,
        config: &CoreConfig,
        (listeners, http_listeners): (Vec<Listener>, Vec<Listener>),
    ) {
        let apis = Arc::new(Apis::new(config, self.http(Role::Client), &self.closing));
        let limits = net_limits(config);
        let speaks = if http_listeners.is_empty() { Speaks::Everything } else { Speaks::Grpc };
        let listeners = listeners.into_iter().map(|listener| (listener, speaks));
        let mut urls = Vec::new();
        let mut console = None;
        for (listener, speaks) in listeners.chain(http_listeners.into_iter().map(|http| (http, Speaks::Http)))
        {
            let address = listener.address();
            let traffic = speaks.traffic();
            let scheme = if listener.tcp_address().is_some() { "http" } else { "unix" };
            let is_local = listener.tcp_address().is_some_and(|address| address.ip().is_loopback());
            if listener.tls.is_some() {
                urls.push(format!("{scheme}s://{address}"));
                tracing::info!(
                    address,
                    traffic,
                    terminal.routine = is_local,
                    "serving client traffic securely"
                );
            }
            if listener.plain {
                urls.push(format!("{scheme}://{address}"));
                tracing::info!(
                    address,
                    traffic,
                    terminal.routine = is_local,
                    "serving client traffic insecurely; this is strongly discouraged!"
                );
            }
            if speaks != Speaks::Grpc {
                console = console.or(apis.announce_page(&listener));
            }
            let memory = self.node.memory().clone();
            let renewals = self.runtime.renewals.clone();
            let port = Arc::new(Port { apis: apis.clone(), speaks, memory, renewals });
            let serving = serve(listener, port, limits, self.closing.clone());
            self.servers.spawn(self.running.essential("client-listener", serving));
        }
        // Scripts wait for both lines: see docs/monitoring.md.
        tracing::info!(
            service = "",
            status = "SERVING",
            terminal.routine = true,
            "grpc service status changed"
        );
        let endpoint = config.delegated.log.as_ref().map(|log| &log.address);
        let data_dir =
            if endpoint.is_none() { std::path::absolute(&config.member.data_dir).ok() } else { None };
        tracing::info!(
            terminal.ready_at = urls.join(", "),
            terminal.console = console,
            "terminal.data-dir" = data_dir.map(|dir| dir.display().to_string()),
            "terminal.datastore-endpoint" = endpoint,
            "ready to serve client requests"
        );
    }

    fn serve_peers(
        &mut self,
        config: &CoreConfig,
        listeners: Vec<Listener>,
        restore: Option<Arc<RestoreAgreement>>,
    ) {
        for listener in listeners {
            tracing::info!(
                address = listener.address(),
                traffic = "peer",
                terminal.routine = true,
                "serving peers"
            );
            let http = self.http(Role::Peer);
            let handler = Arc::new(PeerHttp {
                http: Arc::new(http),
                certificates: PeerCertificates::of(config),
                restore: restore.clone(),
                workers: self.runtime.handle.clone(),
            });
            let serving = serve(listener, handler, net_limits(config), self.leaving.clone());
            self.peer_servers
                .spawn_on(self.running.essential("peer-listener", serving), &self.runtime.control);
        }
    }

    fn serve_metrics(&mut self, config: &CoreConfig, listeners: Vec<Listener>) {
        for listener in listeners {
            tracing::info!(address = listener.address(), traffic = "metrics", "serving HTTP");
            let http = Arc::new(self.http(Role::Metrics));
            let serving = serve(listener, http, net_limits(config), self.closing.clone());
            self.servers.spawn(self.running.essential("metrics-listener", serving));
        }
    }

    /// Resolves when the member must stop: it has failed, or was removed from the cluster.
    pub async fn failed(&self) {
        self.running.failed(&self.closing).await;
    }

    /// Stops the member gracefully: transfers leadership, finishes the requests in progress, and writes
    /// everything to disk.
    ///
    /// # Errors
    /// With the cause, if the member had failed.
    pub async fn shutdown(mut self) -> Result<(), Error> {
        let stopped = runtime::within(self.runtime.handle.clone(), self.wind_down()).await;
        let closed = tokio::task::spawn_blocking(move || drop(self)).await;
        Ok(stopped.and(closed.map_err(FatalError::from))?)
    }

    async fn wind_down(&mut self) -> Result<(), FatalError> {
        self.running.transfer_leadership().await;
        self.closing.cancel();
        while self.servers.join_next().await.is_some() {}
        self.running.stop().await;
        self.leaving.cancel();
        while self.peer_servers.join_next().await.is_some() {}
        self.running.finish().await
    }
}

/// Keeps what the process touches out of swap. Pages are locked as they are touched, since far more is
/// reserved than used. LMDB exempts its map again.
#[cfg(target_os = "linux")]
fn lock_memory() -> Result<(), Error> {
    use rustix::mm::{MlockAllFlags, mlockall};
    mlockall(MlockAllFlags::CURRENT | MlockAllFlags::FUTURE | MlockAllFlags::ONFAULT)
        .map_err(|error| Error::LockMemory(error.into()))?;
    tracing::warn!(
        "--memory-mlock keeps this process's memory out of swap; unlike etcd's, it does not lock the database file, \
         so reads may wait for the disk"
    );
    Ok(())
}

#[cfg(not(target_os = "linux"))]
fn lock_memory() -> Result<(), Error> {
    tracing::warn!("--memory-mlock has no effect: it is supported only on Linux");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;

    #[tokio::test]
    async fn peers_are_answered_while_every_client_worker_is_busy() -> Result<(), Box<dyn std::error::Error>>
    {
        let dir = tempfile::tempdir()?;
        let config = Config::parse_flags([
            format!("--data-dir={}", dir.path().join("data").display()),
            "--listen-client-urls=http://127.0.0.1:0".to_owned(),
            "--advertise-client-urls=http://127.0.0.1:0".to_owned(),
            "--listen-peer-urls=http://127.0.0.1:0".to_owned(),
        ])?;
        let member = Member::launch_in(MemberRuntime::new(1)?, config, None).await?;
        let (occupied, is_occupied) = mpsc::channel();
        let (release, released) = mpsc::channel::<()>();
        member.runtime.handle.spawn(async move { occupied.send(()).map(|()| released.recv()) });
        is_occupied.recv()?;
        let peer = member.addresses().peer[0].to_string();
        assert_eq!(oxetcd_testkit::http::http_get(&peer, "/raft/probing").0, 200);
        drop(release);
        Ok(member.shutdown().await?)
    }
}
