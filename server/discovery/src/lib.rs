//! Lets the members of a new cluster find each other through another etcd cluster, the discovery service.
//!
//! The operator writes the cluster's size to `/_etcd/registry/TOKEN/_config/size` in the service, with an
//! unused token. Each member then writes its name and peer URLs to `/_etcd/registry/TOKEN/members/ID` and
//! waits until that many have registered. The first ones by create revision form the cluster; later ones get
//! `DiscoveryError::Full`.
//!
//! ```no_run
//! use oxetcd_discovery::{Service, join};
//!
//! #[tokio::main]
//! async fn main() -> Result<(), oxetcd_discovery::DiscoveryError> {
//!     let service = Service::new(["10.0.0.1:2379"], "a-new-token");
//!     let members = join(&service, 0x8e9e05c52164694d, "infra1=http://10.0.1.1:2380").await?;
//!     println!("--initial-cluster={members}"); // infra1=http://10.0.1.1:2380,infra2=...
//!     Ok(())
//! }
//! ```

mod error;
mod join;
mod service;

pub use error::DiscoveryError;
pub use join::join;
pub use service::{Security, Service};
