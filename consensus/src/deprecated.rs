//! The API of earlier releases, implemented on the current API. Nothing in this workspace uses it.

#[deprecated(note = "use `Outcome`")]
#[doc(hidden)]
pub type Turn = crate::driver::Outcome;
