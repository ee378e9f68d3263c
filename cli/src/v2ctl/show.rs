//! Prints key responses in the three v2 formats.

use super::{global, keys::KeysResponse};
use crate::args::Invocation;

/// Whether the format is `simple`, in which directory commands print nothing.
pub(super) fn is_simple(invocation: &Invocation) -> bool {
    invocation.matches.text(&global::OUTPUT) == "simple"
}

/// Prints a response. An unknown format prints an error, but the exit code stays 0.
pub(super) fn show(invocation: &Invocation, response: &KeysResponse) {
    let out = &invocation.out;
    let previous = response.prev_node.as_ref().map(|node| node.value.as_str());
    match invocation.matches.text(&global::OUTPUT).as_str() {
        "simple" if response.action == "delete" => {
            out.line(format_args!("PrevNode.Value: {}", previous.unwrap_or_default()));
        }
        "simple" => out.line(&response.node.value),
        "extended" => {
            out.line(format_args!("Key: {}", response.node.key));
            out.line(format_args!("Created-Index: {}", response.node.created_index));
            out.line(format_args!("Modified-Index: {}", response.node.modified_index));
            if let Some(previous) = previous {
                out.line(format_args!("PrevNode.Value: {previous}"));
            }
            out.line(format_args!("TTL: {}", response.node.ttl));
            out.line(format_args!("Index: {}", response.index));
            if response.action != "delete" {
                out.line(format_args!("\n{}", response.node.value));
            }
        }
        "json" => out.line(oxetcd_v2::to_json(response)),
        other => {
            out.flush();
            errln!("Unsupported output format: {other}");
        }
    }
}
