//! Certificates for the members and clients that the tasks start.

use anyhow::{Context, Result};
use oxetcd_tls::{Authority, Subject};
use std::{fs, path::Path};

/// Writes `ca.crt` into `dir`, and two certificates that it has signed, each with its `.key`.
///
/// `server.crt` is valid for the loopback addresses. `nameless.crt` is for a client, and names no user.
pub(crate) fn write(dir: &Path) -> Result<()> {
    fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))?;
    let authority = Authority::new("etcd test CA")?;
    fs::write(dir.join("ca.crt"), authority.cert())?;
    let hosts = ["localhost", "127.0.0.1", "::1"].map(str::to_owned).into();
    let server = Subject { common_name: "server".to_owned(), hosts, expired: false, serial: 1 };
    let nameless = Subject { common_name: String::new(), hosts: Vec::new(), expired: false, serial: 2 };
    for (name, subject) in [("server", server), ("nameless", nameless)] {
        let issued = authority.issue(&subject)?;
        fs::write(dir.join(format!("{name}.crt")), issued.cert)?;
        fs::write(dir.join(format!("{name}.key")), issued.key)?;
    }
    Ok(())
}

/// The flags with which a server uses the certificate in `dir` towards its clients.
pub(crate) fn server_flags(dir: &Path) -> [String; 2] {
    [
        format!("--cert-file={}", dir.join("server.crt").display()),
        format!("--key-file={}", dir.join("server.key").display()),
    ]
}
