//! The database for tasks with `--postgres`.

use anyhow::{Context, Result, ensure};
use oxetcd_testkit::Postgres;

/// The database of `OXETCD_TEST_POSTGRES_URL`, or else a new server. Its data are removed on drop.
pub(crate) fn start() -> Result<Postgres> {
    const MISSING: &str = "PostgreSQL is not installed: apt-get install postgresql";
    ensure!(Postgres::is_installed(), MISSING);
    Postgres::any().context(MISSING)
}
