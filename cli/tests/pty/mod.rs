//! etcdctl as people use it: on a terminal, against a server that is a process of its own.
//!
//! No test here sleeps. A client that waits for a lock is detected by its key in the store, and output is
//! detected on the screen of the pseudo-terminal.

mod backlogs;
mod browsing;
mod container;
mod contexts;
mod convert;
mod coordination;
#[cfg(feature = "postgres")]
mod datastore;
mod dead_members;
mod deadline;
mod deployments;
mod directories;
mod discovery;
mod elsewhere;
mod everyday;
mod export;
mod files;
mod hidden;
mod hints;
mod history;
mod import;
mod leaks;
mod member_names;
mod messages;
mod operations;
mod pipes;
mod prompts;
mod proxies;
mod recovery;
mod rollback;
mod screen;
mod scripts;
mod server;
mod shells;
mod signals;
mod store;
mod terminal;
mod termination;
mod typed;
mod unused_input;
mod v2_failover;
mod v2_watches;
mod waits;
mod words;
