//! Progress bars for long operations.
//!
//! Bars go to stderr, so that stdout can be piped, and are drawn only on a terminal. indicatif omits colours if the
//! terminal lacks them or `NO_COLOR` is set.

use crate::print::Output;
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use std::time::Duration;

/// The redraw interval of a bar with a clock.
const REDRAW_EVERY: Duration = Duration::from_millis(200);

/// A bar over a known number of steps.
pub fn steps(total: u64) -> ProgressBar {
    styled(ProgressBar::new(total), "{pos}/{len} {wide_bar:.green} {percent}% {elapsed}")
}

/// A bar over the keys of one phase of a command. It is cleared when dropped.
pub(crate) fn phase(what: &'static str, total: u64) -> ProgressBar {
    let bar = styled(ProgressBar::new(total), "{msg} {pos}/{len} {wide_bar:.green} {percent}% {elapsed}");
    bar.with_message(what).with_finish(ProgressFinish::AndClear)
}

/// A counter that is first drawn when it moves, and cleared when dropped.
pub(crate) fn counter(what: &'static str) -> ProgressBar {
    let bar = styled(ProgressBar::no_length(), "{pos} {msg}, {elapsed}");
    bar.with_message(what).with_finish(ProgressFinish::AndClear)
}

/// A bar over a known number of bytes.
pub fn known_bytes(total: u64) -> ProgressBar {
    styled(ProgressBar::new(total), "{bytes}/{total_bytes} {wide_bar:.green} {percent}% {elapsed}")
}

/// A counter of bytes with an unknown total.
pub fn bytes() -> ProgressBar {
    let bar = styled(ProgressBar::no_length(), "{bytes} received, {bytes_per_sec}, {elapsed}");
    bar.enable_steady_tick(REDRAW_EVERY);
    bar
}

/// A counter of keys with an unknown total.
pub fn keys(what: &'static str) -> ProgressBar {
    let bar = styled(ProgressBar::no_length(), "{pos} {msg}, {per_sec}, {elapsed}");
    bar.set_message(what);
    bar.enable_steady_tick(REDRAW_EVERY);
    bar
}

/// The time spent on work whose progress is not known.
pub fn clock(what: &'static str) -> ProgressBar {
    let bar = styled(ProgressBar::no_length(), "{spinner} {msg}, {elapsed}").with_message(what);
    bar.enable_steady_tick(REDRAW_EVERY);
    bar
}

/// Prints the bar's position to `out` and flushes, hiding the bar while it does.
pub fn show_position(bar: &ProgressBar, out: &Output) {
    // Read first: the bar is locked while it is suspended.
    let position = bar.position();
    bar.suspend(|| {
        out.line(position);
        out.flush();
    });
}

fn styled(bar: ProgressBar, template: &str) -> ProgressBar {
    let style = ProgressStyle::with_template(template).expect("the templates are constants, and tested");
    bar.with_style(style)
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_templates_can_be_read() {
        for bar in [super::steps(3), super::bytes(), super::keys("keys")] {
            bar.inc(2);
            assert_eq!(bar.position(), 2);
            bar.finish_and_clear();
        }
    }

    /// Runs on a thread, so that a deadlock fails the test instead of hanging it.
    #[test]
    fn show_position_does_not_deadlock() {
        let (sender, shown) = std::sync::mpsc::channel();
        std::thread::spawn(move || {
            let (bar, out) = (super::keys("keys"), crate::print::Output::memory());
            for _ in 0..2 {
                bar.inc(1);
                super::show_position(&bar, &out);
            }
            sender.send(out.contents())
        });
        let shown = shown.recv_timeout(std::time::Duration::from_secs(60));
        assert_eq!(shown.expect("the bar does not wait for itself"), b"1\n2\n");
    }
}
