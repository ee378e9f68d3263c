#![doc = include_str!("../README.md")]

mod error;
mod join;
mod registry;
mod service;

pub use error::DiscoveryError;
pub use join::join;
pub use service::{Security, Service};
