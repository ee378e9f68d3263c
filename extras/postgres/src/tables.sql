-- Format version 1. `{s}` is the quoted schema. Unsigned 64-bit ids and hashes are stored as signed.

CREATE TABLE {s}.cluster (
    oxetcd_format integer NOT NULL,
    id bigint NOT NULL
);

-- The single rows and `readers` are updated constantly. No updated column is indexed, so all updates are HOT.
-- During a long transaction their tables grow, and vacuum cannot shrink them while the live row is on the last
-- page. So every statement names the key, `one`, which lets the planner use the index.
CREATE TABLE {s}.head (
    one boolean PRIMARY KEY DEFAULT true CHECK (one),
    term bigint NOT NULL DEFAULT 0,
    leader_id bigint NOT NULL DEFAULT 0,
    leader_urls text[] NOT NULL DEFAULT '{}',
    leader_timeout_ms bigint NOT NULL DEFAULT 0,
    beat bigint NOT NULL DEFAULT 0,
    last_index bigint NOT NULL DEFAULT 0,
    last_hash bigint NOT NULL DEFAULT 0,
    halted text
) WITH (fillfactor = 50, autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 50);

CREATE TABLE {s}.progress (
    one boolean PRIMARY KEY DEFAULT true CHECK (one),
    term bigint NOT NULL DEFAULT 0,
    restore bigint NOT NULL DEFAULT 0,
    flushed_index bigint NOT NULL DEFAULT 0,
    flushed_revision bigint NOT NULL DEFAULT 0,
    compacted bigint NOT NULL DEFAULT 0,
    record_bytes bigint NOT NULL DEFAULT 0,
    last_deleted bytea NOT NULL DEFAULT ''
) WITH (fillfactor = 50, autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 50);

CREATE TABLE {s}.readers (
    id bigint PRIMARY KEY,
    session bigint NOT NULL,
    beat bigint NOT NULL DEFAULT 0,
    applied bigint NOT NULL DEFAULT 0,
    compacted bigint NOT NULL DEFAULT 0
) WITH (fillfactor = 50, autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 50);

-- A queue: vacuum must keep up whatever its size, and must not lock out appends in order to truncate it.
CREATE TABLE {s}.log (
    last_index bigint PRIMARY KEY,
    last_hash bigint NOT NULL,
    previous_index bigint NOT NULL,
    previous_hash bigint NOT NULL,
    term bigint NOT NULL,
    data bytea NOT NULL
) WITH (
    toast_tuple_target = 8160, vacuum_truncate = false,
    autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 500, autovacuum_vacuum_cost_delay = 0
);

-- `revision` is the main and the sub revision, both big-endian. Rows of up to half a page stay inline.
CREATE TABLE {s}.records (
    revision bytea PRIMARY KEY,
    tombstone boolean NOT NULL,
    meta bytea NOT NULL,
    data bytea NOT NULL
) WITH (
    toast_tuple_target = 4080,
    autovacuum_vacuum_scale_factor = 0.02, autovacuum_vacuum_threshold = 1000, autovacuum_vacuum_cost_limit = 2000
);

-- Keys can be too long for an index.
CREATE TABLE {s}.state (
    bucket text COLLATE "C",
    key_sha256 bytea,
    key bytea NOT NULL,
    value bytea NOT NULL,
    PRIMARY KEY (bucket, key_sha256)
) WITH (fillfactor = 80, autovacuum_vacuum_scale_factor = 0.02);

-- Compression would cost more CPU time than all the rest of a write.
ALTER TABLE {s}.log ALTER data SET STORAGE EXTERNAL;
ALTER TABLE {s}.records ALTER meta SET STORAGE EXTERNAL, ALTER data SET STORAGE EXTERNAL;
ALTER TABLE {s}.progress ALTER last_deleted SET STORAGE EXTERNAL;

INSERT INTO {s}.head DEFAULT VALUES;
INSERT INTO {s}.progress DEFAULT VALUES;
