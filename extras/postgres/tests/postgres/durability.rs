//! The setting under which each write commits, and the failures after which it is repeated.

use crate::{FIRST_TERM, batch, lead, open, position, record};
use oxetcd_datastore::{Batch, Evidence};
use oxetcd_storage_cached::{Flush, Reader};
use oxetcd_testkit::Postgres;

/// Functions that note `synchronous_commit` in the table `seen`. One runs whenever the role `etcd` creates
/// something.
const OBSERVERS: &str = "\
    CREATE TABLE public.seen (target text, setting text); \
    CREATE FUNCTION public.on_write() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS $$ BEGIN \
        INSERT INTO public.seen VALUES (TG_TABLE_NAME, current_setting('synchronous_commit')); RETURN NULL; END $$; \
    CREATE FUNCTION public.on_create() RETURNS event_trigger LANGUAGE plpgsql SECURITY DEFINER AS $$ BEGIN \
        INSERT INTO public.seen SELECT 'schema', current_setting('synchronous_commit') WHERE session_user = 'etcd'; END $$; \
    CREATE EVENT TRIGGER observer ON ddl_command_end EXECUTE FUNCTION public.on_create()";

#[tokio::test]
#[ignore = "full tier"]
async fn every_write_waits_for_the_standbys_disk_whatever_the_roles_default() {
    let Some(postgres) = Postgres::start() else { return };
    postgres.sql(OBSERVERS);
    for (default, expected) in
        [("off", "on"), ("local", "on"), ("remote_write", "on"), ("remote_apply", "remote_apply")]
    {
        postgres.sql(&format!("DELETE FROM public.seen; ALTER ROLE etcd SET synchronous_commit = {default}"));
        let url = postgres.url();
        let database = open(&url).await;
        let triggers = ["head", "log", "progress", "readers", "records"].map(|table| {
            let table = format!("{}.{table}", Postgres::schema_of(&url));
            format!("CREATE TRIGGER observer AFTER INSERT OR UPDATE OR DELETE ON {table} EXECUTE FUNCTION public.on_write();")
        });
        postgres.sql(&triggers.concat());

        let log = database.log();
        lead(&*log).await;
        log.append(batch(1, 1)).await.unwrap().expect("appended");
        log.append(Batch { previous: position(1), ..batch(1, 0) }).await.unwrap().expect("a heartbeat");
        log.halt_if_behind(Evidence::default(), "behind".into()).await.unwrap();
        log.set_halted(None).await.unwrap();
        log.resign(1).await.unwrap();
        let records = database.records();
        assert!(records.insert(FIRST_TERM, &[record(1, 1)]).unwrap());
        assert!(records.flush(FIRST_TERM, &Flush { index: 1, revision: 1, changes: Vec::new() }).unwrap());
        assert!(records.delete_log(FIRST_TERM, 1).unwrap());
        records.heartbeat(Reader::default()).unwrap();

        let seen = "SELECT setting || ': ' || string_agg(DISTINCT target, ' ' ORDER BY target) FROM public.seen GROUP BY setting";
        assert_eq!(
            postgres.sql(seen),
            format!("{expected}: head log progress readers records schema"),
            "{default}"
        );
    }
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_write_to_the_log_is_repeated_only_after_a_conflict() {
    let Some(postgres) = Postgres::start() else { return };
    let url = postgres.url();
    let log = open(&url).await.log();
    for (condition, is_repeated) in [
        ("serialization_failure", true),
        ("deadlock_detected", true),
        ("statement_completion_unknown", false),
        ("transaction_resolution_unknown", false),
        ("query_canceled", false),
    ] {
        // A sequence outlasts the rollback, so only the first attempt fails.
        postgres.sql(&format!(
            "CREATE SEQUENCE public.{condition}; \
             CREATE FUNCTION public.{condition}() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS $$ BEGIN \
                 IF nextval('public.{condition}') = 1 THEN RAISE {condition}; END IF; RETURN NULL; END $$; \
             CREATE TRIGGER {condition} AFTER UPDATE ON {}.head EXECUTE FUNCTION public.{condition}()",
            Postgres::schema_of(&url)
        ));
        assert_eq!(log.set_halted(None).await.is_ok(), is_repeated, "{condition}");
    }
}
