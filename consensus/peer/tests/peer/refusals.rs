//! When the transport reports that a peer's process seems dead.

use crate::support::{Member, Told, until};
use futures::future::BoxFuture;
use oxetcd_peer::{Connect, PeerUrl, PlainConnector, Socket};
use parking_lot::Mutex;
use std::{
    io::{self, ErrorKind},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

/// A connector whose dials fail on demand.
#[derive(Default)]
struct Firewall {
    error: Mutex<Option<ErrorKind>>,
    failed_dials: AtomicUsize,
}

impl Connect for Firewall {
    fn connect(&self, url: &PeerUrl) -> BoxFuture<'static, io::Result<Box<dyn Socket>>> {
        let Some(error) = *self.error.lock() else { return PlainConnector.connect(url) };
        self.failed_dials.fetch_add(1, Ordering::Relaxed);
        Box::pin(async move { Err(error.into()) })
    }
}

impl Firewall {
    /// Lets some more dials fail, and checks that `member` is told of no refusal.
    async fn assert_no_report(&self, member: &mut Member) {
        let before = self.failed_dials.load(Ordering::Relaxed);
        until(|| self.failed_dials.load(Ordering::Relaxed) > before + 5).await;
        assert!(
            !std::iter::from_fn(|| member.told.try_recv().ok()).any(|told| matches!(told, Told::Refused(_)))
        );
    }
}

#[tokio::test]
async fn a_refusal_is_reported_once_and_only_after_the_streams_have_ended() {
    let firewall = Arc::new(Firewall::default());
    let mut a = Member::start_with(0xa, |config| config.connector = firewall.clone()).await;
    let b = Member::start(0xb).await;
    // Without a URL, only its responses can tell what it declares.
    b.peers.add(0xa, &[]);
    *firewall.error.lock() = Some(ErrorKind::ConnectionRefused);
    a.knows(&b);
    firewall.assert_no_report(&mut a).await;

    *firewall.error.lock() = None;
    until(|| a.peers.declares_failover(0xb)).await;
    *firewall.error.lock() = Some(ErrorKind::TimedOut);
    b.peers.stop();
    firewall.assert_no_report(&mut a).await;

    *firewall.error.lock() = Some(ErrorKind::ConnectionRefused);
    a.told(|told| matches!(told, Told::Refused(0xb)).then_some(())).await;
    firewall.assert_no_report(&mut a).await;
}
