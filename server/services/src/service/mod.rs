//! The gRPC services: the table of unary methods, and one module for each stream.

mod cluster;
pub(crate) mod election;
mod health;
pub(crate) mod lease;
mod local;
pub(crate) mod methods;
pub(crate) mod preconditions;
pub(crate) mod range_stream;
mod reflection;
mod renewals;
pub(crate) mod snapshot;
mod stream;
mod watch;

pub(crate) use health::HealthService;
use local::LocalKv;
pub(crate) use reflection::Reflection;
use stream::{Whole, only_request};
pub(crate) use watch::WatchService;
