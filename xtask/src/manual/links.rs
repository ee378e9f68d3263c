//! Relative links in Markdown files must lead to a file, and to a heading if they name one.

use crate::command;
use anyhow::{Context, Result, ensure};
use regex::Regex;
use std::{fs, path::Path, process::Command};

pub(super) fn check(root: &Path) -> Result<()> {
    let pages = command::output_of(Command::new("git").args(["ls-files", "*.md"]).current_dir(root))?;
    // Without a colon: that leaves out URLs and rustdoc's paths.
    let link = Regex::new(r"\]\(([^():#\s]*)(?:#([^()\s]+))?\)")?;
    let mut broken = Vec::new();
    for name in pages.lines() {
        let page = root.join(name);
        let text = fs::read_to_string(&page).with_context(|| format!("cannot read {name}"))?;
        for found in link.captures_iter(&prose(&text)) {
            let target = if found[1].is_empty() { page.clone() } else { page.with_file_name(&found[1]) };
            let good = match found.get(2) {
                None => target.exists(),
                Some(anchor) => {
                    fs::read_to_string(target).is_ok_and(|text| has_anchor(&text, anchor.as_str()))
                }
            };
            if !good {
                broken.push(format!("{name} {}", &found[0][1..]));
            }
        }
    }
    ensure!(broken.is_empty(), "broken links:\n  {}", broken.join("\n  "));
    Ok(())
}

/// A page without its code blocks.
pub(super) fn prose(text: &str) -> String {
    text.split("```").step_by(2).collect()
}

/// By GitHub's rule: lower case, hyphens for spaces, no other punctuation.
fn has_anchor(text: &str, anchor: &str) -> bool {
    prose(text).lines().filter(|line| line.starts_with('#')).any(|heading| {
        let words = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        words.chars().filter(|c| c.is_alphanumeric() || matches!(c, '-' | '_')).eq(anchor.chars())
    })
}
