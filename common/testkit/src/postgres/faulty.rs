//! A database that fails on request, for long runs of random faults.

use super::{Pooler, Postgres};
use crate::free_port;

const WITH_POOLER: &str = "OXETCD_TEST_POOLER";

/// A primary with a synchronous standby, or the database of `OXETCD_TEST_POSTGRES_URL`. With
/// `OXETCD_TEST_POOLER=1`, clients reach the primary through a PgBouncer, which is repointed at each
/// failover.
pub struct FaultyPostgres {
    primary: Postgres,
    standby: Option<Postgres>,
    /// The last primary, if it still runs, and its port.
    former: (Option<Postgres>, u16),
    pooler: Option<Pooler>,
    /// The `application_name` of its clients.
    application: String,
}

impl FaultyPostgres {
    /// Starts a standby of `primary`, unless that is external.
    pub fn new(primary: Postgres) -> FaultyPostgres {
        let standby = primary.is_temporary().then(|| primary.synchronous_standby());
        let is_pooled =
            standby.is_some() && std::env::var_os(WITH_POOLER).is_some_and(|value| !value.is_empty());
        let pooler = is_pooled.then(|| Pooler::start(&primary)).flatten();
        FaultyPostgres {
            primary,
            standby,
            former: (None, free_port()),
            pooler,
            application: super::fresh_schema(),
        }
    }

    /// A URL with all servers, and a schema that does not exist yet.
    pub fn url(&self) -> String {
        let url = match (&self.pooler, &self.standby) {
            (Some(pooler), _) => Postgres::url_at(&[pooler.port()]),
            (None, Some(standby)) => Postgres::url_at(&[self.primary.port(), standby.port(), self.former.1]),
            (None, None) => self.primary.url(),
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

    /// Kills the primary and starts it again. Does nothing on an external database.
    pub fn crash(&self) {
        if self.standby.is_some() {
            self.primary.restart();
        }
    }

    /// Kills the primary, promotes the standby, and starts a new standby on a free port of the URL. On Citus
    /// a worker follows. Returns `false` and does nothing on an external database.
    pub fn fail_over(&mut self) -> bool {
        self.promote(true)
    }

    /// Like [`FaultyPostgres::fail_over`], but the old primary runs on until the next failover. It cannot
    /// commit.
    pub fn supersede(&mut self) -> bool {
        // Two coordinators would resolve each other's prepared transactions, so Citus needs the old one
        // stopped.
        self.promote(self.standby.is_some() && self.primary.has_workers())
    }

    fn promote(&mut self, is_fenced: bool) -> bool {
        let Some(standby) = &mut self.standby else { return false };
        self.former.0 = None;
        if is_fenced {
            self.primary.kill();
        }
        standby.promote();
        if let Some(pooler) = &self.pooler {
            pooler.repoint(standby);
        }
        let next = standby.synchronous_standby_at(self.former.1);
        let old = std::mem::replace(&mut self.primary, std::mem::replace(standby, next));
        let port = old.port();
        self.former = (Some(old), port);
        self.primary.fail_over_worker();
        true
    }
}
