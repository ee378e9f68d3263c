//! An iterator over a range at one revision.

use crate::{Result, committed::Committed};
use oxetcd_api::{etcdserverpb::RangeRequest, mvccpb::KeyValue};
use oxetcd_mvcc::{RangeReader, Work};
use std::{fmt, iter::FusedIterator, sync::Arc, vec};

/// The first page is small, because a caller may want only a few keys. Each further page is four times as
/// large, up to the maximum.
const FIRST_PAGE_BYTES: usize = 1 << 10;
const MAX_PAGE_BYTES: usize = 1 << 20;

/// The keys of a range at one revision; see [`Db::iter`](crate::Db::iter).
///
/// It reads pages of up to 1 MiB, and between them delays no write, no compaction and no close. An error is
/// the last item: [`Error::Compacted`](crate::Error::Compacted) if a compaction has passed its revision
/// before the last page was read, [`Error::Closed`](crate::Error::Closed), or
/// [`Error::Storage`](crate::Error::Storage).
pub struct Iter {
    committed: Arc<Committed>,
    revision: i64,
    page: vec::IntoIter<KeyValue>,
    page_bytes: usize,
    /// `None` after the last item.
    rest: Option<RangeReader>,
}

impl Iter {
    /// Reads the first page at once, so that an error of the request is reported by `Db::iter`.
    pub(crate) fn new(committed: &Arc<Committed>, request: &RangeRequest) -> Result<Self> {
        committed.read(request, |store, request, _| {
            let mut rest = store.reader(request, &Work::unlimited())?;
            let page_bytes = FIRST_PAGE_BYTES;
            let page = next_page(&mut rest, page_bytes)?;
            let rest = Some(rest.unpinned().detached());
            Ok(Iter { committed: committed.clone(), revision: request.revision, page, page_bytes, rest })
        })
    }

    /// The revision that is read. A watch from the next one gets all later changes.
    pub fn revision(&self) -> i64 {
        self.revision
    }
}

fn next_page(reader: &mut RangeReader, bytes: usize) -> Result<vec::IntoIter<KeyValue>> {
    Ok(reader.next_part_within(bytes, &|| {})?.unwrap_or_default().decode()?.into_iter())
}

impl Iterator for Iter {
    type Item = Result<KeyValue>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some(kv) = self.page.next() {
                return Some(Ok(kv));
            }
            let mut rest = self.rest.take().filter(|rest| !rest.is_finished())?;
            self.page_bytes = (self.page_bytes * 4).min(MAX_PAGE_BYTES);
            match self.committed.with(|_| next_page(&mut rest, self.page_bytes)) {
                Ok(page) => self.page = page,
                Err(error) => return Some(Err(error)),
            }
            self.rest = Some(rest);
        }
    }
}

impl FusedIterator for Iter {}

impl fmt::Debug for Iter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Iter").field("revision", &self.revision).finish_non_exhaustive()
    }
}
