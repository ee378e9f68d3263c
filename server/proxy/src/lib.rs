//! The proxies between clients and a cluster: `etcd gateway` and `etcd grpc-proxy` as a library.
//!
//! The `gateway` forwards TCP connections unchanged, so that clients need only one address. The `grpc` proxy
//! serves the API itself: it caches reads, coalesces watches of the same keys, and can confine clients to a
//! key prefix.
//!
//! ```no_run
//! use oxetcd_proxy::gateway::{Gateway, Options};
//!
//! #[tokio::main]
//! async fn main() {
//!     let options = Options {
//!         listen: "127.0.0.1:23790".into(),
//!         endpoints: vec!["127.0.0.1:2379".into()],
//!         srv: Default::default(),
//!         trusted_ca_file: None,
//!         insecure_discovery: false,
//!         retry_delay: std::time::Duration::from_secs(60),
//!     };
//!     Gateway::listen(options).await.unwrap().run().await;
//! }
//! ```

mod error;
pub mod gateway;
pub mod grpc;
mod limits;
mod srv;

pub use error::StartError;
pub use limits::Limits;
pub use srv::Srv;
