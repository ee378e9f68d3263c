//! Small programs, each over the public interface of a crate or two.

mod billing;
mod client;
mod db;
mod db_to_member;
mod documented_names;
mod embedded;
mod faults;
mod from_docs;
mod lease;
mod locks;
mod mvcc;
mod raft;
mod simulation;
mod test_member;
mod watch;

type Outcome<T = ()> = Result<T, Box<dyn std::error::Error>>;
