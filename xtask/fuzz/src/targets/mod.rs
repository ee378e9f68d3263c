//! One module for each kind of input.

pub mod archive;
pub mod bolt_engine;
pub mod bolt_reader;
pub mod config_file;
pub mod flags;
pub mod gateway;
pub mod go_text;
pub mod grpc;
pub mod http2;
pub mod import;
pub mod index_cache;
pub mod jwt;
pub mod kube;
pub mod peer;
pub mod pem;
pub mod snap;
pub mod v2;
pub mod wal;
