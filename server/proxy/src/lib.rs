#![doc = include_str!("../README.md")]

mod error;
pub mod gateway;
pub mod grpc;
mod limits;
mod srv;

pub use error::StartError;
pub use limits::Limits;
pub use srv::Srv;
