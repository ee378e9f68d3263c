//! Identifies the caller of a request and checks its role.
//!
//! With auth disabled this costs one atomic load. Key permissions are checked where keys are read, and for
//! writes [before they are proposed](precheck) and again where they are applied.

mod context;
mod credentials;
mod identify;
mod login;
mod precheck;
mod setup_script;

pub use context::Context;
pub use credentials::Credentials;
pub use credentials::{UserSlot, Written};
pub(crate) use identify::{AsUser, permissions};
pub(crate) use identify::{Authorizer, check_unchanged};
pub use login::Login;
