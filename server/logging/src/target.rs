//! Where lines are written.

use std::io;

/// Takes whole lines. It may block: only its own thread waits for it.
pub(super) trait Target: Send {
    /// Writes some lines.
    fn write(&mut self, lines: &[u8]) -> io::Result<()>;
}
