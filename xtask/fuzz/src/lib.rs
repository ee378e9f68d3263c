//! Fuzz targets for the parsers of external input.
//!
//! Each of the [`targets`] has a function `run`, which returns whether the parser accepted the input. It
//! panics if the parser panics, exceeds its [`MemoryBound`] or fails a round trip. No target uses the
//! network, or a file outside a temporary directory.
//!
//! `tests/corpus.rs` runs the targets on fixed mutations of `corpus/`; `fuzz_targets/` holds the entry points
//! for `cargo fuzz`.

mod body;
mod memory;
pub mod targets;

pub use memory::MemoryBound;
