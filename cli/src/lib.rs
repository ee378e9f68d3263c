//! `etcdctl` and `etcdutl`, as binaries and as a library.
//!
//! Each binary is a tree of `args::Command`s, each in its own file. `args::run` selects a command, parses its
//! flags and runs it. `print` prints responses in five formats, and `go` has the Go text formats that etcd's
//! tools use. `ctl` is etcdctl, `utl` is etcdutl, and `v2ctl` is etcdctl for the v2 API.
//!
//! ```
//! use oxetcd_cli::{args, ctl::ETCDCTL, print::Output};
//!
//! #[tokio::main]
//! async fn main() {
//!     assert_eq!(args::run(&ETCDCTL, vec!["version".into()], Output::stdout()).await, 0);
//! }
//! ```

// First, so that all other modules have its macros.
#[macro_use]
mod stdio;

pub mod args;
mod build_info;
mod completion;
mod compression;
mod connectivity;
pub mod ctl;
#[cfg(test)]
mod documented;
pub mod exit;
mod failure;
pub mod go;
mod health;
pub mod hide;
mod input;
mod interrupt;
mod lock_guard;
pub mod log;
mod member_lookup;
mod offline;
pub mod print;
pub mod progress;
mod remedy;
mod time;
mod transfer;
pub mod utl;
pub mod v2ctl;
mod waiting;
mod window;

pub use interrupt::exit_on_signals_as_init;
pub use lock_guard::run_if_lock_guard;
pub use transfer::is_importable;
