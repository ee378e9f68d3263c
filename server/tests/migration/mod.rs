//! Clusters that have official members too, and downgrades.

mod downgrade;
pub(crate) mod mixed;
mod mixed_auth;
mod mixed_bootstrap;
mod mixed_newer;
mod mixed_past;
