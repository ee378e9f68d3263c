//! Opens a cluster's schema.

use crate::{
    error::Error,
    hosts::Hosts,
    log::Log,
    pool::Pool,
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

/// What a database holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Contents {
    /// The schema has a cluster.
    Cluster,
    /// The schema has no cluster, but some schema has keys in a table of kine.
    KineKeys,
    /// Neither.
    Nothing,
}

/// The state of the database as a starting member would find it.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Inspection {
    /// The warnings that [`Database::open`] would log.
    pub warnings: Vec<&'static str>,
    /// [`Head::halted`](oxetcd_datastore::Head::halted).
    pub halted: Option<String>,
    /// The length of the records that were lost.
    pub missing_bytes: u64,
}

impl Database {
    /// Connects and checks the schema. If it is absent or empty, creates the tables of a new cluster; several
    /// processes may do so at once. Logs a warning for each server setting that endangers the data.
    ///
    /// # Errors
    /// When the database is unreachable or read-only, the role lacks a privilege, or the schema holds other
    /// tables, a newer format or an unfinished restore.
    pub async fn open(settings: &Settings) -> Result<Database, StoreError> {
        Database::open_with(settings, Needs::default()).await
    }

    /// Like [`Database::open`], but creates no tables.
    ///
    /// # Errors
    /// As [`Database::open`], and when the schema holds no cluster.
    pub async fn open_existing(settings: &Settings) -> Result<Database, StoreError> {
        Database::open_with(settings, Needs { must_exist: true, ..Needs::default() }).await
    }

    /// Like [`Database::open`], but accepts an unfinished restore.
    ///
    /// # Errors
    /// As [`Database::open`].
    pub async fn open_for_restore(settings: &Settings) -> Result<Database, StoreError> {
        Database::open_with(settings, Needs { accepts_restore: true, ..Needs::default() }).await
    }

    async fn open_with(settings: &Settings, needs: Needs) -> Result<Database, StoreError> {
        let hosts = Hosts::new(settings);
        let pool = Pool::new(hosts.clone(), 1);
        let mut connection = pool.get().await?;
        let schema = loop {
            match needs.admit(setup::inspect(&mut connection, &settings.schema).await?, settings)? {
                Some(schema) => break schema,
                None => setup::create(&mut connection, &settings.schema).await?,
            }
        };
        for warning in setup::warnings(&mut connection).await? {
            tracing::warn!("{warning}");
        }
        connection.release();
        let records = Arc::new(Records::new(hosts.clone(), schema.clone())?);
        Ok(Database { schema, hosts, records })
    }

    /// Finds out, without writing, whether [`Database::open`] would create a cluster.
    ///
    /// # Errors
    /// As [`Database::open`].
    pub async fn contents(settings: &Settings) -> Result<Contents, StoreError> {
        let pool = Pool::new(Hosts::new(settings), 1);
        let mut connection = pool.get().await?;
        Ok(match setup::inspect(&mut connection, &settings.schema).await? {
            Found::Cluster { .. } => Contents::Cluster,
            Found::Nothing { .. } if setup::has_kine_keys(&mut connection).await? => Contents::KineKeys,
            Found::Nothing { .. } => Contents::Nothing,
        })
    }

    /// Makes the checks of [`Database::open`] without writing, and returns the warnings that it would log,
    /// and one if the cluster is halted.
    ///
    /// # Errors
    /// As [`Database::open`].
    pub async fn check(settings: &Settings) -> Result<Vec<&'static str>, StoreError> {
        let Inspection { mut warnings, halted, .. } = Database::inspect(settings, false).await?;
        warnings.extend(halted.map(|_| HALTED));
        Ok(warnings)
    }

    /// Makes the checks of [`Database::open`], or with `must_exist` of [`Database::open_existing`], without
    /// writing.
    ///
    /// # Errors
    /// As those.
    pub async fn inspect(settings: &Settings, must_exist: bool) -> Result<Inspection, StoreError> {
        let hosts = Hosts::new(settings);
        if settings.hosts.len() > 1 {
            hosts.check_all().await?;
        }
        let pool = Pool::new(hosts.clone(), 1);
        let mut connection = pool.get().await?;
        let found = setup::inspect(&mut connection, &settings.schema).await?;
        let mut inspection =
            Inspection { warnings: setup::warnings(&mut connection).await?, ..Inspection::default() };
        if let Some(schema) = (Needs { must_exist, ..Needs::default() }).admit(found, settings)? {
            inspection.halted = Log::new(hosts, schema.clone()).head().await?.halted;
            inspection.missing_bytes = setup::missing_bytes(&mut connection, &schema).await?;
        }
        Ok(inspection)
    }

    /// The random id that the cluster got when its tables were created.
    pub fn cluster_id(&self) -> u64 {
        self.schema.cluster_id
    }

    /// A new handle on the log. It connects on first use and does its I/O in the calling task, so call it
    /// from one tokio runtime only.
    pub fn log(&self) -> Arc<dyn LogStore> {
        Arc::new(Log::new(self.hosts.clone(), self.schema.clone()))
    }

    /// The records. Calls block, and may come from any thread.
    pub fn records(&self) -> Arc<dyn RecordStore> {
        self.records.clone()
    }
}

/// What a caller requires of a schema.
#[derive(Clone, Copy, Default)]
struct Needs {
    must_exist: bool,
    accepts_restore: bool,
}

impl Needs {
    /// The schema, or `None` if it must be created.
    fn admit(self, found: Found, settings: &Settings) -> Result<Option<Schema>, Error> {
        match found {
            Found::Cluster { schema, is_restoring: true } if !self.accepts_restore => {
                Err(Error::UnfinishedRestore { schema: schema.quoted })
            }
            Found::Cluster { schema, .. } => Ok(Some(schema)),
            Found::Nothing { .. } if self.must_exist => {
                Err(Error::NoCluster { schema: Schema::named(&settings.schema).quoted })
            }
            Found::Nothing { .. } => Ok(None),
        }
    }
}

impl fmt::Debug for Database {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Database").field("schema", &self.schema).finish_non_exhaustive()
    }
}
