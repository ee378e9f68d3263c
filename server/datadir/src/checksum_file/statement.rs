//! The content of the checksum's file, and what it still proves when the member starts again.
//!
//! The file holds one *statement* about the database as of one commit. The file is not written atomically
//! with that commit, so after a crash the database may be further ahead. Each half of the statement therefore
//! says for how long it stays true:
//!
//! * *After the compaction at revision C, the records up to revision R add up to S.* Records never change, so
//!   that is true until the next compaction begins. Startup adds the few records above R.
//! * *At auth revision A, the auth tables add up to T.* Each change of a user or role raises that revision.
//!
//! At an orderly stop the statement becomes *final*: no further commit follows. Only a final statement can
//! describe an unfinished compaction, whose commits delete records without advancing any position.
//!
//! A false alarm would stop a healthy member, so in any doubt the statement is *void*. That is the case if:
//!
//! * the database has not reached the log entry at which the file was written, as after a power cut;
//! * the statement is final, and the database is at another entry, so an older release has run;
//! * the database has another compaction than C, or it is unfinished and the statement is not final. This voids
//!   only the first half;
//! * the database is at a later entry, and has another auth revision than A. This voids only the second half.

use oxetcd_api::Revision;
use oxetcd_machine::meta;
use oxetcd_mvcc::internal::finished_compaction;
use oxetcd_storage::{
    Engine, Result, Table,
    internal::checksum::{RecordSum, Tally},
};
use std::{fs::File, io::Read, ops::ControlFlow, path::Path};

/// The length of the file in format 2. Format 1 lacks the two numbers of [`AuthStatement`].
const MAX_BYTES: u64 = 9 * 8;
/// Stands for the revision of a compaction that is unfinished.
const UNFINISHED: i64 = -1;
/// etcd's keys in the table `auth`.
const AUTH_ENABLED: &[u8] = b"authEnabled";
const AUTH_REVISION: &[u8] = b"authRevision";

#[derive(Clone, Copy)]
pub(super) struct Statement {
    /// The applied index of the database.
    applied: u64,
    /// Whether the member has closed the database in this state.
    pub(super) is_final: bool,
    /// The revision of the last compaction; `None` while one is unfinished.
    compacted: Option<i64>,
    revision: i64,
    sum: RecordSum,
    /// `None` in format 1.
    auth: Option<AuthStatement>,
}

#[derive(Clone, Copy)]
struct AuthStatement {
    revision: u64,
    sum: RecordSum,
}

impl Statement {
    /// The statement that `tally` describes `engine` as it is now.
    pub(super) fn about(engine: &dyn Engine, tally: Tally) -> Result<Statement> {
        Ok(Statement {
            applied: meta::applied_in(engine)?.index,
            is_final: false,
            compacted: finished_compaction(engine)?,
            revision: tally.revision,
            sum: tally.sum,
            auth: Some(AuthStatement { revision: auth_revision(engine)?, sum: tally.auth_sum }),
        })
    }

    /// The file's content: the format, the fields and a CRC of those, as little-endian numbers.
    pub(super) fn encode(self) -> Vec<u8> {
        let Statement { applied, is_final, compacted, revision, sum, auth } = self;
        let format = if auth.is_some() { 2 } else { 1 };
        let compacted = compacted.unwrap_or(UNFINISHED);
        let mut fields = vec![format, applied, is_final.into(), compacted as u64, revision as u64, sum.0];
        fields.extend(auth.into_iter().flat_map(|auth| [auth.revision, auth.sum.0]));
        let mut bytes: Vec<u8> = fields.into_iter().flat_map(u64::to_le_bytes).collect();
        bytes.extend(u64::from(crc32c::crc32c(&bytes)).to_le_bytes());
        bytes
    }

    /// Reads the file at `path`; `None` if it is missing or torn.
    pub(super) fn read(path: &Path) -> Option<Statement> {
        let mut bytes = Vec::new();
        File::open(path).ok()?.take(MAX_BYTES).read_to_end(&mut bytes).ok()?;
        let field = |at: usize| bytes.as_chunks::<8>().0.get(at).copied().map(u64::from_le_bytes);
        let auth = match field(0)? {
            1 => None,
            _ => Some(AuthStatement { revision: field(6)?, sum: RecordSum(field(7)?) }),
        };
        let statement = Statement {
            applied: field(1)?,
            is_final: field(2)? != 0,
            compacted: Some(field(3)? as i64).filter(|compacted| *compacted != UNFINISHED),
            revision: field(4)? as i64,
            sum: RecordSum(field(5)?),
            auth,
        };
        bytes.starts_with(&statement.encode()).then_some(statement)
    }

    /// Whether the statement describes a compaction that is unfinished.
    pub(super) fn is_compacting(self) -> bool {
        self.compacted.is_none()
    }

    /// Whether the statement is valid at all for a database that has applied the entry `applied`.
    pub(super) fn fits(self, applied: u64) -> bool {
        if self.is_final { applied == self.applied } else { applied >= self.applied }
    }

    /// The statement for a database that has failed its checksum, and is now at the entry `applied`.
    ///
    /// A void statement would keep that member stopped just as a mismatch does, so doubt is no reason to void
    /// it. Whoever has run on the data since, the damaged records are still there.
    pub(super) fn as_evidence(self, applied: u64) -> Statement {
        Statement { is_final: applied == self.applied, ..self }
    }

    /// The expected sum of the key table of `engine`, and a revision that it covers; `None` if that half is void.
    pub(super) fn key_sum(self, engine: &dyn Engine) -> Result<Option<(RecordSum, i64)>> {
        if finished_compaction(engine)? != self.compacted || self.is_compacting() && !self.is_final {
            return Ok(None);
        }
        let mut sum = self.sum;
        let newer = Revision::new(self.revision.saturating_add(1), 0).to_bytes();
        add_records(&mut sum, engine, &newer)?;
        Ok(Some((sum, self.revision)))
    }

    /// The expected sum of the auth tables of `engine`, which has applied the entry `applied`, and whose tables
    /// add up to `found`; `None` if that half is void.
    pub(super) fn auth_sum(
        self,
        engine: &dyn Engine,
        applied: u64,
        found: RecordSum,
    ) -> Result<Option<RecordSum>> {
        let Some(auth) = self.auth else { return Ok(None) };
        if applied == self.applied {
            return Ok(Some(auth.sum));
        }
        if auth_revision(engine)? != auth.revision {
            return Ok(None);
        }
        // As in etcd, enabling authentication does not raise the revision, although disabling it does. So the
        // later entries may have turned the switch on, but cannot have turned it off.
        let mut enabled = auth.sum;
        enabled.add_auth(Table::Auth, AUTH_ENABLED, &[1]);
        Ok(Some(if found == enabled { enabled } else { auth.sum }))
    }
}

/// The auth revision that `engine` has committed, or 0 if it has none.
fn auth_revision(engine: &dyn Engine) -> Result<u64> {
    let stored = engine.get(Table::Auth, AUTH_REVISION)?;
    Ok(stored.and_then(|stored| stored.first_chunk().copied()).map_or(0, u64::from_be_bytes))
}

/// Adds the records of the key table, starting with the key `from`.
pub(super) fn add_records(sum: &mut RecordSum, engine: &dyn Engine, from: &[u8]) -> Result<()> {
    engine.scan(Table::Key, from, None, &mut |key, record| {
        sum.add(key, record);
        ControlFlow::Continue(())
    })
}
