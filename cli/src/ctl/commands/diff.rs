//! Prints the difference between two values, for `history --diff` and for dry runs.

use crate::{
    go::quote::quote,
    print::{Output, as_yaml},
    transfer::as_text,
};
use oxetcd_gotext::words::is_printable;
use similar::{ChangeTag, TextDiff};
use std::time::Duration;

const CONTEXT_LINES: usize = 2;
/// After this, a diff is no longer minimal.
const DIFF_TIMEOUT: Duration = Duration::from_secs(1);

/// Prints the changed lines, indented, or the sizes of values that are not text. Equal values print nothing.
pub(super) fn show_values(out: &Output, old: &[u8], new: &[u8]) {
    if old == new {
        return;
    }
    let (old, new) = match (readable(old), readable(new)) {
        (Some(old), Some(new)) if old != new => (old, new),
        _ => return out.line(format_args!("    - {} bytes\n    + {} other bytes", old.len(), new.len())),
    };
    let shows_line_ends = !old.is_empty() && !new.is_empty() && old.ends_with('\n') != new.ends_with('\n');
    let diff = TextDiff::configure().timeout(DIFF_TIMEOUT).diff_lines(&old, &new);
    for (at, hunk) in diff.grouped_ops(CONTEXT_LINES).iter().enumerate() {
        if at > 0 {
            out.line("    ...");
        }
        for change in hunk.iter().flat_map(|operation| diff.iter_changes(operation)) {
            let (sign, line) = match change.tag() {
                ChangeTag::Delete => ('-', change.value()),
                ChangeTag::Insert => ('+', change.value()),
                ChangeTag::Equal => (' ', change.value()),
            };
            if is_printable(line) && !shows_line_ends {
                out.line(format_args!("    {sign} {}", line.trim_end_matches('\n')));
            } else {
                out.line(format_args!("    {sign} {}", quote(line)));
            }
        }
    }
}

/// A Kubernetes object as YAML, or text as it is.
fn readable(value: &[u8]) -> Option<String> {
    as_yaml(value).or_else(|| as_text(value).map(str::to_owned))
}
