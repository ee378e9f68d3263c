//! Creating a schema, and refusing one that is not usable.

use crate::{FIRST_TERM, assert_fails, batch, lead, open, record, settings};
use oxetcd_datastore::Severity::{self, Fatal, Refused, Transient};
use oxetcd_postgres::Database;
use oxetcd_testkit::{Postgres, free_port};

async fn assert_refused(url: &str, severity: Severity, cause: &str) {
    assert_fails(Database::check(&settings(url)).await, severity, cause);
    assert_fails(Database::open(&settings(url)).await, severity, cause);
}

#[tokio::test]
#[ignore = "full tier"]
async fn members_that_start_at_once_create_one_cluster() {
    let Some(postgres) = Postgres::any() else { return };
    let url = postgres.url();
    let other = postgres.url();
    Database::check(&settings(&url)).await.unwrap();
    let exists = format!("SELECT to_regnamespace('{}') IS NOT NULL", Postgres::schema_of(&url));
    assert_eq!(postgres.sql(&exists), "f", "a check writes nothing");
    postgres.sql(&format!("CREATE SCHEMA {}", Postgres::schema_of(&other)));
    postgres.sql(&format!("GRANT ALL ON SCHEMA {} TO public", Postgres::schema_of(&other)));
    let mut ids = Vec::new();
    for url in [&url, &other] {
        let (a, b, c, d) = tokio::join!(open(url), open(url), open(url), open(url));
        assert_eq!([&b, &c, &d].map(Database::cluster_id), [a.cluster_id(); 3]);
        ids.push(a.cluster_id());
    }
    assert_ne!(ids[0], ids[1]);
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_hosted_primary_may_withhold_its_timeline_and_its_standbys() {
    let Some(postgres) = Postgres::start() else { return };
    let replace = |name: &str, returns: &str, body: &str| {
        postgres.sql(&format!(
            "ALTER FUNCTION pg_catalog.{name}() RENAME TO replaced_{name}; \
             CREATE FUNCTION pg_catalog.{name}() RETURNS {returns} LANGUAGE plpgsql AS 'BEGIN {body}; END'"
        ))
    };
    replace("pg_current_wal_lsn", "pg_lsn", "RAISE object_not_in_prerequisite_state");
    postgres.sql("REVOKE SELECT ON pg_stat_replication FROM public");
    let url = postgres.url();
    open(&url).await;
    let warnings = Database::check(&settings(&url)).await.unwrap();
    assert!(format!("{warnings:?}").contains("does not show its settings"), "{warnings:?}");
    // As a standby behind a pooler answers.
    replace("pg_is_in_recovery", "boolean", "RETURN true");
    assert_refused(&url, Refused, "standby").await;
}

#[tokio::test]
#[ignore = "full tier"]
async fn open_errors_name_their_cause() {
    let Some(postgres) = Postgres::start() else { return };
    assert_refused(&Postgres::url_at(&[free_port()]), Transient, "Connection refused").await;
    assert_refused(
        &postgres.url().replace("/etcd?", "/other?"),
        Refused,
        "database \"other\" does not exist",
    )
    .await;
    for (sql, severity, cause) in [
        ("UPDATE {s}.cluster SET oxetcd_format = 2", Fatal, "has format version 2"),
        ("DROP TABLE {s}.log", Fatal, "table log is missing"),
        ("DELETE FROM {s}.head", Fatal, "must have one row"),
        ("ALTER TABLE {s}.records SET UNLOGGED", Fatal, "table records is unlogged"),
        ("UPDATE {s}.progress SET restore = 1", Refused, "unfinished restore"),
        ("REVOKE DELETE ON {s}.log FROM etcd", Refused, "DELETE on \"test_"),
        ("REVOKE USAGE ON SCHEMA {s} FROM etcd", Refused, "needs USAGE on schema"),
    ] {
        let url = postgres.url();
        open(&url).await;
        postgres.sql(&sql.replace("{s}", Postgres::schema_of(&url)));
        assert_refused(&url, severity, cause).await;
    }
    for (sql, severity, cause) in [
        (
            "CREATE SCHEMA {s} AUTHORIZATION etcd CREATE TABLE kine () CREATE TABLE cluster ()",
            Fatal,
            "(cluster, kine)",
        ),
        ("CREATE SCHEMA {s}; GRANT USAGE ON SCHEMA {s} TO etcd", Refused, "needs CREATE on schema"),
        ("REVOKE CREATE ON DATABASE etcd FROM etcd", Refused, "needs CREATE on the database"),
    ] {
        let url = postgres.url();
        postgres.sql(&sql.replace("{s}", Postgres::schema_of(&url)));
        assert_refused(&url, severity, cause).await;
    }

    // Owning a schema is enough, whatever its name.
    postgres.sql(r#"CREATE SCHEMA "A ""b"" 'c'; {s}" AUTHORIZATION etcd"#);
    let url = format!("{}&schema=A%20%22b%22%20'c';%20{{s}}", postgres.url());
    crate::log::contract(&open(&url).await).await;

    assert_eq!(Database::check(&settings(&url)).await.unwrap(), [""; 0]);
    postgres.sql("ALTER SYSTEM SET fsync = off");
    postgres.restart();
    assert!(Database::check(&settings(&url)).await.unwrap()[0].contains("fsync=off"));
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_schema_that_was_replaced_is_neither_read_nor_written() {
    let Some(postgres) = Postgres::any() else { return };
    let url = postgres.url();
    let old = open(&url).await;
    postgres.sql(&format!("DROP SCHEMA {} CASCADE", Postgres::schema_of(&url)));
    assert_fails(old.log().head().await, Fatal, "tables were dropped");
    assert_fails(old.records().load(), Fatal, "tables were dropped");

    let new = open(&url).await;
    lead(&*new.log()).await;
    let before = (new.log().head().await.unwrap(), new.records().load().unwrap());
    let cause = "now holds cluster";
    assert_fails(old.log().append(batch(1, 1)).await, Fatal, cause);
    assert_fails(old.log().resign(1).await, Fatal, cause);
    assert_fails(old.log().set_halted(Some(String::new())).await, Fatal, cause);
    assert_fails(old.log().read(0, 1).await, Fatal, cause);
    assert_fails(old.records().insert(FIRST_TERM, &[record(1, 1)]), Fatal, cause);
    assert_fails(old.records().fetch(&[record(1, 1).revision], 1), Fatal, cause);
    assert_eq!((new.log().head().await.unwrap(), new.records().load().unwrap()), before);
}
