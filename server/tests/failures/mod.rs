//! Clusters whose members are killed, paused and cut off while clients read and write.

mod barriers;
mod both_logs;
mod cluster_failpoints;
mod code_paths;
mod failover;
mod failpoints;
mod panics;
mod partitions;
mod random_events;
mod restarts;
mod sabotage;
mod snapshots;
