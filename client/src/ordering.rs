//! Monotonic reads.
//!
//! A serializable read is served from one member's local state, so the next read may reach a lagging member
//! and return older data. A client from [`Client::ordered`] tracks the highest revision in its responses, and
//! retries on another member when a response is older.

use crate::{Client, Error, order::Order};
use bytes::Bytes;
use oxetcd_api::etcdserverpb::{RangeRequest, RequestOp, ResponseHeader, TxnRequest, request_op::Request};
use std::{future::Future, time::Duration};

/// The attempts per member for one read.
const ROUNDS: usize = 5;
/// The delay after each unsuccessful round.
const PAUSE: Duration = Duration::from_millis(25);

impl Client {
    /// A clone whose reads never return an older revision than its earlier responses. Its clones share that
    /// revision; each call of `ordered` starts from zero.
    ///
    /// Reads are [`range`](Client::range) and transactions that write nothing; they fail with
    /// [`Error::NoGreaterRevision`] when every member has been asked five times. A
    /// [`range_stream`](Client::range_stream) is rejected, because its revision arrives only at its end.
    ///
    /// ```no_run
    /// # async fn example() -> Result<(), oxetcd_client::Error> {
    /// use oxetcd_api::etcdserverpb::{PutRequest, RangeRequest};
    /// use oxetcd_client::{Client, Config};
    ///
    /// let client = Client::connect(Config::new(["a:2379", "b:2379", "c:2379"])).await?.ordered();
    /// client.put(PutRequest { key: "k".into(), value: "new".into(), ..Default::default() }).await?;
    /// // Cheap, and yet never older than the write above.
    /// let read = RangeRequest { key: "k".into(), serializable: true, ..Default::default() };
    /// assert_eq!(client.range(read).await?.kvs[0].value, "new");
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn ordered(&self) -> Self {
        Client { order: Some(Default::default()), ..self.clone() }
    }

    /// As [`ordered`](Client::ordered), but reads are also no older than any response before this call, such
    /// as those of a proxy before its restart. Reads are therefore linearizable until the first one, or a
    /// write, has succeeded, unless only learners can be reached.
    #[doc(hidden)]
    #[must_use]
    pub fn ordered_from_now(&self) -> Self {
        Client { order: Some(Order::from_now().into()), ..self.clone() }
    }

    /// Records the revision of a write.
    pub(crate) fn wrote(&self, header: Option<&ResponseHeader>) {
        if let Some(order) = &self.order {
            order.saw(header.map_or(0, |header| header.revision));
        }
    }

    /// Retries a read until its revision is at least the highest one seen.
    pub(crate) async fn read_in_order<A, F>(
        &self,
        order: &Order,
        read: impl Fn(Client) -> F,
        header: impl Fn(&A) -> Option<&ResponseHeader>,
    ) -> Result<A, Error>
    where
        F: Future<Output = Result<A, Error>>,
    {
        // One deadline for all attempts.
        let client = self.with_fixed_deadline();
        // Read once: a concurrent increase must not cause a retry.
        let least = order.highest();
        let members = self.inner.balancer.len().max(1);
        for attempt in 1..=ROUNDS * members {
            let response = read(client.clone()).await?;
            let revision = header(&response).map_or(0, |header| header.revision);
            if revision >= least {
                order.saw(revision);
                return Ok(response);
            }
            tracing::debug!(revision, least, "stale response from a lagging member; retrying");
            if attempt % members == 0 {
                self.inner.runtime.sleep(PAUSE).await;
            }
        }
        Err(Error::NoGreaterRevision)
    }
}

/// Whether both branches of a transaction are read-only.
pub(crate) fn only_reads(txn: &TxnRequest) -> bool {
    let reads = |op: &RequestOp| match &op.request {
        Some(Request::RequestRange(_)) | None => true,
        Some(Request::RequestTxn(txn)) => only_reads(txn),
        Some(_) => false,
    };
    txn.success.iter().chain(&txn.failure).all(reads)
}

/// A linearizable read of keys that `txn` reads, so that its caller has the permission; `None` if it reads
/// none.
pub(crate) fn quorum_read(txn: &TxnRequest) -> Option<RangeRequest> {
    let compared = txn.compare.first().map(|compare| (&compare.key, &compare.range_end));
    let read = |(key, end): (&Bytes, &Bytes)| RangeRequest {
        key: key.clone(),
        range_end: end.clone(),
        count_only: true,
        ..RangeRequest::default()
    };
    compared.map(read).or_else(|| {
        txn.success.iter().chain(&txn.failure).find_map(|op| match &op.request {
            Some(Request::RequestRange(range)) => Some(read((&range.key, &range.range_end))),
            Some(Request::RequestTxn(txn)) => quorum_read(txn),
            _ => None,
        })
    })
}
