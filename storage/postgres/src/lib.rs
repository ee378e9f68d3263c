#![doc = include_str!("../README.md")]

mod cancel;
mod connection;
mod database;
mod error;
mod hosts;
mod log;
mod pool;
mod portion;
mod prepared;
mod records;
mod schema;
mod settings;
mod setup;
mod stock;
mod tls;
mod uplink;

pub use database::{Database, Inspection};
pub use settings::{Settings, SettingsError};
