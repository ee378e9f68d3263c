//! The crate through its public interface.

mod common;
mod cost;
mod create;
mod issues;
mod lagging;
mod liveness;
mod model;
mod parts;
mod resumption;
mod semantics;
mod threads;
