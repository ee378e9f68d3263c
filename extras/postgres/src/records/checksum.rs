//! Detects rows of `state` that were deleted, added or changed by anything but a flush.
//!
//! A member that started without the row `authEnabled` would serve everybody. So each flush also stores the
//! number of rows and a checksum of them, and a load compares the rows with those.
//!
//! * **A flush updates the stored checksum by its own changes.** If it computed the checksum from the table,
//!   it would hide an earlier loss. If it used the leader's memory, a change that only one member has made
//!   would look like a loss.
//! * **The checksum is a row of `state`**, because a member's role may lack the right to alter a table.
//! * **The checksum names its cluster and its flushed index, and is ignored if either differs.** Earlier
//!   releases flush without updating the row, and carry it through their snapshots into other clusters. The
//!   next flush of this release then computes a new checksum from the table.

use super::transaction::Transaction;
use crate::{error::Result, schema::Schema};
use oxetcd_storage::Table;
use tokio_postgres::types::Type;

/// The key of the checksum's row, in the bucket `meta`.
const KEY: &[u8] = b"stateChecksum";

/// The SQL expression for the hash of a row `r`, which is null if the row's value is. It has 32 bits, so that
/// the sum over a table fits a `bigint`. Stored checksums depend on it, so it must not change.
pub(super) const ROW_HASH: &str = "\
    ('x' || encode(substr(sha256(convert_to(r.bucket, 'UTF8') || sha256(r.key) || r.value), 1, 4), 'hex'))\
    ::bit(32)::bigint";

/// The most rows that one statement hashes when a flush computes a new checksum.
const PAGE_ROWS: usize = 4096;

const READ: &str = "SELECT value FROM {s}.state WHERE bucket = 'meta' AND key_sha256 = sha256($1)";

const WRITE: &str = "\
    INSERT INTO {s}.state (bucket, key_sha256, key, value) VALUES ('meta', sha256($1), $1, $2) \
    ON CONFLICT (bucket, key_sha256) DO UPDATE SET value = excluded.value";

/// Whether this is the checksum's own row, which members neither see nor write.
pub(super) fn is_checksum_row(table: Table, key: &[u8]) -> bool {
    table == Table::Meta && key == KEY
}

/// The number of rows in `state`, and the sum of their hashes.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Checksum {
    rows: i64,
    hash_sum: i64,
}

impl Checksum {
    /// Adds `rows` rows whose hashes sum to `hash_sum`. Both numbers are negative for removed rows.
    pub(super) fn add(&mut self, rows: i64, hash_sum: i64) {
        self.rows = self.rows.wrapping_add(rows);
        self.hash_sum = self.hash_sum.wrapping_add(hash_sum);
    }

    /// Decodes the value of the checksum's row. Returns `None` unless it is for this cluster and `index`.
    pub(super) fn decode(value: &[u8], schema: &Schema, index: u64) -> Option<Checksum> {
        let value = value.strip_prefix(&schema.cluster_id.to_be_bytes())?;
        let value = value.strip_prefix(&index.to_be_bytes())?;
        let (rows, hash_sum) = value.split_first_chunk()?;
        let hash_sum = i64::from_be_bytes(hash_sum.try_into().ok()?);
        Some(Checksum { rows: i64::from_be_bytes(*rows), hash_sum })
    }

    fn encode(self, schema: &Schema, index: u64) -> Vec<u8> {
        let owner = [schema.cluster_id, index].map(u64::to_be_bytes);
        let sums = [self.rows, self.hash_sum].map(i64::to_be_bytes);
        [owner.concat(), sums.concat()].concat()
    }

    /// Fails unless the rows that a load has `found` match this stored checksum.
    pub(super) fn verify(self, found: Checksum, schema: &Schema) -> Result<()> {
        if found == self {
            return Ok(());
        }
        Err(schema.damaged(format!(
            "the table state, which holds users, leases and members, does not match its checksum ({} rows found, \
             {} expected): rows were deleted or changed by hand, or a restore of a dump is incomplete",
            found.rows, self.rows
        )))
    }

    /// Returns the checksum of the table, which is at the flushed `index`. If no valid checksum is stored,
    /// computes it from the table.
    pub(super) async fn read(
        transaction: &mut Transaction<'_>,
        schema: &Schema,
        index: u64,
    ) -> Result<Checksum> {
        let rows = transaction.query(READ, &[(&KEY, Type::BYTEA)]).await?;
        let value = rows.first().map(|row| schema.get::<&[u8]>(row, 0)).transpose()?;
        if let Some(stored) = value.and_then(|value| Checksum::decode(value, schema, index)) {
            return Ok(stored);
        }
        let declare = format!(
            "DECLARE hashes NO SCROLL CURSOR FOR SELECT {ROW_HASH} FROM {{s}}.state r \
             WHERE bucket <> 'meta' OR key <> '{}'",
            KEY.escape_ascii()
        );
        transaction.query(&declare, &[]).await?;
        let fetch = format!("FETCH {PAGE_ROWS} FROM hashes");
        let mut checksum = Checksum::default();
        loop {
            let page = transaction.query(&fetch, &[]).await?;
            for row in &page {
                checksum.add(1, schema.get(row, 0)?);
            }
            if page.len() < PAGE_ROWS {
                return Ok(checksum);
            }
        }
    }

    /// Stores this checksum as that of the flushed `index`.
    pub(super) async fn write(
        self,
        transaction: &mut Transaction<'_>,
        schema: &Schema,
        index: u64,
    ) -> Result<()> {
        let value = self.encode(schema, index);
        transaction.query(WRITE, &[(&KEY, Type::BYTEA), (&value, Type::BYTEA)]).await.map(drop)
    }
}
