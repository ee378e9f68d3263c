//! Decides which chain the uploader follows, and begins new chains.
//!
//! The archive holds *bases*, which are snapshots of the database, and *segments*, which are runs of log
//! entries. A *chain* is a series of segments without a gap, together with their bases. Its *head* is its
//! newest segment, which an empty *marker* object names. A *history* is all the chains of a cluster since its
//! bootstrap or restore. A *mark* identifies a position in the log, and a *view* is a consistent snapshot of
//! the member's state at a mark.
//!
//! A member follows only a head whose last entry it has applied itself, so a chain never mixes the logs of
//! two clusters. If there is no such head, or the recipients have changed, an active member begins a chain:
//! it takes a view of its state, and publishes an empty head at the view's mark. The log continues from that
//! head at once, while a job uploads the view as the first base.
//!
//! A member that leaves a chain first *closes* it, by uploading its entries up to the new head. Releasing
//! them without that could leave a gap between the chains.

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

/// How long a view is held at most while the store fails. The engine cannot reuse the view's space meanwhile.
const HOLD_US: i64 = 600 * SECOND;

/// A view of the state that is kept to become a chain's first base. The older the view, the more revisions
/// the chain can restore.
pub(super) struct HeldView<View> {
    pub(super) mark: Mark,
    pub(super) view: View,
    taken_us: i64,
    /// The empty head of the chain that was begun for this view. It is kept so that a retry writes the same
    /// marker.
    pub(super) head: Option<Segment>,
}

impl<View> HeldView<View> {
    pub(super) fn take(host: &impl Host<View = View>) -> Result<Self, Error> {
        let (mark, view) = host.view()?;
        Ok(HeldView { mark, view, taken_us: host.now().monotonic_us, head: None })
    }

    /// Whether the view can be a base of `head`'s chain: the chain was begun for it, or its log has yet to
    /// pass it.
    fn can_be_base_of(&self, head: &Segment) -> bool {
        self.head.is_some_and(|own| own.chain == head.chain) || self.mark.index >= head.last.index
    }
}

impl<H: Host> Uploader<H> {
    /// Releases the held view if it is of no more use, or has been held too long.
    pub(super) fn expire_view(&mut self) {
        let Some(held) = &self.held else { return };
        // No new chain can start before the head, so such a view could serve only the head's chain.
        let is_before_head = self.head.is_some_and(|head| held.mark.index < head.last.index);
        let is_useless = is_before_head && self.jobs.has_verified_base() && Rule::DropUnusedView.holds();
        let is_too_old = self.now() - held.taken_us > HOLD_US;
        if is_useless || is_too_old || !Rule::HoldFirstView.holds() {
            self.held = None;
        }
    }

    #[cfg(test)]
    pub(crate) fn held_mark(&self) -> Option<Mark> {
        self.held.as_ref().map(|held| held.mark)
    }

    /// The newest heads of each history that could be this member's.
    fn candidate_heads(&self) -> Vec<Segment> {
        let is_candidate = |head: &Segment| {
            head.history.cluster_id == self.settings.cluster_id && !self.predates_forced_start(head)
        };
        self.markers.newest().filter(is_candidate).collect()
    }

    /// Whether `head` belongs to the cluster that this member has left by `--force-new-cluster`. That cluster
    /// may still be running, so its history is not continued.
    fn predates_forced_start(&self, head: &Segment) -> bool {
        self.settings.is_forced
            && self.history != Some(head.history)
            && head.last.time_us < self.started_wall_us
    }

    /// Moves to the furthest head whose last entry this member has applied itself. Returns whether there is
    /// such a head.
    pub(super) async fn follow(&mut self) -> Result<bool, Error> {
        let mut heads = self.candidate_heads();
        if let Some(own) = self.head
            && self.is_ahead_of_markers(&own)
        {
            // A check shows whether more than the marker is lost. If the history has no marker left, the
            // store may be another one, and the head is not continued.
            self.require_check_once(own);
            if self.markers.has_history(own.history) {
                heads.push(own);
            }
        }
        let Some(head) = self.best_head(heads) else { return Ok(false) };
        if !self.is_known_head(head) {
            if let Some(old) = self.chain_to_close(head)
                && Rule::CloseChain.holds()
            {
                self.close_chain(old, head.last.index).await?;
            }
            // Another member seems to upload, so a follower that had taken over stands down.
            self.is_active = self.host.is_leader();
            self.log_progress_at = self.now();
        }
        self.advance(head);
        Ok(true)
    }

    /// Whether the listing has no marker at or after `head`.
    fn is_ahead_of_markers(&self, head: &Segment) -> bool {
        self.markers.end_index(head.history).is_none_or(|end| end < head.last.index)
    }

    /// Picks the furthest of `heads` that the tail continues. At one index it prefers a chain with this
    /// member's recipients, and then a chain that has just begun. The ids break ties, in the same way on all
    /// members.
    fn best_head(&self, heads: Vec<Segment>) -> Option<Segment> {
        let keys = self.settings.keys;
        let rank =
            |head: &Segment| (head.last.index, keys.fit(head), head.is_empty(), head.history, head.chain);
        heads.into_iter().filter(|head| self.host.tail().holds(head.last)).max_by_key(rank)
    }

    /// Whether `head` is the current head, or starts the chain that this member has tried to begin. The write
    /// of that marker may have taken effect although it failed.
    fn is_known_head(&self, head: Segment) -> bool {
        self.head == Some(head) || self.held.as_ref().is_some_and(|held| held.head == Some(head))
    }

    /// The end of the chain that this member leaves for the chain of `next`, if the member can add to it. The
    /// member that began the new chain may have lacked the entries in between.
    fn chain_to_close(&self, next: Segment) -> Option<Segment> {
        let may_upload = self.settings.keys != Keys::Unreadable && self.check_keys(None).is_ok();
        // A history without markers is lost, and not worth closing.
        let own = self.head.filter(|own| self.markers.has_history(own.history));
        let stays_in_chain = own.is_some_and(|own| is_same_chain(&own, &next));
        if !may_upload || stays_in_chain {
            return None;
        }
        let history = own.unwrap_or(next).history;
        let can_close = |end: &Segment| !is_same_chain(end, &next) && self.host.tail().holds(end.last);
        self.markers.of(history).chain(own).filter(can_close).max_by_key(|end| end.last.index)
    }

    /// Uploads the entries after `old` up to the index `end`. The segments get no markers, so that nobody
    /// continues them.
    async fn close_chain(&mut self, mut old: Segment, end: u64) -> Result<(), Error> {
        while let Some(segment) = self.upload_segment(old, end).await? {
            old = segment;
        }
        Ok(())
    }

    /// Adopts `head`, and releases the entries up to it.
    pub(super) fn advance(&mut self, head: Segment) {
        let stays_in_chain = self.head.is_some_and(|own| is_same_chain(&own, &head));
        if !stays_in_chain {
            self.held.take_if(|held| !held.can_be_base_of(&head));
            // This precedes the release, so that the age does not drop to zero on a chain that is not
            // verified.
            self.enter_chain();
        }
        self.head = Some(head);
        self.history = Some(head.history);
        let mut tail = self.host.tail();
        tail.release(head.last.index);
        if tail.health.unverified_since.is_none() {
            tail.health.revision = head.last.revision;
        }
    }

    /// Whether the head's chain has this member's recipients. Otherwise the member needs a new chain, so that
    /// its key alone restores the newest state.
    pub(super) fn chain_fits_keys(&self) -> bool {
        self.head.is_some_and(|head| self.settings.keys.fit(&head)) || !Rule::ChainPerKeys.holds()
    }

    /// Refuses to add plaintext to an encrypted `history` or, given `None`, to a store with any encrypted
    /// history. Also fails on an active member whose recipients are unreadable.
    pub(super) fn check_keys(&self, history: Option<HistoryId>) -> Result<(), Error> {
        let is_encrypted = match history {
            Some(history) => self.markers.of(history).any(|head| head.sum.is_encrypted),
            None => self.markers.all().any(|head| head.sum.is_encrypted),
        };
        match self.settings.keys {
            Keys::None if is_encrypted && Rule::RefusePlaintext.holds() => Err(Error::Plaintext),
            Keys::Unreadable if self.is_active => Err(Error::NoRecipients),
            _ => Ok(()),
        }
    }

    /// Begins a chain, whose base is then due. Either no head can be continued or, if the member `is_linked`,
    /// the head's chain has other recipients.
    pub(super) async fn begin_chain(&mut self, is_linked: bool) -> Result<(), Error> {
        let known = if is_linked {
            self.history
        } else {
            ancestor(&self.candidate_heads(), self.history, &self.host)
        };
        self.check_keys(known)?;
        let has_lost_history = self.head.is_some_and(|head| !self.markers.has_history(head.history));
        if has_lost_history {
            self.note_unrestorable(false);
        }
        let fresh = HistoryId { cluster_id: self.settings.cluster_id, nonce: self.host.random() };
        let history = known.unwrap_or(fresh);
        self.history = Some(history);

        let head = self.prepare_first_head(history)?;
        if is_linked && let Some(old) = self.head {
            self.close_chain(old, head.last.index).await?;
        }
        self.publish(head).await?;
        self.jobs.lacks_base = true;
        let is_new = known.is_none();
        tracing::info!(%history, "new-history" = is_new, revision = head.last.revision, "archiving from a new base snapshot");
        Ok(())
    }

    /// Holds a view for a new chain in `history`, and returns the empty head at the view's mark. A view that
    /// is held already is reused, with its head, if the tail still continues from it.
    fn prepare_first_head(&mut self, history: HistoryId) -> Result<Segment, Error> {
        let is_reusable = |held: &HeldView<_>| {
            self.host.tail().holds(held.mark) && held.head.is_none_or(|head| head.history == history)
        };
        let mut held = match self.held.take().filter(is_reusable) {
            Some(held) => held,
            None => HeldView::take(&self.host)?,
        };
        let keys = self.settings.keys;
        let fresh = Segment {
            history,
            chain: keys.new_chain_number(self.host.random()),
            after: held.mark,
            last: held.mark,
            base: 0,
            witness: self.host.witness(held.mark.revision, keys == Keys::None)?,
            sum: Sum { hash: 0, is_encrypted: keys != Keys::None },
        };
        let head = *held.head.get_or_insert(fresh);
        debug_assert!(
            head.history == history && head.last.index == held.mark.index,
            "a chain begins at the view that becomes its first base"
        );
        self.held = Some(held);
        Ok(head)
    }
}

fn is_same_chain(one: &Segment, other: &Segment) -> bool {
    one.history == other.history && one.chain == other.chain
}
