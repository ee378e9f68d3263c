//! What `--dry-run` prints for a key.

use super::plan::{Action, Step};
use crate::{
    go::quote::quote,
    print::{Output, one_line, padded_hex},
    transfer::{Record, as_text},
};
use oxetcd_kube::{Decoded, decode, is_printable};
use similar::{ChangeTag, TextDiff};
use std::time::Duration;

/// Longer new values are shown by their size.
const PREVIEW_BYTES: usize = 80;
const CONTEXT_LINES: usize = 2;
/// After this, a diff is no longer minimal.
const DIFF_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) fn show(out: &Output, record: &Record, step: &Step) {
    let key = one_line(&record.key);
    let lease = match step.lease {
        0 if step.drops_lease(record) => " (loses its lease)".to_owned(),
        0 => String::new(),
        id => format!(" (lease {})", padded_hex(id)),
    };
    match (step.action, &step.current) {
        (Action::Create, _) => match as_text(&record.value).filter(|text| text.len() <= PREVIEW_BYTES) {
            Some(text) => out.line(format_args!("+ {key} = {}{lease}", quote(text))),
            None => out.line(format_args!("+ {key} = {} bytes{lease}", record.value.len())),
        },
        (Action::Replace | Action::Conflict, Some(current)) => {
            out.line(format_args!("~ {key}{lease}"));
            if current.value != record.value {
                show_values(out, &current.value, &record.value);
            }
        }
        (Action::SkipExisting | Action::SkipLeased | Action::SkipExpired, _) => {
            out.line(format_args!("! {key} (skipped)"))
        }
        _ => {}
    }
}

fn show_values(out: &Output, old: &[u8], new: &[u8]) {
    let (old, new) = match (readable(old), readable(new)) {
        (Some(old), Some(new)) if old != new => (old, new),
        _ => return out.line(format_args!("    - {} bytes\n    + {} other bytes", old.len(), new.len())),
    };
    let shows_line_ends = old.ends_with('\n') != new.ends_with('\n');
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
    match decode(value) {
        Ok(Decoded::Object(object)) => Some(object.to_yaml()),
        _ => as_text(value).map(str::to_owned),
    }
}
