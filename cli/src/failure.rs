//! The error type of commands.

use crate::remedy;
use oxetcd_gotext::os::causes;
use std::error::Error;

/// Any error or message. A [`Failure`] derives its hint from the types in an error's chain of sources.
pub trait Cause: Into<Box<dyn Error>> {}

impl<T: Into<Box<dyn Error>>> Cause for T {}

/// A failed command's exit code and final message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Failure {
    /// Exit code.
    pub code: u8,
    /// Printed on stderr after `Error: `; `None` if the error has already been printed.
    pub message: Option<String>,
    /// Whether the message ends with a call's timeout. The members that cannot be reached are then added to it.
    pub is_timeout: bool,
    /// A line that follows the message.
    pub outcome: Option<String>,
    /// What a person at a terminal should do.
    pub hint: Option<&'static str>,
}

impl Failure {
    /// A failure with the message of `cause`.
    pub fn new(code: u8, cause: impl Cause) -> Self {
        let cause: Box<dyn Error> = cause.into();
        let chain = || causes(&*cause);
        Failure {
            code,
            message: Some(cause.to_string()),
            is_timeout: chain().any(remedy::is_timeout),
            outcome: None,
            hint: chain().find_map(remedy::of),
        }
    }

    /// A failure that has been reported already.
    pub fn silent(code: u8) -> Self {
        Failure { code, ..Failure::default() }
    }

    /// Replaces the message by `reword` of it, and keeps the hint.
    #[must_use]
    pub fn reworded(self, reword: impl FnOnce(String) -> String) -> Self {
        Failure { message: self.message.map(reword), is_timeout: false, ..self }
    }

    /// Replaces the hint.
    #[must_use]
    pub fn with_hint(self, hint: &'static str) -> Self {
        Failure { hint: Some(hint), ..self }
    }
}
