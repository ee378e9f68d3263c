//! Turns the panics of code under test into failure reports.

use std::{
    cell::Cell,
    panic::{self, AssertUnwindSafe},
    sync::Once,
};

thread_local! {
    /// Whether this thread is inside [`catch_silently`].
    static IS_SILENT: Cell<bool> = const { Cell::new(false) };
}

/// A caught panic.
pub(super) struct Panic {
    pub(super) message: String,
}

/// Runs `work`, and returns its panic as an error. The panic is printed as usual.
pub(super) fn catch<T>(work: impl FnOnce() -> T) -> Result<T, Panic> {
    panic::catch_unwind(AssertUnwindSafe(work)).map_err(|payload| {
        let text = payload.downcast_ref::<String>().map(String::as_str);
        let message = text.or(payload.downcast_ref::<&str>().copied()).unwrap_or("no message");
        Panic { message: message.to_owned() }
    })
}

/// As [`catch`], but does not print the panic. Shrinking would otherwise bury its report under thousands of
/// them.
///
/// The first call wraps the process's panic hook. Panics of other threads still reach the previous hook.
pub(super) fn catch_silently<T>(work: impl FnOnce() -> T) -> Result<T, Panic> {
    static WRAP_HOOK: Once = Once::new();
    WRAP_HOOK.call_once(|| {
        let previous_hook = panic::take_hook();
        panic::set_hook(Box::new(move |panic| {
            if !IS_SILENT.get() {
                previous_hook(panic);
            }
        }));
    });
    let was_silent = IS_SILENT.replace(true);
    let outcome = catch(work);
    IS_SILENT.set(was_silent);
    outcome
}

/// Runs a `check` that fails by panicking. If it does, prints the `rule` that it checks, and `advice` on what
/// to do next, below the panic's own message.
///
/// # Panics
/// If `check` does. The payload is a `String` with the whole report.
pub fn check_rule(rule: &str, advice: &str, check: impl FnOnce()) {
    if let Err(Panic { message: cause }) = catch(check) {
        let report = format!("violated: {rule}\n{advice}");
        eprintln!("{report}");
        // Unlike `panic!`, this does not print the cause a second time.
        panic::resume_unwind(Box::new(format!("{cause}\n{report}")));
    }
}
