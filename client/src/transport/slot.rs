//! One member's connection and its dial state.
//!
//! A slot dials in the background and shares the connection. tonic's channel would reconnect inside the next
//! call, which would then wait for a host that may be down. So each channel has exactly one connection: its
//! connector works once, and a lost connection fails immediately with a connect error. The slot then dials a
//! new channel while the call goes to another member.

use super::{
    Endpoint, ResetOnClose, connector,
    error::{DialError, DialFailure, PrefaceError},
    liveness::Pings,
    preface,
    watchdog::Watchdog,
};
use crate::{Config, TlsConnector};
use hyper_util::rt::TokioIo;
use oxetcd_dns::Traffic;
use oxetcd_gotext::url::Parts;
use oxetcd_transport::client::Corked;
use std::{
    future, io,
    sync::{Arc, Mutex, MutexGuard, PoisonError, atomic::AtomicBool},
    time::Duration,
};
use tokio::{sync::Notify, time::Instant};
use tonic::transport::{Channel, Endpoint as TonicEndpoint, Uri};

/// The initial redial backoff.
const FIRST_BACKOFF: Duration = Duration::from_millis(100);
/// The longest redial backoff.
const MAX_BACKOFF: Duration = Duration::from_secs(5);
/// The timeout of one dial.
const DIAL_TIMEOUT: Duration = Duration::from_secs(20);

/// One member.
pub(crate) struct Slot {
    endpoint: Endpoint,
    tls: Option<Arc<dyn TlsConnector>>,
    channel_template: TonicEndpoint,
    pings: Option<Pings>,
    state: Mutex<State>,
    /// Whether a call of a batch job has gone here without an answer so far.
    pub(super) owes_answer: AtomicBool,
}

struct State {
    phase: Phase,
    /// Why the last attempt to connect failed, if it did.
    error: Option<DialError>,
    backoff: Duration,
    /// Counts connections, so that a late failure report for an old one does not close the new one.
    generation: u64,
}

enum Phase {
    Idle,
    Dialing,
    Ready(Channel),
    Failed { retry_at: Instant },
}

/// A slot's current availability.
pub(crate) enum Offer {
    /// A connection and its generation.
    Ready(Channel, u64),
    /// A connection that the caller does not need.
    Spare,
    /// A dial is in progress.
    Dialing,
    /// Not dialled yet, or it is time to redial.
    Dial,
    /// Dialling failed, and backs off until then.
    Wait(Instant),
}

impl Slot {
    pub(crate) fn new(endpoint: Endpoint, config: &Config) -> Self {
        let authority = format!("http://{}", endpoint.server_name);
        let uri = authority.parse().unwrap_or(Uri::from_static("http://localhost"));
        let ping_interval = config.keep_alive_time.unwrap_or_default();
        // The watchdog times the pings instead of hyper.
        let template = oxetcd_transport::client::grpc_endpoint(uri, ping_interval, Duration::MAX);
        let state = State { phase: Phase::Idle, error: None, backoff: FIRST_BACKOFF, generation: 0 };
        Slot {
            endpoint,
            tls: config.tls.clone(),
            channel_template: template,
            pings: Pings::of(config),
            state: Mutex::new(state),
            owes_answer: AtomicBool::new(false),
        }
    }

    pub(crate) fn endpoint(&self) -> &Endpoint {
        &self.endpoint
    }

    /// Every call asks every slot, so this clones the connection only if it `is_needed`, and reads the clock
    /// only after a failure.
    pub(crate) fn offer(&self, is_needed: bool) -> Offer {
        let state = self.lock();
        match &state.phase {
            Phase::Ready(channel) if is_needed => Offer::Ready(channel.clone(), state.generation),
            Phase::Ready(_) => Offer::Spare,
            Phase::Dialing => Offer::Dialing,
            Phase::Idle => Offer::Dial,
            Phase::Failed { retry_at } if *retry_at <= Instant::now() => Offer::Dial,
            Phase::Failed { retry_at } => Offer::Wait(*retry_at),
        }
    }

    /// Why the last attempt to connect failed, if it did; also while another one is in progress. A first
    /// attempt through a proxy counts while it lasts, because most calls time out before a dial does.
    pub(crate) fn failure(&self) -> Option<DialFailure> {
        // Without the userinfo, which may contain a password.
        let address = Parts::split(self.endpoint.as_str().rsplit('@').next().unwrap_or_default()).rest;
        let state = self.lock();
        let reason = match &state.error {
            Some(DialError::Socket { network: "tcp", address, source }) => {
                format!("{address}: {}", oxetcd_gotext::os::error_text(source))
            }
            Some(error @ DialError::Socket { .. }) => error.to_string(),
            Some(error) => format!("{address}: {error}"),
            None if matches!(state.phase, Phase::Dialing) && self.endpoint.is_proxied(Traffic::Grpc) => {
                format!("{address}: no response")
            }
            None => return None,
        };
        let error = state.error.as_ref();
        let names_proxy = error.is_some_and(|error| oxetcd_dns::is_proxy_error(error));
        Some(DialFailure {
            message: if names_proxy { reason } else { self.endpoint.mention_proxy(Traffic::Grpc, reason) },
            is_tcp: matches!(error, Some(DialError::Socket { network: "tcp", .. })),
            cause: error.and_then(DialError::cause),
        })
    }

    /// Dials in the background, unless a dial is in progress; wakes `changed` when it completes.
    pub(crate) fn dial(self: &Arc<Self>, changed: &Arc<Notify>) {
        {
            let mut state = self.lock();
            if matches!(state.phase, Phase::Dialing | Phase::Ready(_)) {
                return;
            }
            state.phase = Phase::Dialing;
        }
        let slot = Arc::downgrade(self);
        let changed = Arc::downgrade(changed);
        let attempt =
            dial_once(self.endpoint.clone(), self.tls.clone(), self.channel_template.clone(), self.pings);
        tokio::spawn(async move {
            let result = attempt.await;
            if let Some(slot) = slot.upgrade() {
                slot.dialed(result);
            }
            if let Some(changed) = changed.upgrade() {
                changed.notify_waiters();
            }
        });
    }

    fn dialed(&self, result: Result<Channel, DialError>) {
        let mut state = self.lock();
        match result {
            Ok(channel) => {
                state.generation += 1;
                state.phase = Phase::Ready(channel);
                state.error = None;
                state.backoff = FIRST_BACKOFF;
            }
            Err(error) => {
                let retry_at = Instant::now() + state.backoff;
                state.backoff = (state.backoff * 8 / 5).min(MAX_BACKOFF);
                state.phase = Phase::Failed { retry_at };
                state.error = Some(error);
            }
        }
    }

    /// Marks the connection of this generation as lost, so that the next call redials.
    pub(crate) fn lost(&self, generation: u64) {
        let mut state = self.lock();
        if state.generation == generation && matches!(state.phase, Phase::Ready(_)) {
            state.phase = Phase::Idle;
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn dial_once(
    endpoint: Endpoint,
    tls: Option<Arc<dyn TlsConnector>>,
    template: TonicEndpoint,
    pings: Option<Pings>,
) -> Result<Channel, DialError> {
    let dial = async {
        let ack_timeout = pings.map(Pings::ack_timeout);
        let reset_on_close = ResetOnClose::default();
        let mut stream =
            connector::connect(Traffic::Grpc, &endpoint, tls.as_ref(), ack_timeout, reset_on_close.clone())
                .await?;
        if let Some(pings) = pings {
            stream = Box::new(Watchdog::new(stream, pings, reset_on_close));
        }
        let (stream, preface) = preface::observe(stream);
        let mut stream = Some(TokioIo::new(Corked::new(stream)));
        let connector = tower::service_fn(move |_: Uri| {
            let lost = || io::Error::new(io::ErrorKind::NotConnected, "connection lost");
            future::ready(stream.take().ok_or_else(lost))
        });
        let channel = template.connect_with_connector(connector).await.map_err(DialError::Http2)?;
        preface.await.unwrap_or(Err(PrefaceError::Eof))?;
        Ok(channel)
    };
    tokio::time::timeout(DIAL_TIMEOUT, dial).await.unwrap_or(Err(DialError::Timeout))
}
