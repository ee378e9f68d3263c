//! Starting and stopping a member, in phases between which the caller manages its listeners.
//!
//! 1. [`PreparedNode::new`] finds the cluster. Peers must not reach this member yet, or initial members wait
//!    for each other. If an extra manages the membership, it finds the cluster after this step.
//! 2. The caller binds its sockets, so that an address in use is reported before any data is written.
//! 3. [`PreparedNode::open`] opens the data directory. After a restore of several members, the caller serves
//!    [`OpenedNode::restore_agreement`] during [`OpenedNode::agree_on_revision`]. [`OpenedNode::run`] starts the threads.
//! 4. The caller serves peers and metrics. [`RunningNode::join_cluster`] needs the peers to elect a leader.
//! 5. The caller serves clients.
//!
//! To stop: [`RunningNode::transfer_leadership`], drain the clients, [`RunningNode::stop`], close the peer
//! listeners, [`RunningNode::finish`], and last [`Closer::close`].
//!
//! The threads stop in the order in which entries flow, so that each finishes the work of the one before it.
//! The log's thread closes its sink, which ends the apply loop. That ends the commit loop, after a last
//! commit, and the compaction loop. Only then are the tasks cancelled and the transport stopped, because the
//! last proposals need both.

mod checks;
mod closer;
mod open_copy;
mod running;
mod starting;

pub use checks::{DataCheck, check_auth_tokens, check_data, check_initial_cluster, check_tls};
pub use closer::Closer;
pub use open_copy::open_copy;
pub use running::RunningNode;
pub use starting::{OpenedNode, PreparedNode};
