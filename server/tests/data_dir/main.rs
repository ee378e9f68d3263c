//! Starts on data directories with databases in etcd's format, received from or left by the official server.
//!
//! A program of its own, because these tests lock files, and the child processes of others would briefly
//! inherit the locks.

#[path = "../support/mod.rs"]
mod support;

#[cfg(feature = "diagnosis")]
#[path = "../../../extras/diagnosis/preflight/tests/server/mod.rs"]
mod dry_run;
mod engine_damage;
mod engines;
mod file_faults;
mod go_dir;
mod index_cache;
mod locks;
mod log_end;
mod mixed;
mod mixed_kills;
mod old_export;
mod older;
mod past;
mod received;
mod small_disk;
mod state;
