//! Opens a cluster's schema.

use crate::{
    error::Error,
    log::Log,
    pool::{Hosts, Pool},
    records::Records,
    schema::Schema,
    settings::Settings,
    setup::{self, Found},
};
use oxetcd_datastore::{LogStore, StoreError};
use oxetcd_storage_cached::RecordStore;
use std::{fmt, sync::Arc};

const HALTED: &str = "the cluster is halted, because its database went back in time: no member starts without --force-new-cluster";

/// The tables of one cluster.
pub struct Database {
    schema: Schema,
    hosts: Arc<Hosts>,
    records: Arc<Records>,
}

impl Database {
    /// Connects and checks the schema. If it is absent or empty, creates the tables of a new cluster; several processes
    /// may do so at once. Logs a warning for each server setting that endangers the data.
    ///
    /// # Errors
    /// When the database is unreachable or read-only, the role lacks a privilege, or the schema holds other tables, a
    /// newer format or an unfinished restore.
    pub async fn open(settings: &Settings) -> Result<Database, StoreError> {
        Database::open_with(settings, false).await
    }

    /// Like [`Database::open`], but creates no tables.
    ///
    /// # Errors
    /// As [`Database::open`], and when the schema holds no cluster.
    pub async fn open_existing(settings: &Settings) -> Result<Database, StoreError> {
        let pool = Pool::new(Hosts::new(settings));
        if let Found::Nothing { .. } = setup::inspect(&mut *pool.get().await?, &settings.schema).await? {
            return Err(Error::NoCluster { schema: Schema::named(&settings.schema).quoted }.into());
        }
        Database::open(settings).await
    }

    /// Like [`Database::open`], but accepts an unfinished restore.
    ///
    /// # Errors
    /// As [`Database::open`].
    pub async fn open_for_restore(settings: &Settings) -> Result<Database, StoreError> {
        Database::open_with(settings, true).await
    }

    async fn open_with(settings: &Settings, accepts_restore: bool) -> Result<Database, StoreError> {
        let hosts = Hosts::new(settings);
        let pool = Pool::new(hosts.clone());
        let mut connection = pool.get().await?;
        let (schema, is_restoring) = setup::ensure(&mut connection, &settings.schema).await?;
        if is_restoring && !accepts_restore {
            return Err(Error::UnfinishedRestore { schema: schema.quoted }.into());
        }
        for warning in setup::warnings(&mut connection).await? {
            tracing::warn!("{warning}");
        }
        let records = Arc::new(Records::new(hosts.clone(), schema.clone())?);
        Ok(Database { schema, hosts, records })
    }

    /// Makes the checks of [`Database::open`] without writing, and returns the warnings that it would log, and one
    /// if the cluster is halted.
    ///
    /// # Errors
    /// As [`Database::open`].
    pub async fn check(settings: &Settings) -> Result<Vec<&'static str>, StoreError> {
        let hosts = Hosts::new(settings);
        let pool = Pool::new(hosts.clone());
        let mut connection = pool.get().await?;
        match setup::inspect(&mut connection, &settings.schema).await? {
            Found::Cluster { schema, is_restoring: true } => {
                Err(Error::UnfinishedRestore { schema: schema.quoted }.into())
            }
            Found::Cluster { schema, .. } => {
                let mut warnings = setup::warnings(&mut connection).await?;
                let head = Log::new(hosts, schema).head().await?;
                warnings.extend(head.halted.map(|_| HALTED));
                Ok(warnings)
            }
            Found::Nothing { .. } => Ok(setup::warnings(&mut connection).await?),
        }
    }

    /// The random id that the cluster got when its tables were created.
    pub fn cluster_id(&self) -> u64 {
        self.schema.cluster_id
    }

    /// A new handle on the log. It connects on first use and does its I/O in the calling task, so call it from one
    /// tokio runtime only.
    pub fn log(&self) -> Arc<dyn LogStore> {
        Arc::new(Log::new(self.hosts.clone(), self.schema.clone()))
    }

    /// The records. Calls block, and may come from any thread.
    pub fn records(&self) -> Arc<dyn RecordStore> {
        self.records.clone()
    }
}

impl fmt::Debug for Database {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Database").field("schema", &self.schema).finish_non_exhaustive()
    }
}
