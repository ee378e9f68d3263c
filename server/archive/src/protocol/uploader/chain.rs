//! Which chain the uploader follows, and how it begins one.

use super::Uploader;
use crate::{
    error::Error,
    format::{HistoryId, Mark, Segment, Sum},
    protocol::{
        Rule, SECOND,
        host::{Host, Keys},
        markers::ancestor,
    },
};

/// How long a view waits for a failing store. The engine cannot reuse its space meanwhile.
const HOLD_US: i64 = 600 * SECOND;

pub(super) struct HeldView<View> {
    pub(super) mark: Mark,
    pub(super) view: View,
    taken_us: i64,
    /// The start of the chain that it is for. A retry writes the same marker.
    pub(super) head: Option<Segment>,
}

impl<View> HeldView<View> {
    pub(super) fn take(host: &impl Host<View = View>) -> Result<Self, Error> {
        let (mark, view) = host.view()?;
        Ok(HeldView { mark, view, taken_us: host.now().monotonic_us, head: None })
    }
}

impl<H: Host> Uploader<H> {
    pub(super) fn expire_view(&mut self) {
        let now = self.now();
        // No chain can start before the head, and the head's own has a base.
        let head = self.head.filter(|_| self.jobs.has_base() && Rule::DropUnusedView.holds());
        self.held.take_if(|held| {
            let is_passed = head.is_some_and(|head| held.mark.index < head.last.index);
            is_passed || now - held.taken_us > HOLD_US || !Rule::HoldFirstView.holds()
        });
    }

    #[cfg(test)]
    pub(crate) fn held_mark(&self) -> Option<Mark> {
        self.held.as_ref().map(|held| held.mark)
    }

    /// The head of each history that could be this member's.
    fn heads(&self) -> Vec<Segment> {
        let is_abandoned = |head: &Segment| {
            self.settings.is_forced
                && self.history != Some(head.history)
                && head.last.time_us < self.started_wall_us
        };
        let is_candidate =
            |head: &Segment| head.history.cluster_id == self.settings.cluster_id && !is_abandoned(head);
        self.markers.newest().filter(is_candidate).collect()
    }

    /// Moves to the furthest head whose last entry this member has applied itself. Returns whether there is one.
    pub(super) async fn follow(&mut self) -> Result<bool, Error> {
        let mut heads = self.heads();
        if let Some(own) = self.head {
            // Only markers may be lost, or the store may be another one. A check tells.
            let end = self.markers.of(own.history).last().map(|marker| marker.last.index);
            if end < Some(own.last.index) {
                self.doubt_once(own);
                heads.extend(end.map(|_| own));
            }
        }
        heads.retain(|head| self.host.tail().holds(head.last));
        let keys = self.settings.keys;
        let order =
            |head: &Segment| (head.last.index, keys.fit(head), head.is_empty(), head.history, head.chain);
        let Some(head) = heads.into_iter().max_by_key(order) else { return Ok(false) };
        let is_own = self.held.as_ref().is_some_and(|held| held.head == Some(head));
        if self.head != Some(head) && !is_own {
            if let Some(old) = self.chain_before(head).filter(|_| Rule::CloseChain.holds()) {
                self.close_chain(old, head.last.index).await?;
            }
            (self.is_active, self.progress_seen) = (self.host.is_leader(), self.now());
        }
        self.advance(head);
        Ok(true)
    }

    /// The end of the chain that this member leaves for that of `next`, if it may add to it. Whoever began the new chain may have
    /// lacked the entries in between.
    fn chain_before(&self, next: Segment) -> Option<Segment> {
        // Without markers, the store has lost that history.
        let own = self.head.filter(|own| self.markers.of(own.history).next().is_some());
        let ends = self.markers.of(own.unwrap_or(next).history).chain(own);
        let is_left = |end: &Segment| (end.history, end.chain) != (next.history, next.chain);
        let may_add = self.settings.keys != Keys::Unreadable && self.check_keys(None).is_ok();
        ends.filter(|end| may_add && own.as_ref().is_none_or(is_left) && is_left(end))
            .filter(|end| self.host.tail().holds(end.last))
            .max_by_key(|end| end.last.index)
    }

    /// Uploads the entries after `old` up to the index `end`. Without markers, so that nobody continues that chain.
    async fn close_chain(&mut self, mut old: Segment, end: u64) -> Result<(), Error> {
        while let Some(segment) = self.upload(old, end).await? {
            old = segment;
        }
        Ok(())
    }

    /// Releases the entries up to `head`.
    pub(super) fn advance(&mut self, head: Segment) {
        if self.head.is_none_or(|own| (own.history, own.chain) != (head.history, head.chain)) {
            // The view can be a base of any chain whose log is yet to pass it.
            self.held.take_if(|held| {
                held.mark.index < head.last.index && held.head.is_none_or(|own| own.chain != head.chain)
            });
            self.enter_chain();
        }
        (self.head, self.history) = (Some(head), Some(head.history));
        let mut tail = self.host.tail();
        tail.release(head.last.index);
        if tail.health.unverified_since.is_none() {
            tail.health.revision = head.last.revision;
        }
    }

    /// Refuses to add plaintext to an encrypted history, or to begin one beside it.
    pub(super) fn check_keys(&self, history: Option<HistoryId>) -> Result<(), Error> {
        let is_encrypted =
            |head: Segment| history.is_none_or(|own| own == head.history) && head.sum.is_encrypted;
        match self.settings.keys {
            Keys::None if self.markers.all().any(is_encrypted) && Rule::RefusePlaintext.holds() => {
                Err(Error::Plaintext)
            }
            Keys::Unreadable if self.is_active => Err(Error::NoRecipients),
            _ => Ok(()),
        }
    }

    /// Starts over from a new base: because the log cannot be continued, or if it `is_linked`, because its recipients differ.
    pub(super) async fn begin_chain(&mut self, is_linked: bool) -> Result<(), Error> {
        let known = if is_linked { self.history } else { ancestor(&self.heads(), self.history, &self.host) };
        self.check_keys(known)?;
        if self.head.is_some_and(|head| self.markers.of(head.history).next().is_none()) {
            self.lost(false);
        }
        let new = HistoryId { cluster_id: self.settings.cluster_id, nonce: self.host.random() };
        let (history, keys) = (*self.history.insert(known.unwrap_or(new)), self.settings.keys);
        let is_usable = |held: &HeldView<_>| {
            self.host.tail().holds(held.mark) && held.head.is_none_or(|head| head.history == history)
        };
        let mut held = self.held.take().filter(is_usable).map_or_else(|| HeldView::take(&self.host), Ok)?;
        let mark = held.mark;
        let head = *held.head.get_or_insert(Segment {
            history,
            chain: keys.chain(self.host.random()),
            after: mark,
            last: mark,
            base: 0,
            witness: self.host.witness(mark.revision, keys == Keys::None)?,
            sum: Sum { hash: 0, is_encrypted: keys != Keys::None },
        });
        self.held = Some(held);
        if let Some(old) = self.head.filter(|_| is_linked) {
            self.close_chain(old, mark.index).await?;
        }
        self.publish(head).await?;
        self.jobs.lacks_base = true;
        let is_new = known.is_none();
        tracing::info!(%history, "new-history" = is_new, revision = mark.revision, "archiving from a new base snapshot");
        Ok(())
    }
}
