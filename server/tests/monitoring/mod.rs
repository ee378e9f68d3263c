//! Probes, metrics, logs, traces and doctor.

mod audit;
mod awaited_lines;
mod dashboards;
pub(crate) mod doctor;
mod health;
mod log;
mod metrics;
mod probes;
mod slow;
mod traces;
