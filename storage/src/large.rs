//! What an engine may offer so that a large store is not read more often than necessary. Only bolt does.

use crate::{Result, Visit};
use std::io::{self, Write};

/// A checkpoint as a bbolt file, made by copying pages.
pub trait FileCopy {
    /// Exact length of the file.
    fn bytes(&self) -> u64;

    /// Writes the file.
    ///
    /// # Errors
    /// The outer error is the engine's, and the inner one that of `out`.
    fn write(&self, out: &mut dyn Write) -> Result<io::Result<()>>;
}

/// An engine that can vouch for a cache of the key index, and open without reading its records.
///
/// It stores a token with its commits, which any other writer of its files erases.
pub trait Resumable {
    /// The token of the newest commit.
    fn token(&self) -> Option<u128>;

    /// Makes all commits durable, and then the token.
    ///
    /// # Errors
    /// As [`Engine::commit`](crate::Engine::commit).
    fn set_token(&self, token: Option<u128>) -> Result<()>;

    /// Does what opening has left out: checks all pages, and finds the free ones. `visit` gets the records that the key table had
    /// at opening, in any order. Returns whether it has seen them all; after a break, the next call begins anew.
    ///
    /// # Errors
    /// As [`Engine::get`](crate::Engine::get).
    fn finish_open(&self, visit: &mut Visit<'_>) -> Result<bool>;
}
