#![doc = include_str!("../README.md")]

mod audit;
mod call;
#[allow(deprecated)]
mod deprecated;
mod dispatch;
mod service;
mod status;

pub use audit::{Audit, AuditError, HttpCall};
pub use call::ProxyMeter;
#[allow(deprecated)]
pub use deprecated::inflated;
pub use dispatch::Dispatch;
