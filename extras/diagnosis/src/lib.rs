//! Diagnosis: what `etcdctl doctor`, `etcd check-move` and `etcd check-config` share.
//!
//! All three report [`Findings`]. A [`Doctor`] examines a whole
//! cluster, using only what etcd has served since 3.5. Its modules `gather`, `views`, `hashes` and `survey` do
//! all I/O, and yield `evidence`; `checks` turns that into a [`Report`] without any.

mod checks;
mod evidence;
mod gather;
mod hashes;
mod metrics;
mod release;
mod report;
mod survey;
mod views;

pub use checks::Limits;
pub use gather::Doctor;
pub use hashes::Scans;
pub use report::{Finding, Findings, Report, Severity};
