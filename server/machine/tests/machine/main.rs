//! The crate through its public interface.

mod cut_off;
mod members;
mod replay;
mod rights;
