//! Opens a store from records in any order, so that an engine can pass them in the order of its file.

use super::load::{Loader, parse};
use crate::{Compaction, Error, Result, Store};
use oxetcd_api::{LeaseId, Revision};
use oxetcd_storage::Buffer;
use std::sync::Arc;

/// An index that is being built. Add either all records of the key table, or none.
#[derive(Default)]
pub struct IndexBuilder {
    loader: Loader,
    /// The first invalid record.
    error: Option<Error>,
}

impl IndexBuilder {
    /// Adds a record of the key table. If it is invalid, [`IndexBuilder::open`] fails.
    pub fn add(&mut self, rev_key: &[u8], record: &[u8]) {
        // Ignores keys below revision 1, as a scan does.
        if self.error.is_none() && rev_key >= &Revision::new(1, 0).to_bytes()[..] {
            self.error =
                parse(rev_key, record, record.len()).map(|parsed| self.loader.add_record(parsed)).err();
        }
    }

    /// As [`Store::open`], but reads only the records that are newer than all added ones.
    ///
    /// # Errors
    /// As [`Store::open`].
    pub fn open(
        self,
        buffer: Arc<Buffer>,
        leased: &mut dyn FnMut(&[u8], LeaseId),
    ) -> Result<(Store, Option<Compaction>)> {
        self.error.map_or(Ok(()), Err)?;
        let contents = self.loader.finish(&buffer)?;
        Store::assemble(buffer, contents, leased)
    }
}
