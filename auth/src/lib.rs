#![doc = include_str!("../README.md")]
#![warn(missing_debug_implementations)]

mod buffered;
mod changes;
mod error;
#[doc(hidden)]
pub mod internal;
mod intervals;
mod jwt;
mod name;
pub mod password;
mod rights;
mod simple;
mod storage;
mod store;

pub use changes::AuthEditor;
pub use error::AuthError;
pub use intervals::Intervals;
pub use jwt::{Jwt, JwtError, JwtMethod, JwtOptions};
pub use password::PasswordError;
pub use simple::SimpleTokens;
pub use storage::{AuthChange, AuthStorage, StoredAuth};
pub use store::{AuthStore, Caller};
