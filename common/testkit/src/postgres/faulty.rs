//! A database that fails on request, for long runs of random faults.

use super::Postgres;

/// A primary with a synchronous standby, or the database of `OXETCD_TEST_POSTGRES_URL`.
pub struct FaultyPostgres {
    primary: Postgres,
    standby: Option<Postgres>,
    /// The `application_name` of its clients.
    application: String,
}

impl FaultyPostgres {
    /// Starts a standby of `primary`, unless that is external.
    pub fn new(primary: Postgres) -> FaultyPostgres {
        let standby = primary.is_temporary().then(|| primary.synchronous_standby());
        FaultyPostgres { primary, standby, application: super::fresh_schema() }
    }

    /// A URL with all servers, and a schema that does not exist yet.
    pub fn url(&self) -> String {
        let url = match &self.standby {
            Some(standby) => Postgres::url_at(&[self.primary.port(), standby.port()]),
            None => self.primary.url(),
        };
        format!("{url}&application_name={}", self.application)
    }

    /// Terminates the sessions of the clients of [`FaultyPostgres::url`].
    pub fn cut_connections(&self) {
        let name = &self.application;
        self.primary.sql(&format!(
            "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = '{name}'"
        ));
    }

    /// Kills the primary, promotes the standby, and starts a new standby on the free port. On Citus a worker
    /// follows. Returns `false` and does nothing on an external database.
    pub fn fail_over(&mut self) -> bool {
        let Some(standby) = &mut self.standby else { return false };
        self.primary.kill();
        standby.promote();
        let next = standby.synchronous_standby_at(self.primary.port());
        self.primary = std::mem::replace(standby, next);
        self.primary.fail_over_worker();
        true
    }
}
