//! Probes, metrics, logs, traces and doctor.

mod audit;
mod awaited_lines;
mod dashboards;
#[cfg(feature = "diagnosis")]
#[path = "../../../extras/diagnosis/tests/server/mod.rs"]
pub(crate) mod doctor;
mod health;
mod log;
mod metrics;
mod probes;
mod slow;
mod traces;
