#![doc = include_str!("../README.md")]

mod audit;
mod call;
mod dispatch;
mod service;
mod status;

pub use audit::{Audit, AuditError, HttpCall};
pub use call::ProxyMeter;
pub use dispatch::Dispatch;
