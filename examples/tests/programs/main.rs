//! Small programs, each over the public interface of a crate or two.

mod client;
mod embedded;
mod locks;
mod mvcc;
mod raft;
mod test_member;

type Outcome<T = ()> = Result<T, Box<dyn std::error::Error>>;
