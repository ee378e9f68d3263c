#![doc = include_str!("../README.md")]

// First, so that all other modules have its macros.
#[macro_use]
mod stdio;

pub mod args;
mod build_info;
mod completion;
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
pub mod log;
mod offline;
pub mod print;
pub mod progress;
mod remedy;
mod transfer;
pub mod utl;
pub mod v2ctl;
mod waiting;

#[doc(hidden)]
pub use interrupt::exit_on_signals_as_init;
#[doc(hidden)]
pub use transfer::is_importable;
