//! etcd's gRPC services over a member.
//!
//! `Dispatch` routes a call to its service, and records it in the metrics and the audit log. The services
//! only translate: they call a handle of `oxetcd_node::Node`, and turn its errors into statuses.

mod audit;
mod call;
mod dispatch;
mod service;
mod status;

pub use audit::{Audit, AuditError, HttpCall};
pub use call::ProxyMeter;
pub use dispatch::Dispatch;
