//! Progress bars for long operations.
//!
//! Bars go to stderr, so that stdout can be piped, and are drawn only on a terminal. indicatif omits colours
//! if the terminal lacks them or `NO_COLOR` is set.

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
}
