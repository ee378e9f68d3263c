//! The hash of a key by which a restarted member recognizes its history.

use oxetcd_api::{Revision, mvccpb::KeyValue};
use oxetcd_machine::Machine;
use oxetcd_storage::Table;
use prost::Message;
use sha2::{Digest, Sha256};
use std::ops::ControlFlow;

/// A hash of the first key written at `revision`; 0 if there is none. An encrypted archive leaves out the
/// value, which may be a weak secret.
pub(super) fn witness(machine: &Machine, revision: i64, has_value: bool) -> oxetcd_storage::Result<u32> {
    let from = Revision::new(revision, 0).to_bytes();
    let to = Revision::new(revision + 1, 0).to_bytes();
    let mut witness = 0;
    machine.buffer().scan(Table::Key, &from, Some(&to), &mut |_, record| {
        let mut found = KeyValue::decode(record).unwrap_or_default();
        let length = found.value.len() as u64;
        if !has_value {
            found.value.clear();
        }
        let digest =
            Sha256::new().chain_update(found.encode_to_vec()).chain_update(length.to_be_bytes()).finalize();
        witness = u32::from_be_bytes([digest[0], digest[1], digest[2], digest[3]]);
        ControlFlow::Break(())
    })?;
    Ok(witness)
}
