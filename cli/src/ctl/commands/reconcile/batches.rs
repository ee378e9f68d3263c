//! Groups records into transactions that the cluster accepts.

use super::{super::paging::is_too_large, error::ReconcileError};
use crate::transfer::{InputError, Record};
use oxetcd_client::ErrorKind;
use std::collections::VecDeque;

/// The default of `--max-txn-ops`.
const MAX_KEYS: usize = 128;
/// Well below the default of `--max-request-bytes`.
const MAX_BYTES: usize = 512 << 10;

/// Records, or steps of a plan, in batches. The API does not tell a cluster's limits, so a refused batch is
/// retried smaller.
pub(super) struct Batches<'a, T> {
    records: Box<dyn Iterator<Item = Result<T, InputError>> + 'a>,
    pending: VecDeque<T>,
    /// Shrinks when the cluster rejects a batch, and grows back slowly, up to `max_keys`.
    keys: usize,
    max_keys: usize,
}

impl<'a, T: AsRef<Record>> Batches<'a, T> {
    pub(super) fn new(records: impl Iterator<Item = Result<T, InputError>> + 'a) -> Self {
        Batches { records: Box::new(records), pending: VecDeque::new(), keys: MAX_KEYS, max_keys: MAX_KEYS }
    }

    /// Runs `work` on the next batch, and returns that with the result; `None` after the last.
    pub(super) async fn next<R>(
        &mut self,
        mut work: impl AsyncFnMut(&[T]) -> Result<R, ReconcileError>,
    ) -> Result<Option<(Vec<T>, R)>, ReconcileError> {
        loop {
            let batch = self.take()?;
            if batch.is_empty() {
                return Ok(None);
            }
            let source = match work(&batch).await {
                Ok(done) => {
                    self.keys = (self.keys + 1).min(self.max_keys);
                    return Ok(Some((batch, done)));
                }
                // Halving also finds the key for which the user lacks permission.
                Err(ReconcileError::Cluster(error))
                    if is_too_large(&error) || error.kind() == Some(ErrorKind::PermissionDenied) =>
                {
                    error
                }
                Err(error) => return Err(error),
            };
            if let [record] = &batch[..] {
                return Err(ReconcileError::refused(record.as_ref(), source));
            }
            self.keys = batch.len() / 2;
            if source.kind() == Some(ErrorKind::TooManyOperations) {
                self.max_keys = self.keys;
            }
            for record in batch.into_iter().rev() {
                self.pending.push_front(record);
            }
        }
    }

    fn take(&mut self) -> Result<Vec<T>, InputError> {
        let mut batch = Vec::new();
        let mut bytes = 0;
        while batch.len() < self.keys {
            let Some(record) =
                self.pending.pop_front().map(Ok).or_else(|| self.records.next()).transpose()?
            else {
                break;
            };
            // A transaction holds each key twice.
            bytes += record.as_ref().size() + record.as_ref().key.len();
            if bytes > MAX_BYTES && !batch.is_empty() {
                self.pending.push_front(record);
                break;
            }
            batch.push(record);
        }
        Ok(batch)
    }
}
