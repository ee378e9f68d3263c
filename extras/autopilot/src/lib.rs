//! The decisions of `etcd --autopilot`, without I/O or a clock: when a member bootstraps a cluster, joins one
//! or replaces itself, and which membership change or leadership transfer the leader makes next.
//!
//! Every process answers at its peer URLs with a `Report`. The server around this crate, its *host*, works in
//! rounds: it fetches the reports of the other processes, passes them in, and carries out the one step that
//! it gets back.
//!
//! * A process without usable data is a `Joiner`. It draws a random member id, and starts only when a
//!   member list holds that id. A member that has lost its log therefore never votes under its old id. A
//!   `PeerFinder` first filters out the answers of other clusters, and a `Record` carries the joiner's progress
//!   across restarts.
//! * Only the leader's `Reconciler` changes the membership. A joiner's call merely makes the leader fetch
//!   the joiner's current report, so a delayed call does no harm.
//!
//! Reports and records write an absent id as 0. The decisions read such fields through methods that return an
//! `Option` or name the case.
//!
//! In the repository, `docs/design/autopilot.md` has the terms, a worked example and the safety argument.
//! `extras/autopilot/tests/traces` has an annotated trace of a bootstrap and a replacement, and
//! `extras/autopilot/tests/simulation` is a complete host, on real raft replicas.

mod handover;
mod identity;
mod joiner;
mod peer_finder;
mod reason;
mod reconciler;
mod record;
mod report;

pub use identity::{DEFAULT_TOKEN, Identity};
pub use joiner::{Files, Joiner, Step, WAL_BYTES};
pub use peer_finder::{Contacts, Findings, PeerFinder};
pub use reason::{Hold, NoPlace, Refusal, Stranger, Wait};
pub use reconciler::{Action, Limits, Progress, Reconciler, Round};
pub use record::{Record, Seat};
pub use report::{Answer, Listed, Report, Running, Waiting};
