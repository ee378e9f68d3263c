//! Identifies the caller of a request and checks its role.
//!
//! With auth disabled this costs one atomic load. Key permissions are checked where keys are read, and for
//! writes where they are applied ([`oxetcd_machine::Permissions`]).

mod context;
mod credentials;
mod identify;
mod login;

pub use context::Context;
pub use credentials::Credentials;
pub use credentials::UserSlot;
pub(crate) use identify::{AsUser, permissions};
pub(crate) use identify::{Authorizer, check_unchanged};
pub use login::Login;
