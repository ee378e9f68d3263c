//! The names in a plain HTTP request, for the audit log.

use parking_lot::Mutex;
use std::sync::Arc;

/// A request extension, in which the API that parses the request leaves fields and their values.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct RequestNames(pub Arc<Mutex<Vec<(&'static str, String)>>>);
