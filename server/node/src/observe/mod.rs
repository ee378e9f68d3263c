//! Descriptions of requests for logs and traces.

pub(crate) mod describe;
pub(crate) mod names;
pub(crate) mod spans;
pub(crate) mod transport;
