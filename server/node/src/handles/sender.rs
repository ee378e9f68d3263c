//! Sends the [remainder](RangeRemainder) of a large response as fast as its client reads.
//!
//! Each part waits for its memory. A client that would hold back a compaction gets the rest from a spool file
//! instead.

use super::large_range::RangeRemainder;
use crate::{Error, tasks};
use bytes::Bytes;
use oxetcd_admission::Reservation;
use oxetcd_transport::server::Charge;
use std::{collections::VecDeque, time::Duration};
use tokio::{
    sync::mpsc::{self, Sender},
    time::{Instant, timeout},
};

/// A response that is not read for this long ends.
pub(super) const UNREAD_TIMEOUT: Duration = Duration::from_secs(600);
/// The shorter timeout for an unread response that holds back a compaction, because the disk has no room for
/// its spool file.
const UNSPOOLED_TIMEOUT: Duration = Duration::from_secs(10);
/// How often a wait for the client is interrupted to check for a compaction.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

impl RangeRemainder {
    /// Sets the response's memory charge. Records count against it from when they are read until they are
    /// sent.
    #[must_use]
    pub fn charged_to(mut self, charge: Option<Charge>) -> Self {
        self.0.charge = charge;
        self
    }

    /// Reads the records as fast as the receiver takes them, and appends `suffix`. An error ends the channel.
    pub fn send<E: Send + 'static>(
        self,
        suffix: Bytes,
        convert: fn(Error) -> E,
    ) -> mpsc::Receiver<Result<Vec<Bytes>, E>> {
        let (sender, receiver) = mpsc::channel(1);
        // Fills the channel, so that nothing more is read before the beginning has been sent.
        let _ = sender.try_send(Ok(Vec::new()));
        let held = self.0.charge.as_ref().map(|charge| charge.lock().account().charge(self.working_bytes()));
        let sending = Sending { sender: sender.clone(), ready: VecDeque::new(), held, may_spool: true };
        let failed = sender.clone();
        let work = async move {
            tokio::select! {
                () = sender.closed() => {}
                sent = sending.run(self, suffix) => drop(sender.send(sent.map_err(convert)).await),
            }
        };
        // A panic must send an error. Otherwise the receiver would take the closed channel for a complete
        // response.
        tasks::job("range", work, async move { drop(failed.send(Err(convert(Error::Panicked))).await) });
        receiver
    }
}

struct Sending<E> {
    sender: Sender<Result<Vec<Bytes>, E>>,
    /// Records that were read but not yet sent. They count against the response's charge.
    ready: VecDeque<Bytes>,
    /// The reservation for the remainder's working memory, such as the order of a sort.
    held: Option<Reservation>,
    may_spool: bool,
}

impl<E> Sending<E> {
    /// Sends the remainder part by part. Returns the last buffers and `suffix`, for the caller to send.
    async fn run(mut self, mut remainder: RangeRemainder, suffix: Bytes) -> Result<Vec<Bytes>, Error> {
        while remainder.encoded_len() > 0 {
            remainder = self.wait_for_client(remainder).await?;
            if self.ready.is_empty() {
                remainder = self.read_part(remainder).await?;
            }
            let mut bytes = 0;
            let fits = |buffer: &&Bytes| {
                let had_room = bytes < remainder.0.part_bytes;
                bytes += buffer.len();
                had_room
            };
            let count = self.ready.iter().take_while(fits).count();
            // Sending fails only if the client has disconnected.
            let _ = self.sender.try_send(Ok(self.ready.drain(..count).collect()));
        }
        self.ready.extend((!suffix.is_empty()).then_some(suffix));
        Ok(self.ready.into())
    }

    /// Waits until the channel has room.
    async fn wait_for_client(&mut self, mut remainder: RangeRemainder) -> Result<RangeRemainder, Error> {
        let began = Instant::now();
        while timeout(CHECK_INTERVAL, self.sender.reserve()).await.is_err() {
            if self.may_spool && remainder.holds_back_cleanup() {
                self.may_spool = false;
                remainder = remainder.spool().await?;
                if let Some(held) = &mut self.held {
                    held.resize(remainder.working_bytes());
                }
            }
            let is_in_the_way = !remainder.0.is_of_write && !self.may_spool && remainder.holds_back_cleanup();
            if began.elapsed() > if is_in_the_way { UNSPOOLED_TIMEOUT } else { UNREAD_TIMEOUT } {
                tracing::warn!(unread = ?began.elapsed(), "ended a response that its client did not read");
                return Err(Error::Timeout);
            }
        }
        Ok(remainder)
    }

    /// Reads a small part, or a larger one into spare memory: scattered records then take fewer passes over
    /// the engine.
    async fn read_part(&mut self, remainder: RangeRemainder) -> Result<RangeRemainder, Error> {
        let part_bytes = remainder.0.part_bytes;
        let mut max_bytes = remainder.0.large_part_bytes.min(remainder.encoded_len());
        let mut reserved = None;
        if let Some(held) = &mut self.held {
            let account = held.account().clone();
            let held_bytes = held.bytes();
            max_bytes = max_bytes.min(account.spare_bytes()).max(part_bytes);
            // A call must not wait for memory while it holds some that its client cannot free by reading. So
            // a small reservation is released before the wait, and a call with a large one overdraws the
            // budget instead of waiting.
            reserved = Some(if held_bytes < part_bytes {
                held.resize(0);
                account.wait(max_bytes, held_bytes).await
            } else {
                account.charge(max_bytes)
            });
        }
        let (buffers, remainder) = remainder.read(part_bytes, max_bytes).await?;
        if let Some(mut charge) = remainder.0.charge.as_ref().map(Charge::lock) {
            let bytes = charge.bytes() + buffers.iter().map(Bytes::len).sum::<usize>();
            charge.resize(bytes);
        }
        if let Some(held) = &mut self.held {
            held.resize(remainder.working_bytes());
        }
        drop(reserved);
        self.ready.extend(buffers);
        Ok(remainder)
    }
}
