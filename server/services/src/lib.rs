//! etcd's gRPC services over a member. This is a part of `oxetcd-server`, which is the crate to embed.
//!
//! [`Dispatch`] routes a call to its service, and meters and audits it on the way. The services only translate: they call
//! a handle of [`oxetcd_node::Node`], and turn its errors into statuses.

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
