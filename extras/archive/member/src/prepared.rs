//! Validates the archive's URL and keys, before a member changes anything.

use crate::config::{ArchiveConfig, HOLDS_DATA, LIST_TIMEOUT};
use oxetcd_archive::{Error, KeyError, Options, Recipients, Store};
use oxetcd_config::{ClusterState, Config};
use oxetcd_node::{FatalError, MembershipError, joining::has_log};
use std::panic::resume_unwind;

/// An archive whose settings are valid. No request has been sent to it.
pub struct PreparedArchive {
    pub(crate) store: Store,
    pub(crate) options: Options,
    /// Why the file of recipients cannot be read. That stops the uploads, not the member.
    pub(crate) unreadable: Option<Error>,
}

pub(crate) fn fatal(error: Error) -> FatalError {
    FatalError::Extra(error.into())
}

impl PreparedArchive {
    /// Parses the URL, and loads the recipients.
    ///
    /// # Errors
    /// When they are unusable.
    pub fn new(archive: &ArchiveConfig) -> Result<Self, FatalError> {
        let mut options = Options::default();
        options.interval = archive.interval;
        options.base_interval = archive.base_interval;
        options.retention = archive.retention;
        let mut unreadable = None;
        match Recipients::load(&archive.recipients, archive.recipients_file.as_deref()) {
            Err(error @ (Error::File { .. } | Error::Key(KeyError::NoKeys(_)))) => unreadable = Some(error),
            loaded => options.recipients = loaded.map_err(fatal)?,
        }
        options.lacks_recipients = unreadable.is_some();
        Ok(PreparedArchive { store: Store::open(&archive.url).map_err(fatal)?, options, unreadable })
    }

    /// Lists the store, and writes and deletes an empty object there. Returns a warning if the archive may keep the
    /// member from starting.
    ///
    /// # Errors
    /// When the recipients cannot be read, or the store refuses or does not answer.
    pub fn probe(self, config: &Config) -> Result<Option<String>, FatalError> {
        let PreparedArchive { store, unreadable, .. } = self;
        unreadable.map_or(Ok(()), |error| Err(fatal(error)))?;
        // The store blocks, which a caller's async runtime would not allow.
        let probe = move || store.probe().and_then(|()| store.has_data(LIST_TIMEOUT));
        let probed = std::thread::Builder::new().spawn(probe)?.join();
        let has_data = probed.unwrap_or_else(|panic| resume_unwind(panic)).map_err(fatal)?;
        let may_bootstrap =
            config.cluster.state == ClusterState::New && config.delegated.log.is_none() && !has_log(config);
        let refusal = MembershipError::EmptyBesideData(HOLDS_DATA.to_owned());
        let is_refused = has_data && may_bootstrap && !config.member.force_new_cluster;
        Ok(is_refused.then(|| format!("unless its peers run, the member will exit with: {refusal}")))
    }
}
