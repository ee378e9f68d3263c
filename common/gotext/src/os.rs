//! Operating system errors as Go prints them.

use std::{error::Error, io, iter};

/// `error` and all its causes, as Go's `errors.As` visits them. Unlike [`Error::source`], it includes the error
/// that an [`io::Error`] wraps.
pub fn causes<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    iter::successors(Some(error), |&error| match error.downcast_ref::<io::Error>() {
        Some(error) => error.get_ref().map(|inner| inner as &dyn Error),
        None => error.source(),
    })
}

/// An I/O error's message as Go prints it: starting in lower case, and without the error number.
pub fn error_text(error: &io::Error) -> String {
    let text = error.to_string();
    let mut letters = text.split(" (os error ").next().unwrap_or(&text).chars();
    letters.next().map_or_else(String::new, |first| first.to_lowercase().chain(letters).collect())
}
