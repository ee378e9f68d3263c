//! A released function with a `String` error, as a wrapper of its typed successor.

use crate::Traces;
use oxetcd_config::TracingConfig;

impl Traces {
    #[deprecated(note = "use `Traces::enable`")]
    #[doc(hidden)]
    pub fn start(&self, config: &TracingConfig) -> Result<(), String> {
        self.enable(config).map_err(|error| error.to_string())
    }
}

#[cfg(test)]
#[allow(deprecated)]
mod tests {
    use crate::{Metrics, MetricsLevel};
    use oxetcd_config::TracingConfig;

    #[test]
    fn the_released_function_keeps_its_message() {
        let address = "not an address".to_owned();
        let service = String::new();
        let instance = String::new();
        let config = TracingConfig { address, service, instance, samples_per_million: 0 };
        let error = Metrics::new(MetricsLevel::Basic).traces.start(&config).expect_err("an invalid address");
        let expected = if cfg!(feature = "otlp") { "cannot send traces to not an address: " } else { "otlp" };
        assert!(error.contains(expected), "{error}");
    }
}
