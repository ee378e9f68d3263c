//! Joining a line, and leaving it again.
//!
//! Each contender puts its own key into the queue; the oldest key holds the lock. Cancellation needs care: a future can
//! be dropped at any await, and a key left behind would block all later waiters until its lease expires. So a separate
//! task, which is never dropped half way, puts the key and returns a [`Claim`]. The claim deletes the key unless it is
//! kept, or another call in this session wants it.

use crate::{
    Error, Kv, ops,
    place::Place,
    standing::{Found, Stamp},
};
use bytes::Bytes;
use futures::{FutureExt, channel::oneshot};
use oxetcd_api::etcdserverpb::{ResponseHeader, TxnRequest, TxnResponse};

/// A call that wants the key of its session in a line. Dropped, it wants it no more.
pub(crate) struct Claim<K: Kv> {
    place: Place<K>,
    /// The key's create revision; `None` until the store has answered.
    revision: Option<i64>,
    stands: bool,
}

/// What was found on joining a line.
pub(crate) struct Joined<K: Kv> {
    pub(crate) claim: Claim<K>,
    pub(crate) header: ResponseHeader,
    /// Whether our key is first in the queue.
    pub(crate) first: bool,
}

impl<K: Kv> Claim<K> {
    /// Puts the key into `line`, unless it is there already. `words` are its value from then on, if there are any.
    pub(crate) async fn join(
        place: Place<K>,
        line: &Bytes,
        words: Option<Bytes>,
    ) -> Result<Joined<K>, Error<K::Error>> {
        let (sender, receiver) = oneshot::channel();
        let (kv, line) = (place.kv.clone(), line.clone());
        let work = async move {
            // If the caller is gone, the claim is dropped here, which deletes its key.
            let joined = enter(place, line, words, || !sender.is_canceled()).await;
            let _ = sender.send(joined);
        };
        kv.spawn(work.boxed());
        receiver.await.unwrap_or(Err(Error::Canceled))
    }

    pub(crate) fn key(&self) -> &Bytes {
        &self.place.key
    }

    pub(crate) fn revision(&self) -> i64 {
        self.revision.unwrap_or_default()
    }

    /// Checks that the key still exists, now that it is first in the queue; if so, returns the response header.
    pub(crate) async fn survived(&self) -> Result<Option<ResponseHeader>, K::Error> {
        self.place.survived(self.revision()).await
    }

    /// The key stays.
    pub(crate) fn keep(mut self) {
        self.stands = false;
        self.place.standing.hold(&self.place.key, self.revision());
    }

    /// Gives the key back, and waits until that is done.
    pub(crate) async fn withdraw(mut self) -> Result<(), Error<K::Error>> {
        match self.give_up() {
            Some(cleared) => Ok(cleared.await.unwrap_or(Ok(None)).map(drop)?),
            None => Ok(()),
        }
    }

    fn give_up(&mut self) -> Option<oneshot::Receiver<Result<Option<ResponseHeader>, K::Error>>> {
        if !std::mem::take(&mut self.stands) {
            return None;
        }
        let unwanted = self.place.standing.give_up(&self.place.key);
        if self.revision.is_none() {
            self.place.doubt();
        }
        unwanted.map(|at| self.place.clear(at))
    }
}

impl<K: Kv> Drop for Claim<K> {
    fn drop(&mut self) {
        drop(self.give_up());
    }
}

async fn enter<K: Kv>(
    place: Place<K>,
    line: Bytes,
    words: Option<Bytes>,
    wanted: impl Fn() -> bool,
) -> Result<Joined<K>, Error<K::Error>> {
    place.standing.claim(&place.key);
    let mut claim = Claim { place: place.clone(), revision: None, stands: true };
    let key = place.key.clone();
    let first = ops::op_range(ops::first(&line));
    let request = TxnRequest {
        compare: vec![ops::created_at(key.clone(), 0)],
        success: vec![
            ops::op_put(key.clone(), words.clone().unwrap_or_default(), place.lease),
            first.clone(),
        ],
        failure: vec![ops::op_touch(key.clone()), first],
    };
    let TxnResponse { header, succeeded, responses, .. } = place.kv.txn(request).await?;
    let mut header = header.unwrap_or_default();
    let existing = ops::previous_of(responses.first()).filter(|_| !succeeded);
    let created = existing.map_or(header.revision, |kv| kv.create_revision);
    let oldest = ops::range_of(responses.get(1)).and_then(|range| range.kvs.first());
    let first = oldest.is_none_or(|oldest| oldest.create_revision == created);
    let at = Stamp { created, changed: header.revision };
    let found = match (succeeded, first) {
        (true, _) => Found::Nothing,
        (false, true) => {
            let shared = place.done.is_none();
            Found::First { before: existing.filter(|_| shared).map(|kv| kv.mod_revision) }
        }
        (false, false) => Found::Waiting,
    };
    place.standing.confirmed(&key, at, found);
    claim.revision = Some(created);
    if let Some(words) = words.filter(|words| existing.is_some_and(|existing| existing.value != *words)) {
        header = place.say(at, words, wanted).await?;
    }
    Ok(Joined { claim, header, first })
}
