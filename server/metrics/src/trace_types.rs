//! The types of distributed tracing that exist with and without the feature `otlp`.

/// Why distributed tracing cannot be enabled.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TracesError {
    /// The crate was built without the feature `otlp`.
    #[error("--enable-distributed-tracing: this binary was built without traces (feature otlp)")]
    NotBuilt,
    /// The OTLP exporter cannot be created, usually because the address is invalid.
    #[error("cannot send traces to {address}: {source}")]
    Exporter {
        /// The collector's address.
        address: String,
        /// Wraps the exporter's error, whose type exists only with the feature `otlp`.
        source: std::io::Error,
    },
}

/// The value of a span's attribute.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum SpanValue<'a> {
    /// Text, or a key; invalid UTF-8 is replaced.
    Text(&'a [u8]),
    /// A number.
    Int(i64),
    /// A flag.
    Bool(bool),
}
