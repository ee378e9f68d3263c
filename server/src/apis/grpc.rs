//! The gRPC services.

pub(crate) use oxetcd_services::Dispatch as Services;
