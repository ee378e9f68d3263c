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
//!   an earlier release. A removed one exits as the server does, is switched off, runs on, or returns much later.
//!
//! Checked at every step: one leader a term, matching logs, equal states at equal indexes, no proposal applied twice, no
//! acknowledged one lost, and linearizable reads and writes. At the end the faults stop, and the cluster must recover.
//!
//! # Limits
//! The simulation is kinder than real hosts in these ways:
//!
//! * No disk is wiped, rolled back or damaged, and none fails while a log is created or opened.
//! * A host looks up the membership at its applied index in the checker's history. A real one must store it with its state.
//! * Every member knows every address, and takes every peer for connected. The sender of a snapshot always learns how it ended.
//! * Read ids never collide. A real host draws their base at random.
//! * etcd and earlier releases are this replica with their handling of proposals, and have none of their own faults.
//! * In the end all voters run. If the leader of two has removed itself, and the other never heard of the commit, the operator starts
//!   the removed one again.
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
