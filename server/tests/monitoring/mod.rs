//! Probes, metrics, logs and traces.

mod audit;
mod awaited_lines;
mod dashboards;
mod health;
mod log;
mod metrics;
mod probes;
mod slow;
mod traces;
