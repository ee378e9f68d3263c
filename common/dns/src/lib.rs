//! Finds the members of an etcd cluster by DNS SRV records, and connects to them, through a forward proxy if
//! the environment names one.
//!
//! ```no_run
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let resolver = oxetcd_dns::Resolver::of_system()?;
//!     let endpoints = oxetcd_dns::clients(&resolver, "example.org", "").await?;
//!     println!("{endpoints:?}"); // https://a.example.org.:2379 ...
//!     Ok(())
//! }
//! ```
//!
//! Four TCP services are queried: `etcd-client-ssl` and `etcd-client` for client URLs, `etcd-server-ssl` and
//! `etcd-server` for peer URLs. Each may have the suffix `-NAME`, for several clusters in one domain.
//! `Resolver` sends the queries; `clients` and `members` interpret the records as etcd does.
//!
//! `connect` connects to a host name, some of whose addresses may be unreachable. `Proxies` does so through
//! the proxy that the environment names. Both use a name's last good addresses while the resolver is slow or
//! silent.
//!
//! Host names keep DNS's trailing dot, as in etcd.

mod cache;
#[cfg(feature = "resolver")]
mod clients;
mod connect;
mod hosts;
#[cfg(feature = "resolver")]
mod members;
mod proxy;
#[cfg(feature = "resolver")]
mod resolver;
#[cfg(feature = "resolver")]
mod service;
#[cfg(feature = "testing")]
pub mod testing;

#[cfg(feature = "resolver")]
pub use clients::{ClientsError, clients};
pub use connect::{connect, connect_from};
pub use hosts::resolve;
#[cfg(feature = "resolver")]
pub use members::{MembersError, members};
pub use proxy::{Proxies, Traffic, is_proxy_error};
#[cfg(all(feature = "resolver", unix))]
pub use resolver::system::{NAME_SERVER_VARIABLE, names_of};
#[cfg(feature = "resolver")]
pub use resolver::{LookupError, Resolver};
#[cfg(feature = "resolver")]
pub use service::{Place, service};

use std::{future::Future, io};

/// Blocks on `work` using a separate thread and runtime, for callers that cannot await.
///
/// # Errors
/// When the thread or the runtime cannot be created, or `work` panics.
pub fn wait<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> io::Result<T> {
    let in_thread = move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        Ok(runtime.block_on(work))
    };
    let thread = std::thread::Builder::new().name("dns".to_owned()).spawn(in_thread)?;
    thread.join().unwrap_or_else(|_| Err(io::Error::other("the DNS lookup panicked")))
}
