//! A TCP proxy in front of a cluster: forwards each client connection to a reachable member.
//!
//! The traffic is not inspected, so TLS and authentication are end to end between client and member. An
//! unreachable member is deactivated, and retried periodically, or as soon as a client finds no active
//! member.

mod remotes;

use crate::{Srv, StartError};
use oxetcd_transport::server::{Connection, Listener, tcp};
pub use remotes::Remote;
use remotes::Remotes;
use std::{io, net::SocketAddr, path::PathBuf, sync::Arc, time::Duration};
use tokio::{
    io::copy_bidirectional,
    net::{TcpStream, lookup_host},
    task::JoinSet,
};

/// The timeout for connecting to a member.
const DIAL_TIMEOUT: Duration = Duration::from_secs(10);

/// How long start-up waits for DNS to resolve an endpoint that cannot be the gateway itself.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(1);

/// Settings of the gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// The listen address, as `host:port`.
    pub listen: String,
    /// Members, as `host:port` or URLs; used when SRV discovery finds none.
    pub endpoints: Vec<String>,
    /// SRV discovery of the members.
    pub srv: Srv,
    /// The CAs that verify discovered members; members that fail verification are ignored.
    pub trusted_ca_file: Option<PathBuf>,
    /// Skips the verification of discovered members.
    pub insecure_discovery: bool,
    /// The interval between retries of an unreachable member; zero is five minutes.
    pub retry_delay: Duration,
}

/// A gateway whose listener is bound.
pub struct Gateway {
    listener: Listener,
    remotes: Arc<Remotes>,
    retry_delay: Duration,
}

impl Gateway {
    /// Discovers the members and binds the listener.
    ///
    /// # Errors
    /// When there is no endpoint, an address is invalid or in use, or an endpoint is the gateway itself.
    pub async fn listen(options: Options) -> Result<Gateway, StartError> {
        let remotes = remotes(&options).await?;
        reject_loop(&options.listen, &remotes).await?;
        let listener = Listener::bind_tcp(&options.listen, false, None).await?;
        let endpoints: Vec<String> = remotes.iter().map(Remote::address).collect();
        tracing::info!(?endpoints, "ready to proxy client requests");
        let delay =
            if options.retry_delay.is_zero() { Duration::from_secs(300) } else { options.retry_delay };
        Ok(Gateway { listener, remotes: Arc::new(Remotes::new(remotes)), retry_delay: delay })
    }

    /// The bound address.
    ///
    /// # Errors
    /// When `getsockname` fails.
    pub fn address(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    /// Forwards connections until the future is dropped.
    pub async fn run(self) {
        let monitor = monitor(self.remotes.clone(), self.retry_delay);
        let accept = async {
            loop {
                let client = self.listener.accept().await;
                tokio::spawn(forward(client, self.remotes.clone(), self.retry_delay));
            }
        };
        tokio::join!(monitor, accept);
    }
}

/// The discovered members, or else the configured endpoints.
async fn remotes(options: &Options) -> Result<Vec<Remote>, StartError> {
    let places = options.srv.discover(options.trusted_ca_file.as_deref(), options.insecure_discovery).await?;
    let found = places.iter().map(|(_, place)| Remote {
        host: place.host.trim_end_matches('.').to_owned(),
        port: place.port,
        priority: place.priority,
        weight: place.weight,
    });
    let found: Vec<Remote> = found.collect();
    if !found.is_empty() {
        return Ok(found);
    }
    let given = options.endpoints.iter().map(|endpoint| Remote::parse(endpoint));
    let given = given.collect::<Result<Vec<_>, _>>()?;
    if given.is_empty() { Err(StartError::NoEndpoints) } else { Ok(given) }
}

/// Rejects an endpoint that is the gateway itself, to which it would forward in an endless loop.
async fn reject_loop(listen: &str, remotes: &[Remote]) -> Result<(), StartError> {
    let unresolved = |source| StartError::UnresolvedListenAddress { address: listen.to_owned(), source };
    let own: Vec<SocketAddr> = lookup_host(listen).await.map_err(unresolved)?.collect();
    let lookups: Vec<_> = remotes.iter().map(|remote| oxetcd_dns::resolve(&remote.host)).collect();
    let deadline = tokio::time::Instant::now() + RESOLVE_TIMEOUT;
    for (remote, lookup) in remotes.iter().zip(lookups) {
        let addresses = match own.iter().any(|own| own.port() == remote.port) {
            true => lookup.await,
            false => tokio::time::timeout_at(deadline, lookup).await.unwrap_or(Ok(Vec::new())),
        };
        let addresses = addresses
            .map_err(|source| StartError::UnresolvedEndpoint { host: remote.host.clone(), source })?;
        if remote.port != 0 && addresses.into_iter().any(|ip| own.contains(&(ip, remote.port).into())) {
            return Err(StartError::ForwardingLoop { endpoint: remote.address(), listen: listen.to_owned() });
        }
    }
    Ok(())
}

async fn forward(mut client: Connection, remotes: Arc<Remotes>, retry_delay: Duration) {
    let Some(mut member) = connect(&remotes, retry_delay).await else { return };
    let _ = member.set_nodelay(true);
    // An error closes both connections, so it needs no other report.
    let _ = copy_bidirectional(&mut client, &mut member).await;
}

/// Connects to an active member, or as a last resort to a deactivated one. Returns `None` if none can be
/// reached.
async fn connect(remotes: &Arc<Remotes>, retry_delay: Duration) -> Option<TcpStream> {
    let mut failed = Vec::new();
    while let Some(remote) = remotes.pick() {
        let address = remote.address();
        match dial(&address).await {
            Ok(member) => return Some(member),
            Err(error) => {
                remotes.set_active(&remote, false);
                tracing::warn!(address, interval = ?retry_delay, %error, "deactivated endpoint");
                failed.push(remote);
            }
        }
    }
    // After a rolling restart every member is deactivated, although all are up. They are dialed at once,
    // because a dead host takes the whole timeout. None is filtered by its state, which another connection
    // may have just changed.
    let mut dials = JoinSet::new();
    for remote in remotes.all().into_iter().filter(|remote| !failed.contains(remote)) {
        dials.spawn(activate(remote, remotes.clone()));
    }
    while let Some(dialed) = dials.join_next().await {
        if let Ok(Ok(member)) = dialed {
            // The other dials go on, so that later connections are spread over all members that are back.
            dials.detach_all();
            return Some(member);
        }
    }
    None
}

/// Dials a deactivated member, and activates it if it answers.
async fn activate(remote: Remote, remotes: Arc<Remotes>) -> io::Result<TcpStream> {
    let address = remote.address();
    let member = dial(&address).await?;
    remotes.set_active(&remote, true);
    tracing::info!(address, "activated");
    Ok(member)
}

async fn dial(address: &str) -> io::Result<TcpStream> {
    let dialed = tokio::time::timeout(DIAL_TIMEOUT, oxetcd_dns::connect(address)).await;
    let member = dialed.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))?;
    tcp::keep_alive(&member)?;
    Ok(member)
}

/// Retries the deactivated members periodically.
async fn monitor(remotes: Arc<Remotes>, interval: Duration) {
    loop {
        tokio::time::sleep(interval).await;
        for remote in remotes.inactive() {
            let address = remote.address();
            if let Err(error) = activate(remote, remotes.clone()).await {
                tracing::warn!(
                    address,
                    ?interval,
                    %error,
                    "failed to activate endpoint (stay inactive for another interval)"
                );
            }
        }
    }
}
