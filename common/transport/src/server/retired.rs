//! Deprecated types; their methods are in `deprecated.rs`. They are not hidden, because cargo-semver-checks
//! cannot see that a hidden type is `Send` and `Sync`.

use oxetcd_admission::Memory;
use std::sync::Arc;

/// The effect of an exhausted budget on a client.
#[deprecated(note = "use `oxetcd_admission::Shortage`")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Shortage {
    /// A call waits for memory.
    Delayed,
    /// A call failed, because too many wait.
    Refused,
    /// The connection was closed.
    Disconnected,
}

/// The memory that the connections of some listeners may hold together.
#[deprecated(note = "use `oxetcd_admission::Memory`")]
pub struct Budget(pub(crate) Arc<Memory>);

/// Has no effect; kept for compatibility.
#[deprecated(note = "tokio schedules the tasks of connections")]
pub struct Scheduler(pub(crate) ());
