//! Tests of whole data directories.

mod index_cache;
mod restore;
