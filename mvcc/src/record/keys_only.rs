//! Records without their values, for a keys-only range.
//!
//! The index has every field but the lease, of which it knows only whether there is one. So the records are
//! made from the index, under its lock, and only those of leased keys are read afterwards.

use super::{
    encoded::{Encoder, framed_len},
    fetch::{self, Location},
};
use crate::{
    EncodedKvs, Result,
    index::{history::KeyVersion, leaf::KeyRef},
    record,
    work::Work,
};
use oxetcd_storage::Buffer;

/// The most by which a lease lengthens a framed record: its field, and a byte of the frame's length.
const LEASE_BYTES: usize = 12;
/// Records encoded between two pauses.
const ENCODE_RECORDS: usize = 128;

/// Collects records in response order.
#[derive(Default)]
pub(crate) struct KeysOnly {
    encoder: Encoder,
    len: usize,
    /// The records that still lack their lease, each with its position.
    leased: Vec<(Location, usize)>,
}

impl KeysOnly {
    /// Adds a record. May be called under the index's lock.
    pub(crate) fn push(&mut self, key: KeyRef<'_>, key_version: &KeyVersion, work: &Work<'_>) {
        // Chunks double in size, up to their limit.
        self.encoder.expect(self.len.max(64));
        self.encoder.push_meta(key, key_version);
        if key_version.leased {
            self.leased.push((Location::of(key_version), self.len));
            work.charge_record(key_version.len);
        }
        self.len += 1;
    }

    /// Reads the leases, and returns the complete records.
    pub(crate) fn read(self, buffer: &Buffer, work: &Work<'_>) -> Result<EncodedKvs> {
        let kvs = self.encoder.finish();
        if self.leased.is_empty() {
            return Ok(kvs);
        }
        let mut leases = vec![0; self.len];
        fetch::visit(buffer, self.leased, work, |at, stored| {
            leases[at] = record::fields(stored)?.lease;
            Ok(())
        })?;
        let mut encoder = Encoder::default();
        encoder.expect(self.len);
        let mut leases = leases.into_iter().enumerate();
        // Each chunk is freed once it is copied, so the part is not in memory twice.
        for piece in kvs.into_pieces() {
            for (meta, (done, lease)) in piece.records().zip(&mut leases) {
                encoder.push_with_lease(&meta, lease);
                if done % ENCODE_RECORDS == 0 {
                    work.pause();
                }
            }
        }
        Ok(encoder.finish())
    }
}

/// Bytes of a record without value and lease.
pub(crate) fn meta_len(key: KeyRef<'_>, key_version: &KeyVersion) -> usize {
    record::meta_len(key, key_version.created, key_version.revision.main, key_version.version)
}

/// An upper bound of the bytes that a record takes in a response. It is exact for a key without a lease.
pub(crate) fn framed_len_bound(key: KeyRef<'_>, key_version: &KeyVersion) -> usize {
    framed_len(meta_len(key, key_version)) + if key_version.leased { LEASE_BYTES } else { 0 }
}

/// Passes to `add` the bytes that each of the `leased` records takes in a response. Each comes with its
/// [`meta_len`].
pub(crate) fn measure_leased(
    buffer: &Buffer,
    leased: Vec<(Location, usize)>,
    work: &Work<'_>,
    mut add: impl FnMut(usize),
) -> Result<()> {
    fetch::visit(buffer, leased, work, |meta_len, stored| {
        add(framed_len(meta_len + record::number_len(record::fields(stored)?.lease)));
        Ok(())
    })
}
