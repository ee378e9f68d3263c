//! Inspects a schema, and creates the tables in an empty one.

use crate::{
    connection::Connection,
    error::{Error, Result},
    schema::{FORMAT, Schema, WRITE_SETTINGS},
};
use std::time::Duration;
use tokio_postgres::{error::SqlState, types::Type};

const TABLES: [&str; 7] = ["cluster", "head", "log", "progress", "readers", "records", "state"];
/// The time limit for creating the tables. It is long, because Citus creates the shards one by one.
const CREATE_TIMEOUT: Duration = Duration::from_secs(120);

/// Creates the schema. `IF NOT EXISTS` would not help: it needs the `CREATE` privilege even if the schema
/// exists.
const CREATE_SCHEMA: &str = "CREATE SCHEMA {s};";

/// Lists each table's name, whether it is logged, whether the role may use it, and whether it marks the
/// schema as ours.
const LIST_TABLES: &str = "\
    SELECT relname::text, relpersistence = 'p', \
        has_table_privilege(c.oid, 'SELECT') AND has_table_privilege(c.oid, 'INSERT') \
            AND has_table_privilege(c.oid, 'UPDATE') AND has_table_privilege(c.oid, 'DELETE'), \
        relname = 'cluster' AND EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attname = 'oxetcd_format') \
    FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace \
    WHERE nspname = $1 AND (relkind IN ('r', 'p', 'f') OR relname = ANY($2)) ORDER BY 1";

/// The schema's privileges are null if it does not exist.
const PRIVILEGES: &str = "\
    SELECT has_schema_privilege(n.oid, 'USAGE'), has_schema_privilege(n.oid, 'CREATE'), \
        has_database_privilege(current_database(), 'CREATE'), \
        EXISTS (SELECT FROM pg_extension WHERE extname = 'citus') \
    FROM (SELECT) one LEFT JOIN pg_namespace n ON nspname = $1";

const MISSING_BYTES: &str = "\
    WITH stored AS MATERIALIZED (SELECT coalesce(sum(octet_length(data)), 0)::bigint AS bytes FROM {s}.records) \
    SELECT greatest(record_bytes - bytes, 0) FROM {s}.progress, stored WHERE one";
/// The pause between two measurements. A commit over several shards becomes visible shard by shard.
const SETTLE_TIME: Duration = Duration::from_secs(1);

const DURABILITY: &str = "\
    SELECT current_setting('fsync') = 'off', current_setting('autovacuum') = 'off', \
        current_setting('synchronous_standby_names') = '' AND EXISTS (SELECT FROM pg_stat_replication), \
        EXISTS (SELECT FROM pg_settings WHERE name = 'citus.recover_2pc_interval' AND setting::bigint NOT BETWEEN 1 AND 5000)";
const DURABILITY_WARNINGS: [&str; 4] = [
    "the database runs with fsync=off: a power loss can destroy acknowledged writes",
    "the database runs with autovacuum=off: its tables grow until they are vacuumed",
    "the database replicates only asynchronously: a failover loses acknowledged writes; set synchronous_standby_names",
    "Citus is slow to recover prepared transactions, which delays the startup of members after a failover; \
     set citus.recover_2pc_interval to 2s",
];

/// The size of a table tells whether it has ever had a row, and needs no privilege on it.
const KINE_KEYS: &str = "\
    SELECT FROM pg_class c JOIN pg_attribute ON attrelid = c.oid \
    WHERE relname = 'kine' AND attname = 'prev_revision' AND pg_relation_size(c.oid) > 0";

const UNCHECKED_WARNING: &str = "the database does not show its settings or pg_stat_replication: make sure that \
    fsync and autovacuum are on, and that replication is synchronous";

/// The contents found in a schema.
pub(crate) enum Found {
    /// No tables, and the role may create them.
    Nothing {
        schema_exists: bool,
        has_citus: bool,
    },
    Cluster {
        schema: Schema,
        is_restoring: bool,
    },
}

/// Checks the schema `name` without writing.
pub(crate) async fn inspect(connection: &mut Connection, name: &str) -> Result<Found> {
    let schema = Schema::named(name);
    let missing = |privilege: &str| Error::MissingPrivilege(format!("{privilege} schema {}", schema.quoted));
    let rows = connection.query(PRIVILEGES, &[(&name, Type::TEXT)]).await?;
    let privileges = schema.only(&rows)?;
    if schema.get::<Option<bool>>(privileges, 0)? == Some(false) {
        return Err(missing("USAGE on"));
    }
    let rows =
        connection.query(LIST_TABLES, &[(&name, Type::TEXT), (&&TABLES[..], Type::TEXT_ARRAY)]).await?;
    if rows.is_empty() {
        let may_create: Option<bool> = schema.get(privileges, 1)?;
        return match may_create {
            Some(false) => Err(missing("CREATE on")),
            None if !schema.get::<bool>(privileges, 2)? => {
                Err(missing("CREATE on the database, or to own the"))
            }
            _ => Ok(Found::Nothing {
                schema_exists: may_create.is_some(),
                has_citus: schema.get(privileges, 3)?,
            }),
        };
    }
    let table = |row| {
        let is_logged = schema.get(row, 1)?;
        let is_usable = schema.get(row, 2)?;
        let is_marker = schema.get(row, 3)?;
        Ok(Table { name: schema.get(row, 0)?, is_logged, is_usable, is_marker })
    };
    let tables = rows.iter().map(table).collect::<Result<Vec<_>>>()?;
    identify(connection, schema, &tables).await
}

struct Table {
    name: String,
    is_logged: bool,
    is_usable: bool,
    is_marker: bool,
}

async fn identify(connection: &mut Connection, mut schema: Schema, tables: &[Table]) -> Result<Found> {
    if !tables.iter().any(|table| table.is_marker) {
        let names: Vec<&str> = tables.iter().take(10).map(|table| table.name.as_str()).collect();
        return Err(Error::ForeignTables { schema: schema.quoted, tables: names.join(", ") });
    }
    if let Some(table) = tables.iter().find(|table| !table.is_usable && TABLES.contains(&table.name.as_str()))
    {
        let privileges = format!("SELECT, INSERT, UPDATE and DELETE on {}.{}", schema.quoted, table.name);
        return Err(Error::MissingPrivilege(privileges));
    }
    // Only this column is the same in every format.
    let rows = connection.query(&schema.sql("SELECT oxetcd_format FROM {s}.cluster"), &[]).await?;
    let found = schema.get(schema.only(&rows)?, 0)?;
    if found != FORMAT {
        return Err(Error::Format { schema: schema.quoted, found, supported: FORMAT });
    }
    for name in TABLES {
        match tables.iter().find(|table| table.name == name) {
            None => return Err(schema.damaged(format!("table {name} is missing"))),
            Some(table) if !table.is_logged => {
                return Err(schema.damaged(format!("table {name} is unlogged, so a crash would empty it")));
            }
            Some(_) => {}
        }
    }
    let sql = schema
        .sql("SELECT id, restore <> 0 FROM {s}.cluster, {s}.progress p, {s}.head h WHERE p.one AND h.one");
    let rows = connection.query(&sql, &[]).await?;
    let row = schema.only(&rows)?;
    schema.cluster_id = schema.unsigned(row, 0)?;
    Ok(Found::Cluster { is_restoring: schema.get(row, 1)?, schema })
}

/// Creates the tables in the schema `name`, unless another process does.
pub(crate) async fn create(connection: &mut Connection, name: &str) -> Result<()> {
    let lost_race = [
        SqlState::UNIQUE_VIOLATION,
        SqlState::DUPLICATE_SCHEMA,
        SqlState::DUPLICATE_TABLE,
        SqlState::DUPLICATE_OBJECT,
        SqlState::LOCK_NOT_AVAILABLE,
    ];
    let mut attempts = 0;
    loop {
        let (sql, made) = match inspect(connection, name).await? {
            Found::Cluster { .. } => return Ok(()),
            // In the schema's own transaction, Citus would need a superuser to copy the role to the workers.
            Found::Nothing { schema_exists: false, has_citus: true } => {
                (format!("SELECT {WRITE_SETTINGS}; {}", Schema::named(name).sql(CREATE_SCHEMA)), "schema")
            }
            Found::Nothing { schema_exists, has_citus } => {
                (creation(name, schema_exists, has_citus), "tables")
            }
        };
        attempts += 1;
        match connection.execute(&sql, CREATE_TIMEOUT).await {
            Ok(()) => tracing::info!(schema = name, "created the cluster's {made}"),
            Err(error)
                if attempts < 30
                    && (error.is_conflict() || lost_race.iter().any(|state| error.is(state))) => {}
            Err(error) => return Err(error),
        }
    }
}

/// Builds the SQL that creates the tables. It is sent as one message and so forms one transaction, which a
/// paused client cannot hold open.
fn creation(name: &str, schema_exists: bool, has_citus: bool) -> String {
    let schema = Schema::named(name);
    let mut sql = format!("SELECT {WRITE_SETTINGS};");
    if !schema_exists {
        sql += &schema.sql(CREATE_SCHEMA);
    }
    sql += &schema.sql(include_str!("tables.sql"));
    let id = rand::random_range(1..=u64::MAX).cast_signed();
    sql += &format!("INSERT INTO {}.cluster VALUES ({FORMAT}, {id});", schema.quoted);
    if has_citus {
        let table = schema.sql("{s}.records").replace('\\', "\\\\").replace('\'', "''");
        sql += &format!("SELECT create_distributed_table(E'{table}', 'revision', colocate_with => 'none');");
    }
    sql
}

/// Returns the total length of the records that `progress` counts but the database lacks. Returns 0 unless
/// two reads agree, which on Citus they do not while members write. A timeout also gives 0; a starting member
/// repeats the check.
pub(crate) async fn missing_bytes(connection: &mut Connection, schema: &Schema) -> Result<u64> {
    let sql = schema.sql(MISSING_BYTES);
    let mut seen = None;
    loop {
        let rows = match connection.query(&sql, &[]).await {
            Err(error) if error.is_time_limit() || matches!(error, Error::Timeout(_)) => return Ok(0),
            rows => rows?,
        };
        let found = schema.unsigned(schema.only(&rows)?, 0)?;
        match seen.replace(found) {
            None if found > 0 => tokio::time::sleep(SETTLE_TIME).await,
            first => return Ok(if first == Some(found) { found } else { 0 }),
        }
    }
}

/// Whether any schema has a table of kine with keys.
pub(crate) async fn has_kine_keys(connection: &mut Connection) -> Result<bool> {
    Ok(!connection.query(KINE_KEYS, &[]).await?.is_empty())
}

/// Settings of the server that endanger the data or its availability.
pub(crate) async fn warnings(connection: &mut Connection) -> Result<Vec<&'static str>> {
    let rows = match connection.query(DURABILITY, &[]).await {
        // A hosted database may withhold a view or a setting, none of which a member needs.
        Err(error) if !error.suggests_failover() => return Ok(vec![UNCHECKED_WARNING]),
        rows => rows?,
    };
    let applies = |at: &usize| rows.first().is_some_and(|row| row.try_get(*at).unwrap_or(false));
    Ok((0..DURABILITY_WARNINGS.len()).filter(applies).map(|at| DURABILITY_WARNINGS[at]).collect())
}
