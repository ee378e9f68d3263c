//! The [`TlsConnector`]s of rustls, with certificates from files or from memory.

use crate::{Connecting, Stream, TlsConnector, transport::Endpoint};
use oxetcd_tls::{ClientTls, Protocol};
pub use oxetcd_tls::{TlsError, TlsOptions, TlsPem};
use std::{
    io,
    sync::{Arc, OnceLock},
};

/// TLS with certificates from files, which are read again when they change.
#[derive(Debug)]
pub struct FileTls(ClientTls);

impl FileTls {
    /// Reads the files that `options` names.
    ///
    /// # Errors
    /// When one of them cannot be used.
    pub fn new(options: TlsOptions) -> Result<FileTls, TlsError> {
        ClientTls::new(options, Protocol::Grpc).map(FileTls)
    }

    /// The value of [`Config::tls`](crate::Config::tls) for a program's flags: a connector if `is_required`,
    /// if any option is set, or if the first endpoint's scheme requires TLS: as in etcd, endpoints without a
    /// scheme follow the first. All our programs decide here.
    ///
    /// # Errors
    /// As [`FileTls::new`].
    #[doc(hidden)]
    pub fn if_needed(
        options: TlsOptions,
        is_required: bool,
        endpoints: &[String],
    ) -> Result<Option<Arc<dyn TlsConnector>>, TlsError> {
        let is_needed = is_required
            || options != TlsOptions::default()
            || endpoints.first().is_some_and(|endpoint| Endpoint::parse(endpoint).needs_tls());
        Ok(if is_needed { Some(Arc::new(FileTls::new(options)?)) } else { None })
    }

    /// The shared connector that trusts the system's authorities.
    pub(super) fn of_system() -> Result<&'static FileTls, TlsError> {
        static SYSTEM: OnceLock<FileTls> = OnceLock::new();
        if let Some(tls) = SYSTEM.get() {
            return Ok(tls);
        }
        let tls = FileTls::new(TlsOptions::default())?;
        Ok(SYSTEM.get_or_init(|| tls))
    }
}

/// TLS with certificates from memory. To change them, make a new client.
#[derive(Debug)]
pub struct MemoryTls(FileTls);

impl MemoryTls {
    /// Parses `pem`. `options` has the other settings, and may name files for the parts that `pem` lacks.
    ///
    /// # Errors
    /// When a certificate or the key cannot be used, or only one of `cert` and `key` is given.
    pub fn new(pem: TlsPem, options: TlsOptions) -> Result<MemoryTls, TlsError> {
        Ok(MemoryTls(FileTls(ClientTls::with_pem(pem, options, Protocol::Grpc)?)))
    }
}

impl TlsConnector for MemoryTls {
    fn connect<'a>(&'a self, stream: Box<dyn Stream>, server_name: &'a str) -> Connecting<'a> {
        self.0.connect(stream, server_name)
    }
}

#[derive(Debug, thiserror::Error)]
#[error("transport: authentication handshake failed: {0}")]
struct HandshakeFailed(#[source] io::Error);

impl TlsConnector for FileTls {
    fn connect<'a>(&'a self, stream: Box<dyn Stream>, server_name: &'a str) -> Connecting<'a> {
        Box::pin(async move {
            let failed = |error: io::Error| io::Error::new(error.kind(), HandshakeFailed(error));
            let stream = self.0.connect(stream, server_name).await.map_err(failed)?;
            Ok(Box::new(stream) as Box<dyn Stream>)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flag_an_option_or_a_scheme_enables_tls() {
        let is_on = |options, is_required, endpoint: &str| {
            FileTls::if_needed(options, is_required, &[endpoint.to_owned()]).unwrap().is_some()
        };
        let none = TlsOptions::default;
        assert!(!is_on(none(), false, "a:1") && !is_on(none(), false, "http://a:1"));
        assert!(is_on(none(), false, "https://a:1") && is_on(none(), false, "unixs:a"));
        assert!(is_on(none(), true, "a:1"));
        assert!(is_on(TlsOptions { insecure_skip_verify: true, ..none() }, false, "a:1"));
    }

    #[test]
    fn endpoints_without_a_scheme_follow_the_first() {
        for (endpoints, has_tls) in [(["a:1", "https://b:1"], false), (["https://b:1", "a:1"], true)] {
            let tls = FileTls::if_needed(TlsOptions::default(), false, &endpoints.map(String::from));
            assert_eq!(tls.unwrap().is_some(), has_tls, "{endpoints:?}");
        }
    }
}
