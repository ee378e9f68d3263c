//! Clusters of real processes on loopback: members are killed, paused, cut off, added and removed while
//! clients read and write. At the end nothing that was acknowledged may be missing, what clients were told
//! must be linearizable, and all members must hold the same.
//!
//! `OXETCD_SERVER_PROGRAM=/path/to/etcd` runs all of it with another server, which is how the tests
//! themselves are tested.

mod archive;
mod autopilot;
mod awaited_lines;
mod barriers;
mod both_logs;
mod bumped;
mod chaos;
mod checksum;
mod code_paths;
#[cfg(target_os = "linux")]
mod container;
mod corruption;
mod damage;
mod doctor;
mod failover;
mod failpoints;
mod farewell;
mod forgotten;
mod gateway;
mod growth;
mod harness;
mod history;
mod index_cache;
mod interrupted_changes;
mod leadership;
mod leases;
mod life;
mod limits;
mod mixed;
mod mixed_auth;
mod mixed_bootstrap;
mod mixed_newer;
mod mixed_past;
mod partitions;
#[cfg(feature = "postgres")]
mod postgres;
#[cfg(feature = "postgres")]
mod postgres_cache;
#[cfg(feature = "postgres")]
mod postgres_chaos;
#[cfg(feature = "postgres")]
mod postgres_failover;
#[cfg(feature = "postgres")]
mod postgres_lost_rows;
#[cfg(feature = "postgres")]
mod postgres_partial;
mod replaced_dir;
mod restarts;
mod revisions;
mod rollback;
mod root_password;
mod sabotage;
mod snapshot_watchers;
mod snapshots;
mod supervised;
mod v2;
