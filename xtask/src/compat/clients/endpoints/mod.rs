//! Old and new gRPC clients with every form of endpoint, with and without TLS, directly and through the gRPC
//! proxy.
//!
//! Clients derive HTTP/2's `:authority` from the endpoint, each release in its own way. The forms here all
//! work against the official etcd, as `--ours` with its directory shows.

mod libraries;
mod servers;

use anyhow::{Result, ensure};
pub(super) use libraries::LIBRARIES;
use servers::Servers;
use std::path::Path;

/// Tries all libraries, which have been fetched, against the server `program`.
pub(super) fn run(program: &Path) -> Result<()> {
    let mut failed = Vec::new();
    for with_tls in [false, true] {
        let servers = Servers::start(program, with_tls)?;
        for library in LIBRARIES {
            for listener in servers.listeners() {
                let endpoints = library.endpoints(&listener);
                let mut command = library.command();
                command.args(listener.ca.iter().flat_map(|ca| ["--ca".as_ref(), ca.as_os_str()]));
                let case = format!("{} to the {}", library.name(), listener.name());
                println!("{case}: {} endpoints", endpoints.len());
                if !command.args(endpoints).current_dir(servers.dir()).status()?.success() {
                    eprintln!("the servers' logs:\n{}", servers.log_tails());
                    failed.push(case);
                }
            }
        }
    }
    ensure!(failed.is_empty(), "calls failed: {}", failed.join("; "));
    Ok(())
}
