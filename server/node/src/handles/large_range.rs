//! A response that is too large to hold in memory: its beginning is kept, the rest is sent as it is read.
//!
//! gRPC needs a message's length first, which the index knows. The rest is read at a pinned revision. A slow client must not
//! hold back a compaction or keep replaced files open: in that case the rest is read into memory if the budget has room for it.
//! Otherwise the cleanup waits for as long as the client keeps reading.
//!
//! A response is admitted with memory for small parts. Larger ones, which take fewer passes, use only what the budget can spare.

use super::{read, segments::Segment};
use crate::{Error, overload::ClientId, shared::Shared};
use bytes::Bytes;
use oxetcd_machine::Machine;
use oxetcd_mvcc::{Error as StoreError, RangeReader};
use oxetcd_transport::server::Charge;
use std::{collections::VecDeque, sync::Arc, time::Duration};
use tokio::sync::mpsc;

/// A response of up to so many small parts is read at once.
const WHOLE_PARTS: usize = 4;
/// Long records raise the size of a small part up to this.
const MAX_PART_BYTES: usize = 1 << 20;
/// How often a wait for the client is interrupted to check for a compaction.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// After so many of these intervals in a row, a client that holds back a compaction loses its response.
const STALL_CHECKS: u32 = 20;
/// The same for the response of a write, which cannot be requested again.
const WRITE_STALL_CHECKS: u32 = 300;

/// Records of a range that have been measured, but not yet read for sending.
pub struct RangeRemainder(Box<Cursor>);

/// How much is read at once.
#[derive(Clone, Copy)]
pub(super) enum Amount {
    All,
    /// A small part, and up to so much more.
    Part {
        extra_bytes: usize,
    },
}

struct Cursor {
    shared: Arc<Shared>,
    client: ClientId,
    machine: Arc<Machine>,
    segments: VecDeque<Segment>,
    /// The size of a small part. The client receives so much while as much waits.
    part_bytes: usize,
    charge: Option<Charge>,
    is_of_write: bool,
}

/// Reads the beginning of `segments`, which are of `machine`'s store. Blocks.
pub(super) fn begin(
    shared: &Arc<Shared>,
    client: ClientId,
    machine: Arc<Machine>,
    segments: Vec<Segment>,
    pause: &dyn Fn(),
) -> Result<(Vec<Bytes>, Option<RangeRemainder>), StoreError> {
    let longest =
        segments.iter().filter_map(Segment::reader).map(|reader| reader.longest_len().min(MAX_PART_BYTES));
    let part_bytes = longest.fold(shared.admission().memory.min_part_bytes(), usize::max);
    let all = RangeRemainder(Box::new(Cursor {
        shared: shared.clone(),
        client,
        machine,
        segments: segments.into(),
        part_bytes,
        charge: None,
        is_of_write: false,
    }));
    let amount = if all.encoded_len() <= WHOLE_PARTS * part_bytes {
        Amount::All
    } else {
        Amount::Part { extra_bytes: 0 }
    };
    all.read(amount, pause)
}

/// Removes about `part_bytes` from the front.
fn take_part(buffers: &mut VecDeque<Bytes>, part_bytes: usize) -> Vec<Bytes> {
    let (mut part, mut bytes) = (Vec::new(), 0);
    while bytes < part_bytes
        && let Some(buffer) = buffers.pop_front()
    {
        bytes += buffer.len();
        part.push(buffer);
    }
    part
}

impl RangeRemainder {
    /// The size of the remaining records, in bytes.
    pub fn encoded_len(&self) -> usize {
        self.0.segments.iter().map(Segment::len).sum()
    }

    /// The memory to reserve while it is sent, in bytes: for one part that is leaving, one that waits, and what is buffered already.
    pub fn working_bytes(&self) -> usize {
        let buffered = |segment: &Segment| segment.reader().map_or(segment.len(), RangeReader::buffered_len);
        2 * self.0.part_bytes + self.0.segments.iter().map(buffered).sum::<usize>()
    }

    /// Marks the response as that of a write, whose errors must not suggest that it was refused.
    pub(super) fn of_write(mut self) -> Self {
        self.0.is_of_write = true;
        self
    }

    /// Adds the records that are read but not yet sent to `charge`, which is that of their response.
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
        let part_bytes = self.0.part_bytes;
        let (stall_checks, stalled) = if self.0.is_of_write {
            (WRITE_STALL_CHECKS, Error::Timeout)
        } else {
            (STALL_CHECKS, Error::TooManyRequests)
        };
        tokio::spawn(async move {
            let (charge, mut next, mut ready) = (self.0.charge.clone(), Some(self), VecDeque::new());
            let ready_bytes = |ready: &VecDeque<Bytes>| ready.iter().map(Bytes::len).sum::<usize>();
            // The response's own charge covers the next part.
            let charge_for = |ready: &VecDeque<Bytes>| {
                charge
                    .iter()
                    .for_each(|charge| charge.set_extra(ready_bytes(ready).saturating_sub(part_bytes)));
            };
            while let Some(remainder) = next.take() {
                let mut checks = 0;
                let amount = loop {
                    match tokio::time::timeout(CHECK_INTERVAL, sender.reserve()).await {
                        Ok(Ok(_)) if ready.is_empty() => break remainder.next_amount(),
                        Ok(Ok(room)) => {
                            room.send(Ok(take_part(&mut ready, part_bytes)));
                            charge_for(&ready);
                            checks = 0;
                        }
                        Ok(Err(_)) => return,
                        Err(_) if remainder.holds_back_cleanup() => {
                            let all_bytes = ready_bytes(&ready) + remainder.encoded_len();
                            if charge.as_ref().is_none_or(|charge| charge.try_set_extra(all_bytes)) {
                                break Amount::All;
                            }
                            checks += 1;
                            if checks == stall_checks {
                                drop((remainder, ready));
                                charge.iter().for_each(|charge| charge.set_extra(0));
                                return drop(sender.send(Err(convert(stalled))).await);
                            }
                        }
                        Err(_) => {}
                    }
                };
                match remainder.read_part(amount).await {
                    Ok((buffers, remainder)) => {
                        ready.extend(buffers);
                        next = remainder;
                        charge_for(&ready);
                    }
                    Err(error) => return drop(sender.send(Err(convert(error))).await),
                }
            }
            ready.extend((!suffix.is_empty()).then_some(suffix));
            let _ = sender.send(Ok(ready.into())).await;
        });
        receiver
    }

    /// Charges spare memory for the next part.
    fn next_amount(&self) -> Amount {
        let wanted_bytes = self.0.shared.admission().memory.part_bytes().min(self.encoded_len());
        let extra_bytes =
            self.0.charge.as_ref().map_or(wanted_bytes, |charge| charge.take_spare(wanted_bytes));
        Amount::Part { extra_bytes }
    }

    /// Whether a compaction, or the removal of a replaced engine, waits for this reader.
    fn holds_back_cleanup(&self) -> bool {
        let Cursor { shared, machine, segments, .. } = &*self.0;
        segments.iter().filter_map(Segment::reader).any(RangeReader::holds_back_compaction)
            || !Arc::ptr_eq(&shared.machine(), machine)
    }

    /// Returns the buffers, and what remains after them.
    pub(super) async fn read_part(self, amount: Amount) -> Result<(Vec<Bytes>, Option<Self>), Error> {
        let (shared, client) = (self.0.shared.clone(), self.0.client);
        read::in_background(&shared, client, move |_, pause| self.read(amount, pause)).await
    }

    /// As [`Self::read_part`], on this thread.
    fn read(mut self, amount: Amount, pause: &dyn Fn()) -> Result<(Vec<Bytes>, Option<Self>), StoreError> {
        let (wanted_bytes, max_bytes) = match amount {
            Amount::All => (usize::MAX, usize::MAX),
            Amount::Part { extra_bytes } => (self.0.part_bytes, self.0.part_bytes + extra_bytes),
        };
        let (mut buffers, mut bytes, segments) = (Vec::new(), 0, &mut self.0.segments);
        while bytes < wanted_bytes
            && let Some(segment) = segments.pop_front()
        {
            match segment {
                Segment::Encoded(encoded) => buffers.push(encoded),
                Segment::Records(mut reader, as_field) => {
                    let part = reader.next_part_within(max_bytes, pause)?.unwrap_or_default();
                    bytes += part.encoded_len();
                    buffers.extend(as_field(part));
                    if reader.remaining_len() > 0 {
                        segments.push_front(Segment::Records(reader, as_field));
                    }
                }
            }
        }
        Ok((buffers, (!segments.is_empty()).then_some(self)))
    }
}
