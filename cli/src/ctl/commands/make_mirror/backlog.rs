//! The changes that a mirror has read from its source, and not yet written to its destination.
//!
//! The source may compact its history while the destination is down, so the mirror cannot stop reading. What
//! exceeds a few megabytes goes to an unlinked temporary file. Only when that is full too, or cannot be
//! written, does reading pause.

use oxetcd_storage::internal::{Spool, read_record};
use std::{cell::RefCell, collections::VecDeque, io, path::PathBuf};
use tokio::sync::Notify;

const MEMORY_BYTES: usize = 4 << 20;
const FILE_BYTES: u64 = 1 << 30;

/// A bounded queue of records, for one producer and one consumer on the same thread.
pub(super) struct Backlog {
    records: RefCell<Records>,
    pushed: Notify,
    emptied: Notify,
}

impl Backlog {
    /// An empty backlog, which creates its file in `dir` when it needs one.
    pub(super) fn new(dir: PathBuf) -> Self {
        let records = Records {
            memory: VecDeque::new(),
            memory_bytes: 0,
            spill: None,
            dir,
            max_file_bytes: FILE_BYTES,
            is_closed: false,
            has_warned: false,
        };
        Backlog { records: RefCell::new(records), pushed: Notify::new(), emptied: Notify::new() }
    }

    /// Appends `record`. If there is no room, first waits until the backlog is empty.
    pub(super) async fn push(&self, record: &[u8]) {
        while !self.records.borrow_mut().try_push(record) {
            self.emptied.notified().await;
        }
        self.pushed.notify_one();
    }

    /// Says that no record follows.
    pub(super) fn close(&self) {
        self.records.borrow_mut().is_closed = true;
        self.pushed.notify_one();
    }

    /// Waits for the oldest record; `None` after the last one of a closed backlog.
    pub(super) async fn pop(&self) -> io::Result<Option<Vec<u8>>> {
        loop {
            let record = self.records.borrow_mut().pop()?;
            if record.is_some() || self.records.borrow().is_closed {
                return Ok(record);
            }
            self.emptied.notify_one();
            self.pushed.notified().await;
        }
    }
}

/// The records in memory are older than those in the file.
struct Records {
    memory: VecDeque<Vec<u8>>,
    memory_bytes: usize,
    /// `None` while no record is in a file.
    spill: Option<Spool>,
    dir: PathBuf,
    max_file_bytes: u64,
    is_closed: bool,
    has_warned: bool,
}

impl Records {
    /// Returns whether there was room. There always is in an empty backlog.
    fn try_push(&mut self, record: &[u8]) -> bool {
        if self.spill.is_none() && self.memory_bytes < MEMORY_BYTES {
            self.memory_bytes += record.len();
            self.memory.push_back(record.to_vec());
            return true;
        }
        let Err(error) = self.append_to_file(record) else { return true };
        if !std::mem::replace(&mut self.has_warned, true) {
            errln!(
                "Warning: cannot buffer more changes in {} ({error}); \
                 the mirror ends if the source compacts them before the destination has caught up",
                self.dir.display()
            );
        }
        false
    }

    fn append_to_file(&mut self, record: &[u8]) -> io::Result<()> {
        let spill = match self.spill.take() {
            Some(spill) => spill,
            None => Spool::create_in(&self.dir)?,
        };
        let spill = self.spill.insert(spill);
        if spill.written_bytes() >= self.max_file_bytes {
            return Err(io::Error::other("the file has reached its limit"));
        }
        spill.push(record)
    }

    fn pop(&mut self) -> io::Result<Option<Vec<u8>>> {
        if let Some(record) = self.memory.pop_front() {
            self.memory_bytes -= record.len();
            return Ok(Some(record));
        }
        self.spill.take_if(|spill| spill.unread_bytes() == 0);
        self.spill.as_mut().map(read_record).transpose()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn records_keep_their_order_and_the_limits_with_any_room_on_disk() {
        const LENGTH_BYTES: usize = 8;
        const LARGEST_BYTES: usize = 1 << 20;
        let record = |number: u8| vec![number; [0, 1, 1000, LARGEST_BYTES][usize::from(number % 4)]];
        let dir = tempfile::tempdir().unwrap();
        for (directory, max_file_bytes) in [("", FILE_BYTES), ("", 2 << 20), ("", 0), ("missing", FILE_BYTES)]
        {
            let backlog = Backlog::new(dir.path().join(directory));
            backlog.records.borrow_mut().max_file_bytes = max_file_bytes;
            let produce = async {
                for number in 0..80 {
                    backlog.push(&record(number)).await;
                    // The consumer runs while the file has records.
                    if number % 30 == 29 {
                        tokio::task::yield_now().await;
                    }
                    let records = backlog.records.borrow();
                    let file_bytes = records.spill.as_ref().map_or(0, Spool::written_bytes);
                    assert!(records.memory_bytes < MEMORY_BYTES + LARGEST_BYTES);
                    assert!(file_bytes <= max_file_bytes + (LENGTH_BYTES + LARGEST_BYTES) as u64);
                }
                backlog.close();
            };
            let consume = async {
                for number in 0..80 {
                    assert!(backlog.pop().await.unwrap() == Some(record(number)), "record {number}");
                    if number % 10 == 9 {
                        tokio::task::yield_now().await;
                    }
                }
                assert_eq!(backlog.pop().await.unwrap(), None);
            };
            tokio::join!(produce, consume);
            let has_room = directory.is_empty() && max_file_bytes == FILE_BYTES;
            assert_eq!(backlog.records.borrow().has_warned, !has_room);
        }
    }
}
