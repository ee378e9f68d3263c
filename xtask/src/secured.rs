//! A server with client TLS and its own certificates, for the soak and the tests of other languages'
//! clients.

use crate::certs;
use anyhow::{Context, Result};
use oxetcd_testkit::{Member, free_address};
use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
};
use tempfile::TempDir;

/// A member with TLS.
pub(crate) struct Secured {
    /// Its health is checked without TLS, at the metrics address.
    server: Member,
    // Declared after the server, so that it stops before its files are removed.
    dir: TempDir,
}

impl Secured {
    /// Starts `program` with `extra` flags, and waits until it is healthy.
    pub(crate) fn start(program: &Path, extra: &[&str]) -> Result<Secured> {
        let dir = TempDir::with_prefix("secured-")?;
        certs::run(&certs::Options::usual(dir.path()))?;
        let file = |name: &str| dir.path().join(name).display().to_string();
        let flags = [
            format!("--cert-file={}", file("server.crt")),
            format!("--key-file={}", file("server.key")),
            // Only tests log in so often that it matters.
            "--bcrypt-cost=4".to_owned(),
        ];
        let mut server =
            Member::new(program, "secured", dir.path()).quiet().with_flags(flags).with_flags(extra);
        server.metrics = Some(free_address());
        Ok(Secured { server: server.start_alone().context("a server with TLS")?, dir })
    }

    /// Where clients connect.
    pub(crate) fn address(&self) -> SocketAddr {
        self.server.client
    }

    /// Where `/metrics` is served without TLS.
    pub(crate) fn metrics(&self) -> SocketAddr {
        self.server.probed()
    }

    /// The CA certificate.
    pub(crate) fn ca(&self) -> PathBuf {
        self.dir.path().join("ca.crt")
    }

    /// Its process id.
    pub(crate) fn pid(&self) -> u32 {
        self.server.process().pid()
    }

    /// The last lines that it logged.
    pub(crate) fn log_tail(&self) -> String {
        self.server.process().log_tail()
    }
}
