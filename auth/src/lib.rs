//! Users, roles, permissions and tokens.
//!
//! * [`AuthStore`] is replicated state: users and roles in etcd's tables and encodings, changed by log entries inside
//!   the step that applies them. It checks a [`Caller`]'s permissions. Every change raises the store's revision, and a
//!   request authenticated at an older one is rejected when it is applied, so that no request uses revoked permissions.
//! * [`Intervals`] is the union of the ranges of one user's permissions.
//! * [`SimpleTokens`] and [`Jwt`] issue and verify tokens. Time is an argument.
//! * [`password`] hashes and compares; it is slow on purpose and belongs on a thread of its own.

mod caller;
mod changes;
mod error;
mod intervals;
mod jwt;
pub mod password;
mod rights;
mod simple;
mod store;
mod stored;

pub use caller::Caller;
pub use error::AuthError;
pub use intervals::Intervals;
pub use jwt::{Jwt, JwtError, JwtMethod, JwtOptions};
pub use password::PasswordError;
pub use simple::SimpleTokens;
pub use store::AuthStore;
