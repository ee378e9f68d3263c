//! The workspace's Rust files, parsed once for all rules.

use super::outline::Outline;
use anyhow::{Context, Result, anyhow};
use std::{
    collections::{BTreeMap, VecDeque},
    fs,
    path::Path,
    process::Command,
};

pub(super) struct Source {
    pub(super) text: String,
    pub(super) outline: Outline,
}

/// Files by their path from the workspace's root.
pub(super) type Sources = BTreeMap<String, Source>;

/// A module's path within its crate, and its file if there is one.
type Module<'a> = (Vec<&'a str>, Option<(&'a String, &'a Source)>);

/// Hand-written Rust files that are tracked or not ignored, relative to the root.
fn files(root: &Path) -> Result<Vec<String>> {
    let arguments = ["ls-files", "--cached", "--others", "--exclude-standard", "--deduplicate", "--", "*.rs"];
    let text = crate::command::output_of(Command::new("git").args(arguments).current_dir(root))?;
    let written =
        text.lines().filter(|file| !crate::protos::FOLDERS.iter().any(|directory| is_below(file, directory)));
    // A file that was deleted but not yet committed is still listed.
    Ok(written.filter(|file| root.join(file).exists()).map(str::to_owned).collect())
}

/// Reads and parses all [`files`].
pub(super) fn read(root: &Path) -> Result<Sources> {
    let read = |file: String| {
        let text = fs::read_to_string(root.join(&file)).with_context(|| format!("cannot read {file}"))?;
        Ok((file, text))
    };
    parse(files(root)?.into_iter().map(read).collect::<Result<Vec<_>>>()?)
}

/// Parses pairs of path and text.
pub(super) fn parse(files: impl IntoIterator<Item = (String, String)>) -> Result<Sources> {
    let parse = |(file, text): (String, String)| {
        let syntax = syn::parse_file(&text)
            .map_err(|error| anyhow!("{file}:{}: {error}", error.span().start().line))?;
        Ok((file, Source { outline: Outline::of(&syntax), text }))
    };
    files.into_iter().map(parse).collect()
}

pub(super) fn is_below(file: &str, directory: &str) -> bool {
    file.strip_prefix(directory).is_some_and(|rest| rest.starts_with('/'))
}

/// The modules that `mod` declarations reach from the crate root `root`, without test modules.
pub(super) fn modules<'a>(root: &str, sources: &'a Sources) -> Vec<Module<'a>> {
    let directory = root.rsplit_once('/').map_or("", |(directory, _)| directory);
    let mut found = Vec::new();
    let mut queue = VecDeque::from_iter(sources.get(root).map(|source| (Vec::new(), source)));
    while let Some((parent, source)) = queue.pop_front() {
        for child in &source.outline.modules {
            let module: Vec<&str> = parent.iter().copied().chain(child.iter().map(String::as_str)).collect();
            if module.contains(&"tests") {
                continue;
            }
            let file = |end: &str| sources.get_key_value(&format!("{directory}/{}{end}", module.join("/")));
            let file = file(".rs").or_else(|| file("/mod.rs"));
            queue.extend(file.map(|(_, source)| (module.clone(), source)));
            found.push((module, file));
        }
    }
    found
}
