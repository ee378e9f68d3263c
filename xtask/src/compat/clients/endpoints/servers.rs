//! A member that listens on every kind of address, and a gRPC proxy in front of it.

use crate::certs;
use anyhow::{Context, Result};
use oxetcd_testkit::{Member, Process};
use std::{
    net::{Ipv6Addr, TcpListener, TcpStream},
    path::{Path, PathBuf},
    process::Command,
};
use tempfile::TempDir;

/// The file name of the member's socket. Go's client checks the certificate against it.
pub(super) const SOCKET: &str = "localhost";

/// Where clients connect.
pub(super) struct Listener {
    kind: &'static str,
    pub(super) port: u16,
    pub(super) has_ipv6: bool,
    pub(super) socket: Option<PathBuf>,
    /// The CA certificate, if it speaks TLS.
    pub(super) ca: Option<PathBuf>,
}

impl Listener {
    pub(super) fn name(&self) -> String {
        format!("{} {} TLS", self.kind, if self.ca.is_some() { "with" } else { "without" })
    }
}

pub(super) struct Servers {
    proxy: Process,
    member: Member,
    /// The member's and the proxy's.
    ports: [u16; 2],
    has_ipv6: bool,
    with_tls: bool,
    // Declared last, so that the servers stop before their files are removed.
    dir: TempDir,
}

impl Servers {
    pub(super) fn start(program: &Path, with_tls: bool) -> Result<Servers> {
        let dir = TempDir::with_prefix("endpoints-")?;
        certs::write(dir.path())?;
        let file = |name: &str| dir.path().join(name).display().to_string();
        let tls = certs::server_flags(dir.path());
        let (tls, s) = if with_tls { (&tls[..], "s") } else { (&[][..], "") };
        let has_ipv6 = TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).is_ok();
        if !has_ipv6 {
            oxetcd_testkit::skip("IPv6 endpoints: this machine has no ::1");
        }

        // Health checks and the proxy use a plain address beside those under test.
        let mut member = Member::new(program, "member", dir.path()).quiet().with_flags(tls);
        let ports = [(); 2].map(|()| oxetcd_testkit::free_port());
        let mut urls = vec![
            format!("http://{}", member.client),
            format!("http{s}://127.0.0.1:{}", ports[0]),
            format!("unix{s}://{}", file(SOCKET)),
        ];
        urls.extend(has_ipv6.then(|| format!("http{s}://[::1]:{}", ports[0])));
        member.flags.push(format!("--listen-client-urls={}", urls.join(",")));
        let member = member.start_alone().context("the member")?;

        let mut proxy = Command::new(program);
        proxy.args(["grpc-proxy", "start", "--data-dir", &file("proxy")]).args(tls);
        proxy
            .arg(format!("--endpoints={}", member.client))
            .arg(format!("--listen-addr=127.0.0.1:{}", ports[1]));
        let proxy = Process::spawn_with_log(proxy, &dir.path().join("proxy.log"))?;
        proxy.wait_until(|| TcpStream::connect(("127.0.0.1", ports[1])).ok()).context("the proxy")?;
        Ok(Servers { proxy, member, ports, has_ipv6, with_tls, dir })
    }

    /// The directory of the socket.
    pub(super) fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// The member's and the proxy's, which takes one TCP address only.
    pub(super) fn listeners(&self) -> [Listener; 2] {
        let ca = self.with_tls.then(|| self.dir().join("ca.crt"));
        let socket = Some(self.dir().join(SOCKET));
        [
            Listener { kind: "member", port: self.ports[0], has_ipv6: self.has_ipv6, socket, ca: ca.clone() },
            Listener { kind: "proxy", port: self.ports[1], has_ipv6: false, socket: None, ca },
        ]
    }

    pub(super) fn log_tails(&self) -> String {
        format!("{}\n{}", self.member.process().log_tail(), self.proxy.log_tail())
    }
}
