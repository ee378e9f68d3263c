//! Failpoints: named locations at which a test can crash or delay a member, controlled as etcd's are
//! (`GOFAIL_FAILPOINTS`, `GOFAIL_HTTP`).
//!
//! ```
//! oxetcd_hooks::failpoints::set("beforeCommit", "sleep(1)").unwrap();
//! oxetcd_hooks::failpoints::hit("beforeCommit");
//! ```

mod http;
mod registry;

pub use registry::{NAMES, hit, is_set, returned, set};

use std::{env, io, net::TcpListener, thread};

/// Sets the points of `GOFAIL_FAILPOINTS` (`name=term;name=term`), and serves the address in `GOFAIL_HTTP`.
///
/// # Errors
/// For an unknown name or term, or an address that cannot be used.
pub fn start_from_environment() -> io::Result<()> {
    registry::set_all(&env::var("GOFAIL_FAILPOINTS").unwrap_or_default())?;
    if let Some(address) = env::var("GOFAIL_HTTP").ok().filter(|address| !address.is_empty()) {
        let listener = TcpListener::bind(address)?;
        thread::Builder::new().name("failpoints".into()).spawn(move || http::serve(&listener))?;
    }
    Ok(())
}

/// Prints a line with one write. `eprintln!` writes in pieces, and the member's log would get between them.
fn report(line: std::fmt::Arguments) {
    let _ = io::Write::write_all(&mut io::stderr(), format!("{line}\n").as_bytes());
}
