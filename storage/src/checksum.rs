//! A running checksum of the key table and the auth tables, by which a member notices its own damage without a peer.
//!
//! The checksum is the sum of one hash for each record. So a commit updates it from its own changes, and a
//! reader can verify it in any order. The [write buffer](crate::Buffer) updates it, which makes it work for
//! every engine. A record is never overwritten, so only a deletion has to read anything: the deleted record.
//!
//! Nothing is read only to keep the checksum verified. Instead, each complete read of a checkpoint's key
//! table, as for a backup, adds up the hashes on its way, and fails if the result differs.
//!
//! A checksum can be *partial*: it covers the changes since the engine was opened, but not the older records.
//! The first complete read then supplies the rest.
//!
//! The *auth tables* hold the users, the roles and the switch that enables authentication. They have a sum of
//! their own, which is never partial, because they are small enough to be read at once. Their records are
//! overwritten, so a commit reads the ones that it replaces. They are verified along with the key table.

use crate::{Checkpoint, Engine, Error, Result, Table, Visit, engine::FileCopy, record_sum::RecordSum};
use parking_lot::Mutex;
use std::{
    io::{self, Write},
    ops::ControlFlow,
    sync::Arc,
};

/// The tables that decide who may do what.
pub const AUTH_TABLES: [Table; 3] = [Table::Auth, Table::AuthUsers, Table::AuthRoles];

/// The checksum as of one commit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// The sum of all records of the key table.
    pub sum: RecordSum,
    /// The sum of all records of the auth tables.
    pub auth_sum: RecordSum,
    /// Whether `sum` lacks the records from before the engine was opened.
    pub is_partial: bool,
    /// No record has a higher revision.
    pub revision: i64,
    /// The number of records that were deleted since the engine was opened.
    pub deletions: u64,
}

/// What one commit does to the checksum.
#[derive(Clone, Copy, Default)]
pub(crate) struct Change {
    pub(crate) added: RecordSum,
    pub(crate) removed: RecordSum,
    pub(crate) auth_added: RecordSum,
    pub(crate) auth_removed: RecordSum,
    pub(crate) revision: i64,
    pub(crate) deletions: u64,
}

/// Stores a checksum outside the engine.
pub trait Keeper: Send + Sync {
    /// Notes that a commit begins. If it fails, it may leave a part of its deletions in the engine, which the
    /// last saved tally then no longer describes.
    fn before_commit(&self);

    /// Stores `tally`, which describes the engine as it is during this call.
    fn save(&self, tally: Tally);

    /// Stores that the records differ from their checksum, and returns advice for the operator.
    fn condemn(&self) -> String;
}

struct State {
    tally: Tally,
    is_saved: bool,
    is_verified: bool,
}

/// The checksum of one open engine.
pub struct Checksum {
    at_open: Tally,
    state: Mutex<State>,
    keeper: Box<dyn Keeper>,
}

impl std::fmt::Debug for Checksum {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Checksum").finish_non_exhaustive()
    }
}

impl Checksum {
    pub(crate) fn new(tally: Tally, keeper: Box<dyn Keeper>) -> Self {
        let state = Mutex::new(State { tally, is_saved: false, is_verified: false });
        Checksum { at_open: tally, state, keeper }
    }

    /// The checksum before the first commit.
    pub fn at_open(&self) -> Tally {
        self.at_open
    }

    /// The checksum after the last commit that has returned.
    pub fn current(&self) -> Tally {
        self.state.lock().tally
    }

    /// Whether all records have been read since the engine was opened.
    pub fn is_verified(&self) -> bool {
        self.state.lock().is_verified
    }

    /// Compares `expected` with the sum that was `found` in the records of the same commit. If the checksum is
    /// partial, completes it instead.
    ///
    /// # Errors
    /// [`Error::Corrupt`] if they differ.
    pub fn verify(&self, expected: Tally, found: RecordSum) -> Result<()> {
        if !expected.is_partial && expected.sum != found {
            let advice = self.keeper.condemn();
            let cause = "its records do not match their checksum, so they have changed on disk";
            return Err(Error::Corrupt(format!("{cause}. {advice}")));
        }
        let mut state = self.state.lock();
        if state.tally.is_partial {
            state.tally.sum.shift(found, expected.sum);
            (state.tally.is_partial, state.is_saved) = (false, false);
        }
        state.is_verified = true;
        Ok(())
    }

    /// Compares `expected` with the sum that was `found` in the auth tables of the same commit.
    pub(crate) fn verify_auth(&self, expected: Tally, found: RecordSum) -> Result<()> {
        if expected.auth_sum == found {
            return Ok(());
        }
        let advice = self.keeper.condemn();
        let cause = "its users, roles and authentication switch do not match their checksum, so they have changed on disk";
        Err(Error::Corrupt(format!("{cause}. {advice}")))
    }

    pub(crate) fn before_commit(&self) {
        self.keeper.before_commit();
    }

    pub(crate) fn apply(&self, change: Change) {
        let mut state = self.state.lock();
        state.tally.auth_sum.shift(change.auth_added, change.auth_removed);
        state.tally.sum.shift(change.added, change.removed);
        state.tally.revision = state.tally.revision.max(change.revision);
        state.tally.deletions += change.deletions;
        state.is_saved = false;
    }

    /// Passes a new checksum to the keeper. No commit may run meanwhile.
    pub(crate) fn save(&self) {
        let mut state = self.state.lock();
        let (tally, was_saved) = (state.tally, std::mem::replace(&mut state.is_saved, true));
        drop(state);
        if !was_saved && !tally.is_partial {
            self.keeper.save(tally);
        }
    }

    /// Makes `checkpoint`, which is of the last commit, verify its records whenever all of them are read.
    pub(crate) fn guard(self: &Arc<Self>, checkpoint: Box<dyn Checkpoint>) -> Box<dyn Checkpoint> {
        Box::new(Verifying { checkpoint, expected: self.current(), checksum: self.clone() })
    }
}

/// The sum of the auth tables of `engine`.
///
/// # Errors
/// When the engine fails.
pub fn auth_sum(engine: &dyn Engine) -> Result<RecordSum> {
    sum_auth_tables(&|table, visit| engine.scan(table, &[], None, visit))
}

/// Visits all records of a table.
type ScanTable<'a> = dyn Fn(Table, &mut Visit<'_>) -> Result<()> + 'a;

fn sum_auth_tables(scan: &ScanTable<'_>) -> Result<RecordSum> {
    let mut sum = RecordSum::default();
    for table in AUTH_TABLES {
        scan(table, &mut |key, record| {
            sum.add_auth(table, key, record);
            ControlFlow::Continue(())
        })?;
    }
    Ok(sum)
}

/// The revision with which the key of a record begins.
pub fn revision_of(key: &[u8]) -> i64 {
    key.first_chunk().copied().map_or(0, i64::from_be_bytes)
}

struct Verifying {
    checkpoint: Box<dyn Checkpoint>,
    expected: Tally,
    checksum: Arc<Checksum>,
}

impl Verifying {
    fn verify_auth(&self) -> Result<()> {
        let found = sum_auth_tables(&|table, visit| self.checkpoint.scan(table, &[], visit))?;
        self.checksum.verify_auth(self.expected, found)
    }
}

impl Checkpoint for Verifying {
    fn scan(&self, table: Table, from: &[u8], visit: &mut Visit<'_>) -> Result<()> {
        if table != Table::Key || !from.is_empty() {
            return self.checkpoint.scan(table, from, visit);
        }
        self.verify_auth()?;
        let mut found = RecordSum::default();
        let mut flow = ControlFlow::Continue(());
        self.checkpoint.scan(table, from, &mut |key, record| {
            found.add(key, record);
            flow = visit(key, record);
            flow
        })?;
        if flow.is_break() { Ok(()) } else { self.checksum.verify(self.expected, found) }
    }

    fn file_copy(&self) -> Result<Option<Box<dyn FileCopy + '_>>> {
        Ok(self.checkpoint.file_copy()?.map(|copy| Box::new(VerifyingCopy { copy, of: self }) as _))
    }
}

struct VerifyingCopy<'a> {
    copy: Box<dyn FileCopy + 'a>,
    of: &'a Verifying,
}

impl FileCopy for VerifyingCopy<'_> {
    fn bytes(&self) -> u64 {
        self.copy.bytes()
    }

    fn write(
        &self,
        out: &mut dyn Write,
        check: &mut dyn FnMut(RecordSum) -> Result<()>,
    ) -> Result<io::Result<()>> {
        self.of.verify_auth()?;
        self.copy.write(out, &mut |found| {
            self.of.checksum.verify(self.of.expected, found).and_then(|()| check(found))
        })
    }
}
