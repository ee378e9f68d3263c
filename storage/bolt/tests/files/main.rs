//! Tests of bbolt files: byte by byte, there and back, damaged, and exported in two passes.

mod common;
mod damage;
mod engine;
mod export;
mod golden;
mod power;
mod reads;
mod replacement;
mod round_trip;
mod sweeps;
