//! A billing service, written as ordinary tokio code over any store.
//!
//! Several replicas run, and the one that holds a lock works. It removes each key below `orders/`, and counts
//! it in the key `billed`. After each batch of orders, it writes a key below `invoices/`.

use oxetcd_api::{
    etcdserverpb::{DeleteRangeRequest, PutRequest, TxnRequest},
    mvccpb::Event,
};
use oxetcd_concurrency::{Error, ErrorKind, Kv, KvExt, Leases, Mutex, PrefixCache, Session};
use std::time::Duration;
use tokio::{
    sync::mpsc,
    task::JoinSet,
    time::{sleep, timeout},
};

const TTL_S: i64 = 10;
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// A mistake that a test can plant.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Bug {
    /// A replica writes without checking that it still holds the lock.
    NoFence,
    /// A replica exits after ten failures.
    GivesUp,
    /// An invoice is not part of the transaction that completes its batch.
    SeparateInvoice,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Settings {
    pub(crate) batch_orders: u64,
    pub(crate) bug: Option<Bug>,
}

/// Runs one replica. Returns only an error that a retry cannot cure.
pub(crate) async fn serve<K: Leases>(kv: K, settings: Settings) -> Error<K::Error> {
    let mut failures = 0;
    loop {
        if let Err(error) = lead(&kv, settings).await {
            failures += 1;
            let is_permanent = matches!(&error, Error::Store(error) if !is_transient(&kv, error));
            if is_permanent || settings.bug == Some(Bug::GivesUp) && failures == 10 {
                return error;
            }
        }
        sleep(RETRY_PAUSE).await;
    }
}

fn is_transient<K: Kv>(kv: &K, error: &K::Error) -> bool {
    matches!(kv.error_kind(error), ErrorKind::OutcomeUnknown | ErrorKind::LeaseNotFound)
}

/// Waits for the lock, and bills orders until the lock is lost or the outcome of a write is unknown. The next
/// holder reads the state afresh, so nothing has to be retried here.
async fn lead<K: Leases>(kv: &K, settings: Settings) -> Result<(), Error<K::Error>> {
    let session = Session::new(kv.clone(), TTL_S).await?;
    let mut mutex = Mutex::new(&session, "leader");
    mutex.lock().await?;
    let mut billed = kv.value("billed").await?.map_or(0, |text| parse(&text));
    let (sender, mut orders) = mpsc::channel(16);
    // Dropping the set ends its task.
    let mut tasks = JoinSet::new();
    tasks.spawn(follow_orders(kv.clone(), sender));
    loop {
        let order = tokio::select! {
            // Without `biased`, tokio picks a branch at random, and a failure could not be replayed.
            biased;
            () = session.done() => return Ok(()),
            order = orders.recv() => order.expect("the task sends its error before it ends")?,
        };
        billed += 1;
        let mut bill = TxnRequest::when([mutex.fence()])
            .and_then(DeleteRangeRequest::key(order.key().to_vec()))
            .and_then(PutRequest::new("billed", billed.to_string()));
        if settings.bug == Some(Bug::NoFence) {
            bill.compare.clear();
        }
        let mut invoice = billed.is_multiple_of(settings.batch_orders).then(|| format!("invoices/{billed}"));
        if let Some(key) = invoice.take_if(|_| settings.bug != Some(Bug::SeparateInvoice)) {
            bill = bill.and_then(PutRequest::new(key, ""));
        }
        let Ok(response) = timeout(CALL_TIMEOUT, kv.txn(bill)).await else { return Ok(()) };
        if !response?.succeeded {
            return Ok(());
        }
        if let Some(key) = invoice {
            kv.put(key, "").await?;
        }
    }
}

/// Sends each order once, until an error is permanent.
async fn follow_orders<K: Kv>(kv: K, orders: mpsc::Sender<Result<Event, K::Error>>) {
    let mut cache = PrefixCache::new(kv.clone(), "orders/");
    loop {
        match cache.next().await {
            Ok(changes) => {
                for order in changes.into_iter().filter(Event::is_put) {
                    _ = orders.send(Ok(order)).await;
                }
            }
            Err(error) if is_transient(&kv, &error) => {}
            Err(error) => return drop(orders.send(Err(error)).await),
        }
    }
}

pub(crate) fn parse(number: &[u8]) -> u64 {
    String::from_utf8_lossy(number).parse().expect("only this service writes the counter")
}
