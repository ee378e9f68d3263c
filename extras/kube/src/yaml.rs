//! Writes a tree in kubectl's layout, so that YAML 1.1 and 1.2 read the same values.
//!
//! serde's YAML crates follow 1.2 only: they leave `yes` and `on` unquoted, which kubectl would read as
//! booleans.

use crate::tree::Tree;
use oxetcd_gotext::words::{is_printable, needs_escape};
use std::fmt::Write as _;

/// Parsers look ahead 1024 characters for a key's colon; a longer key needs a `?`.
const SIMPLE_KEY_BYTES: usize = 1000;
/// Plain scalars that YAML 1.1 resolves to a boolean, null, a special float, a merge or a default value.
const KEYWORDS: [&str; 16] = [
    "y", "n", "yes", "no", "on", "off", "true", "false", "null", "~", ".inf", "+.inf", "-.inf", ".nan", "<<",
    "=",
];

pub(crate) fn document(tree: &Tree) -> String {
    let mut out = String::new();
    node(&mut out, tree, 0);
    out
}

/// Writes a node and its line end. Its first line is indented already.
fn node(out: &mut String, tree: &Tree, indent: usize) {
    match tree {
        Tree::Map(entries) if !entries.is_empty() => {
            for (at, (name, value)) in entries.iter().enumerate() {
                pad(out, if at == 0 { 0 } else { indent });
                entry(out, name, value, indent);
            }
            return;
        }
        Tree::List(items) if !items.is_empty() => {
            for (at, item) in items.iter().enumerate() {
                pad(out, if at == 0 { 0 } else { indent });
                out.push_str("- ");
                node(out, item, indent + 2);
            }
            return;
        }
        Tree::Text(text) if fits_block(text, indent) => return block(out, text, indent),
        Tree::Text(text) => string(out, text),
        Tree::Map(_) => out.push_str("{}"),
        Tree::List(_) => out.push_str("[]"),
        Tree::Null => out.push_str("null"),
        Tree::Bool(value) => out.push_str(if *value { "true" } else { "false" }),
        Tree::Number(number) => out.push_str(number),
    }
    out.push('\n');
}

fn entry(out: &mut String, name: &str, value: &Tree, indent: usize) {
    let start = out.len();
    string(out, name);
    if out.len() - start > SIMPLE_KEY_BYTES {
        out.insert_str(start, "? ");
        out.push('\n');
        pad(out, indent);
    }
    let inner = if matches!(value, Tree::List(_)) { indent } else { indent + 2 };
    if matches!(value, Tree::Map(_) | Tree::List(_)) && !value.is_zero() {
        out.push_str(":\n");
        pad(out, inner);
    } else {
        out.push_str(": ");
    }
    node(out, value, inner);
}

fn pad(out: &mut String, indent: usize) {
    out.extend(std::iter::repeat_n(' ', indent));
}

/// Whether to write `text` as a block scalar: it has several lines, needs no escapes or indicators, and its
/// indentation adds at most eight times its length.
fn fits_block(text: &str, indent: usize) -> bool {
    text.contains('\n')
        && !text.starts_with([' ', '\t', '\n'])
        && !text.ends_with("\n\n")
        && is_printable(text)
        && text.lines().count() * indent <= 8 * text.len()
}

fn block(out: &mut String, text: &str, indent: usize) {
    out.push_str(if text.ends_with('\n') { "|\n" } else { "|-\n" });
    for line in text.lines() {
        pad(out, if line.is_empty() { 0 } else { indent });
        out.push_str(line);
        out.push('\n');
    }
}

/// Writes a string on one line.
fn string(out: &mut String, text: &str) {
    if is_plain(text) {
        return out.push_str(text);
    }
    out.push('"');
    for c in text.chars() {
        match c {
            '"' | '\\' => out.extend(['\\', c]),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            _ if needs_escape(c) => _ = write!(out, "\\u{:04X}", u32::from(c)),
            _ => out.push(c),
        }
    }
    out.push('"');
}

fn is_plain(text: &str) -> bool {
    let has_syntax = matches!(text, "" | "-")
        || text.starts_with(|c| " ?:,[]{}#&*!|>'\"%@`".contains(c))
        || ["- ", "---", "..."].iter().any(|start| text.starts_with(start))
        || text.ends_with([' ', ':'])
        || text.contains(": ")
        || text.contains(" #");
    !has_syntax
        && !text.contains(needs_escape)
        && !KEYWORDS.iter().any(|keyword| keyword.eq_ignore_ascii_case(text))
        && !is_number_or_date(text)
}

/// Whether YAML might read unquoted `text` as a number or a date. A false positive only adds quotes.
fn is_number_or_date(text: &str) -> bool {
    if text == "." || !text.starts_with(|c: char| c.is_ascii_digit() || "+-.".contains(c)) {
        return false;
    }
    let digits = text.replace('_', "").to_ascii_lowercase();
    let digits = digits.trim_start_matches(['+', '-']);
    let only = |text: &str, allowed: &str| text.chars().all(|c| c.is_ascii_digit() || allowed.contains(c));
    matches!(digits, "" | ".")
        || digits.parse::<f64>().is_ok()
        || ["0x", "0o", "0b"].iter().any(|base| digits.starts_with(base))
        || digits.contains(':') && only(digits, ":.")
        || text.split_once('-').is_some_and(|(year, _)| year.len() == 4 && only(year, ""))
}
