//! Descriptions of requests for logs and traces.

pub(crate) mod describe;
pub(crate) mod spans;
pub(crate) mod transport;

use parking_lot::Mutex;
use std::sync::Arc;

/// The names in a plain HTTP request, for the audit log. The API that parses the request leaves fields and
/// their values in this request extension.
#[derive(Clone, Debug, Default)]
pub struct RequestNames(pub Arc<Mutex<Vec<(&'static str, String)>>>);
