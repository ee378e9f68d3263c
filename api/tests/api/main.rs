//! The crate through its public interface.

mod documented;
mod nesting;
mod runner;
