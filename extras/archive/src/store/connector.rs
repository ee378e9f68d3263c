//! The HTTP clients of object stores.
//!
//! `object_store`'s own would refuse a self-signed certificate even from the trusted file, give up a slow DNS
//! look-up, and end every request after 30 s.

use super::{dialer::Dialer, requests::Requests};
use hyper_util::client::proxy::matcher::Matcher;
use jiff::{Span, civil::Date};
use object_store::{
    ClientConfigKey, ClientOptions,
    client::{HttpClient, HttpConnector},
};
use oxetcd_tls::{ClientTls, Protocol, TlsOptions};
use std::{error::Error, path::PathBuf, sync::Arc, time::Duration};

/// Builds HTTP clients that verify certificates as members do.
#[derive(Clone, Debug)]
pub(super) struct Connector {
    pub(super) read_timeout: Option<Duration>,
    /// Replaces the system's CAs.
    pub(super) ca_file: Option<PathBuf>,
}

impl Connector {
    fn client(&self, options: &ClientOptions) -> Result<Requests, Box<dyn Error + Send + Sync>> {
        let option = |key| options.get_config_value(&key);
        let is_on = |key| {
            option(key).is_some_and(|value| ["1", "true", "on", "yes", "y"].contains(&&*value.to_lowercase()))
        };
        let time = |key| {
            let parse = |text: String| {
                parse_duration(&text)
                    .ok_or_else(|| format!("the timeout {text:?} is not a duration such as 30s"))
            };
            option(key).map(parse).transpose()
        };
        let tls = TlsOptions {
            trusted_ca_file: self.ca_file.clone(),
            insecure_skip_verify: is_on(ClientConfigKey::AllowInvalidCertificates),
            ..TlsOptions::default()
        };
        if option(ClientConfigKey::ProxyCaCertificate).is_some() {
            return Err(
                "a variable for the proxy's CA certificate is not supported; use SSL_CERT_FILE".into()
            );
        }
        let tls = ClientTls::new(tls, Protocol::Http1).map_err(|error| format!("AWS_CA_BUNDLE: {error}"))?;
        let proxies = match option(ClientConfigKey::ProxyUrl) {
            Some(url) => {
                let excluded = option(ClientConfigKey::ProxyExcludes).unwrap_or_default();
                // The URL may hold a password, so the error does not repeat it.
                let proxies = Matcher::builder().all(url).no(excluded).build_strict();
                proxies.map_err(|_| "the proxy's URL is invalid; expected http://HOST:PORT")?
            }
            None => Matcher::from_env(),
        };
        let timeout = time(ClientConfigKey::ConnectTimeout)?;
        let dialer = Dialer { tls: Arc::new(tls), proxies: Arc::new(proxies), timeout };
        let read_timeout = time(ClientConfigKey::ReadTimeout)?.or(self.read_timeout);
        Ok(Requests::new(dialer, is_on(ClientConfigKey::AllowHttp), read_timeout))
    }
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let failed = |source| object_store::Error::Generic { store: "HTTP client", source };
        self.client(options).map(HttpClient::new).map_err(failed)
    }
}

/// Parses a duration as `object_store` does: `0`, or a sum of terms such as `1m 30s` or `1.5 hours`. jiff alone
/// would demand descending units, and allow a fraction only in the last term.
fn parse_duration(text: &str) -> Option<Duration> {
    if text == "0" {
        return Some(Duration::ZERO);
    }
    let mut sum = Duration::ZERO;
    let mut rest = text.trim();
    loop {
        let (number, tail) = rest.split_at(rest.find(char::is_alphabetic)?);
        let (unit, tail) = tail.split_at(tail.find(|next: char| !next.is_alphabetic()).unwrap_or(tail.len()));
        let unit: Span = format!("1 {}", if unit == "M" { "month" } else { unit }).parse().ok()?;
        // Months and years have a length only from some date.
        let unit_s = unit.to_duration(Date::ZERO).ok()?.as_secs_f64();
        sum =
            sum.checked_add(Duration::try_from_secs_f64(number.trim().parse::<f64>().ok()? * unit_s).ok()?)?;
        rest = tail.trim_start();
        if rest.is_empty() {
            return Some(sum);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_are_read_as_object_store_reads_them() {
        for (text, millis) in [
            ("0", 0),
            ("5s", 5_000),
            ("500msec", 500),
            ("30 seconds 1m", 90_000),
            ("1.5m1s", 91_000),
            ("1d", 86_400_000),
        ] {
            assert_eq!(parse_duration(text), Some(Duration::from_millis(millis)), "{text}");
        }
        assert!(parse_duration("1M") > parse_duration("4weeks"));
        for text in ["", "5", "s", "-5s", "5s 3", "5 parsecs"] {
            assert_eq!(parse_duration(text), None, "{text}");
        }
    }
}
