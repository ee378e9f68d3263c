#![doc = include_str!("../README.md")]

mod cancel;
mod connection;
mod connection_set;
mod database;
mod error;
mod hosts;
mod log;
mod pool;
mod prepared;
mod records;
mod row_limit;
mod schema;
mod settings;
mod setup;
mod tls;
mod uplink;

pub use database::{Database, Inspection};
pub use settings::{Settings, SettingsError};
