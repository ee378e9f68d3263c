//! The size of a terminal.

use std::os::fd::AsFd;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Window {
    pub(crate) columns: usize,
    pub(crate) rows: usize,
}

impl Window {
    /// `None` for files and pipes, and for terminals without a size, which programs open to read the output.
    pub(crate) fn of(stream: impl AsFd) -> Option<Window> {
        let size = rustix::termios::tcgetwinsize(stream).ok().filter(|size| size.ws_col > 0)?;
        Some(Window { columns: size.ws_col.into(), rows: size.ws_row.into() })
    }
}
