//! The gate's rules one by one, and all of them on real replicas.

mod admission;
mod boot;
mod held;
mod restore;
mod scripted;
mod simulation;
mod start;
