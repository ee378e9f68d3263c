//! Writes the same keys to v3 and v2, and records the order in which they were applied.

use super::Change;
use futures::{StreamExt, stream};
use oxetcd_api::etcdserverpb::{DeleteRangeRequest, PutRequest, RequestOp, TxnRequest, request_op::Request};
use oxetcd_client::{Client, Config};
use oxetcd_testkit::http::http_with;
use std::net::SocketAddr;
use tokio::sync::watch;

/// The lengths of successive values. The longest still fits into a command's environment.
const LENGTHS: [usize; 7] = [1, 120_000, 30, 5_000, 120_000, 700, 17_000];
/// The puts of successive transactions.
const TRANSACTIONS: [usize; 4] = [1, 5, 1, 2];
const CONCURRENT_TRANSACTIONS: usize = 8;
/// The keys that [`Writer::delete`] deletes.
pub(super) const DELETED: usize = 10;

/// Changes with their revisions or v2 indexes, in order.
pub(super) type Sequence = Vec<(i64, Change)>;

pub(super) struct Writer {
    member: SocketAddr,
    client: Client,
    dir: String,
    progress: Option<watch::Sender<()>>,
    pub(super) v3: Sequence,
    pub(super) v2: Sequence,
}

pub(super) async fn connect(address: SocketAddr) -> Client {
    Client::connect(Config::new([address.to_string()])).await.expect("a client")
}

impl Writer {
    /// With `requests_progress`, the receiver changes after every transaction.
    pub(super) async fn new(
        member: SocketAddr,
        dir: &str,
        requests_progress: bool,
    ) -> (Self, watch::Receiver<()>) {
        let (sender, receiver) = watch::channel(());
        let client = connect(member).await;
        let progress = requests_progress.then_some(sender);
        (Writer { member, client, dir: dir.to_owned(), progress, v3: Vec::new(), v2: Vec::new() }, receiver)
    }

    /// Replaces the connection, since a write that meets a broken one is not repeated.
    pub(super) async fn reconnect(&mut self) {
        self.client = connect(self.member).await;
    }

    /// Writes outside the directory, and returns the revision and the v2 index.
    pub(super) async fn position(&self) -> (i64, i64) {
        let response = self.client.put(PutRequest::new("other", "v")).await.expect("a put");
        (response.header.unwrap_or_default().revision, set_v2(self.member, ("/other".to_owned(), 1)).await.0)
    }

    fn key(&self, number: usize) -> String {
        format!("{}{number:04}", self.dir)
    }

    /// Creates the next `count` keys.
    pub(super) async fn burst(&mut self, count: usize) {
        let numbers = (self.v2.len()..).take(count);
        let changes: Vec<_> =
            numbers.map(|number| (self.key(number), LENGTHS[number % LENGTHS.len()])).collect();
        let mut rest = changes.iter().cloned();
        let batches = TRANSACTIONS.iter().cycle().map(|size| rest.by_ref().take(*size).collect::<Vec<_>>());
        let transactions = batches.take_while(|batch| !batch.is_empty()).map(|batch| self.transact(batch));
        let v3 = stream::iter(transactions).buffer_unordered(CONCURRENT_TRANSACTIONS).concat();
        // One at a time, so that the keys are in order.
        let v2 = stream::iter(changes.clone()).then(|change| set_v2(self.member, change)).collect::<Vec<_>>();
        let (v3, v2) = tokio::join!(v3, v2);
        self.v3.extend(v3);
        self.v3.sort();
        self.v2.extend(v2);
    }

    async fn transact(&self, changes: Vec<Change>) -> Sequence {
        let put = |(key, length): &Change| RequestOp {
            request: Some(Request::RequestPut(PutRequest::new(key.clone(), "v".repeat(*length)))),
        };
        let txn = TxnRequest { success: changes.iter().map(put).collect(), ..Default::default() };
        let revision = self.client.txn(txn).await.expect("a transaction").revision();
        self.request_progress();
        changes.into_iter().map(|change| (revision, change)).collect()
    }

    /// Lets the consumers request progress, if the scenario has such requests.
    pub(super) fn request_progress(&self) {
        if let Some(progress) = &self.progress {
            progress.send_replace(());
        }
    }

    /// Deletes the first keys of v3 in one revision.
    pub(super) async fn delete(&mut self) {
        let key = self.key(0).into();
        let range_end = self.key(DELETED).into();
        let deleted =
            self.client.delete_range(DeleteRangeRequest { key, range_end, ..Default::default() }).await;
        let revision = deleted.expect("a deletion").header.unwrap_or_default().revision;
        for number in 0..DELETED {
            self.v3.push((revision, (self.key(number), 0)));
        }
    }
}

async fn set_v2(member: SocketAddr, change: Change) -> (i64, Change) {
    let path = format!("/v2/keys{}?noValueOnSuccess=true", change.0);
    let form = "v".repeat(change.1);
    let headers = [("Content-Type", "application/x-www-form-urlencoded")];
    let set = move || http_with(&member.to_string(), "PUT", &path, &headers, &format!("value={form}"));
    let answer = tokio::task::spawn_blocking(set).await.expect("a response");
    assert!(matches!(answer.status, 200 | 201), "{}", answer.body);
    let index = answer.header_ignoring_case("X-Etcd-Index").and_then(|index| index.parse().ok());
    (index.expect("an index"), change)
}
