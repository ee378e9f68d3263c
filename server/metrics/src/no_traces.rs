//! A stub for tracing in builds without the `otlp` feature.

use http::HeaderMap;
use oxetcd_config::TracingConfig;
use tonic::Code;

/// No traces.
#[derive(Debug, Default)]
pub struct Traces;

/// No span.
pub enum Span {}

impl Traces {
    /// # Errors
    /// Always: who asks for traces is to know that there are none.
    pub fn start(&self, _: &TracingConfig) -> Result<(), String> {
        Err("--enable-distributed-tracing: this program was built without traces (feature otlp)".to_owned())
    }

    /// No call is traced.
    pub fn begin(&self, _: &str, _: &HeaderMap) -> Option<Span> {
        None
    }

    /// Does nothing.
    pub fn stop(&self) {}
}

impl Span {
    /// Cannot be called.
    pub fn end(self, _: Code) {
        match self {}
    }
}
