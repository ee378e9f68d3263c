//! A downgrade in progress, and its target version.
//!
//! A downgrade is started and ended through the log, so every member learns of it. It is stored as in etcd:
//! JSON in table `cluster` under `downgrade`.

use oxetcd_storage::{Buffer, Error, Result, Step, Table};
use serde::{Deserialize, Serialize};

const KEY: &[u8] = b"downgrade";

/// Whether a downgrade is in progress, and to which version.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Downgrade {
    /// The target version (`3.6.0`); empty if no downgrade is in progress.
    #[serde(rename = "target-version")]
    pub target_version: String,
    /// Whether a downgrade is in progress.
    pub enabled: bool,
}

impl Downgrade {
    /// The state after a request that enables or cancels a downgrade.
    pub fn of(enabled: bool, version: String) -> Self {
        if enabled { Downgrade { target_version: version, enabled } } else { Downgrade::default() }
    }

    /// Loads the stored state.
    ///
    /// # Errors
    /// When the engine cannot be read, or the record is not JSON.
    pub(crate) fn read(buffer: &Buffer) -> Result<Self> {
        let Some(value) = buffer.get(Table::Cluster, KEY)? else { return Ok(Downgrade::default()) };
        serde_json::from_slice(&value).map_err(|error| Error::Corrupt(format!("downgrade: {error}")))
    }

    /// Stores the state.
    pub(crate) fn store(&self, step: &Step<'_>) {
        // A struct of a string and a flag always serialises.
        step.put(Table::Cluster, KEY, serde_json::to_vec(self).unwrap_or_default());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use oxetcd_storage::Memory;
    use std::sync::Arc;

    #[test]
    fn downgrade_info_is_stored_in_etcd_format() -> Result<()> {
        let buffer = Buffer::new(Arc::new(Memory::new()));
        assert_eq!(Downgrade::read(&buffer)?, Downgrade::default());
        let begun = Downgrade::of(true, "3.6.0".to_owned());
        begun.store(&buffer.begin());
        let stored = buffer.get(Table::Cluster, KEY)?;
        assert_eq!(stored.as_deref(), Some(&br#"{"target-version":"3.6.0","enabled":true}"#[..]));
        assert_eq!(Downgrade::read(&buffer)?, begun);
        Downgrade::of(false, "3.6.0".to_owned()).store(&buffer.begin());
        assert_eq!(Downgrade::read(&buffer)?, Downgrade::default());
        buffer.begin().put(Table::Cluster, KEY, &b"{"[..]);
        assert!(matches!(Downgrade::read(&buffer), Err(Error::Corrupt(_))));
        Ok(())
    }
}
