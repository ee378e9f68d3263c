//! Operating system errors as Go prints them, and passwords kept out of errors and process lists.

use std::{borrow::Cow, error::Error, io, iter, ops::Range, path::Path};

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

/// The path of a password file as a message may show it. A relative path that names no file is hidden, because
/// it may be the password itself.
pub fn shown_password_file(path: &Path) -> Cow<'_, str> {
    let is_path = path.has_root() || path.starts_with(".") || path.as_os_str().is_empty() || path.exists();
    if is_path { path.to_string_lossy() } else { "***".into() }
}

/// Overwrites parts of this process's arguments, so that `ps` no longer shows them. `ranges` selects those in
/// the list of NUL-terminated arguments. Call it once the arguments have been copied.
///
/// It writes through `/proc/self/mem`. Where that is forbidden, or on other systems, they stay visible.
pub fn overwrite_arguments(ranges: impl FnOnce(&[u8]) -> Vec<Range<usize>>) {
    let _ = try_overwrite_arguments(ranges);
}

fn try_overwrite_arguments(ranges: impl FnOnce(&[u8]) -> Vec<Range<usize>>) -> Option<()> {
    use io::{Seek, Write};
    /// The position of `arg_start` among the fields that follow the program's name: see proc_pid_stat(5).
    const ARG_START: usize = 45;
    let ranges =
        Some(ranges(&std::fs::read("/proc/self/cmdline").ok()?)).filter(|ranges| !ranges.is_empty())?;
    let stat = std::fs::read("/proc/self/stat").ok()?;
    let fields = str::from_utf8(stat.rsplit(|byte| *byte == b')').next()?).ok()?;
    let address: u64 = fields.split_whitespace().nth(ARG_START)?.parse().ok()?;
    let mut memory = std::fs::OpenOptions::new().write(true).open("/proc/self/mem").ok()?;
    for range in ranges {
        memory.seek(io::SeekFrom::Start(address + range.start as u64)).ok()?;
        memory.write_all(&vec![b'x'; range.len()]).ok()?;
    }
    Some(())
}
