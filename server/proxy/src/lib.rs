#![doc = include_str!("../README.md")]

mod deprecated;
mod error;
pub mod gateway;
pub mod grpc;
mod limits;
mod srv;

#[allow(deprecated)]
pub use deprecated::tcp;
pub use error::StartError;
pub use limits::Limits;
pub use srv::Srv;
