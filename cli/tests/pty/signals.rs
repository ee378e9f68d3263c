//! Lets children be interrupted even if the tests run as a script's background job, which ignores SIGINT.

use std::{fs, sync::Once};
use tokio::signal::unix::{SignalKind, signal};

/// Gives SIGINT its default action in all later children.
///
/// `exec` keeps an ignored signal ignored, but resets a handled one. So a handler without effect is installed
/// here.
pub(crate) fn restore_interrupt() {
    static RESTORED: Once = Once::new();
    RESTORED.call_once(|| {
        // Otherwise Ctrl-C must still end the tests.
        if is_ignored(SignalKind::interrupt()) {
            let runtime =
                tokio::runtime::Builder::new_current_thread().enable_io().build().expect("a runtime");
            let _context = runtime.enter();
            // tokio never removes a handler.
            drop(signal(SignalKind::interrupt()).expect("SIGINT can be handled"));
        }
    });
}

fn is_ignored(kind: SignalKind) -> bool {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask =
        status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("SigIgn:")?.trim(), 16).ok());
    mask.is_some_and(|mask| mask & (1 << (kind.as_raw_value() - 1)) != 0)
}
