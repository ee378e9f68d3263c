//! This crate has no code. Its manifest lets `cargo run` and `cargo test --workspace` share one build.
