//! Whole clusters of [`Replica`](oxetcd_consensus::Replica)s in one thread, driven by one seed.
//!
//! Pass your [`Replicated`] state to [`Simulation::replicated_with_outputs`], or implement [`Machine`] for one with storage,
//! timers or clients of its own, and [run](Simulation::run) it. The seed decides everything, so a failed run
//! repeats step for step:
//!
//! * **Network:** messages are lost, duplicated, delayed and reordered; links are cut one way or both, or break after delivery.
//!   Killed processes refuse connections, and so do firewalls in front of live ones.
//! * **Disks**, under the real log and snapshot files: slow, hanging, failing, and torn by power cuts.
//! * **Members** crash, pause, hand leadership over, join and leave. Their clocks drift. Some behave like etcd or like
//!   an earlier release.
//!
//! Checked at every step: one leader a term, matching logs, equal states at equal indexes, no proposal applied twice, no
//! acknowledged one lost, and linearizable reads and writes. At the end the faults stop, and the cluster must recover.
//!
//! ```
#![doc = include_str!("../examples/bank.rs")]
//! ```

mod counts;
mod machine;
mod member;
mod oracle;
mod plan;
mod random;
mod release;
mod replicated;
mod simulation;
mod twins;
mod world;

pub use counts::{Counts, Seen};
pub use machine::{Check, Command, Context, Machine};
pub use oxetcd_consensus::Replicated;
pub use random::{Random, mix, mix_bytes};
pub use simulation::{Outcome, Simulation, Violation};
