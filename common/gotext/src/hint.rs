//! Hints that follow Go's error messages when a person reads them.

use std::{
    env,
    fmt::Display,
    io::{self, IsTerminal as _, Write as _},
    sync::atomic::{AtomicBool, Ordering},
};

/// What a boolean flag takes.
pub const BOOLEAN: &str = "true or false after an equals sign, or no value";
/// What a duration flag takes.
pub const DURATION: &str = "a number with a unit, such as 500ms, 5s, 10m or 24h";
/// What a signed flag takes.
pub const INTEGER: &str = "a whole number without a unit";
/// What an unsigned flag takes.
pub const UNSIGNED: &str = "a whole number without a sign or a unit";

static IS_ENABLED: AtomicBool = AtomicBool::new(false);

/// Turns hints on if standard error is a terminal, and `TERM` is set and not `dumb`. etcd's test suites parse
/// the output of a terminal without `TERM`. Only a program's `main` calls this, so the libraries do not
/// depend on where they run.
pub fn enable_on_terminal() {
    let has_type = env::var_os("TERM").is_some_and(|term| !term.is_empty() && term != "dumb");
    IS_ENABLED.store(has_type && io::stderr().is_terminal(), Ordering::Relaxed);
}

/// Whether a person reads standard error.
pub fn is_enabled() -> bool {
    IS_ENABLED.load(Ordering::Relaxed)
}

/// Tells a person that the program waits for `what`, which must hold no stored text.
pub fn waiting_for(what: impl Display) {
    if is_enabled() {
        let _ = writeln!(io::stderr(), "Waiting for {what}");
    }
}

/// The name that `typed` most likely stands for: one with a few other letters, or the shortest that contains
/// it.
pub fn closest<'a>(typed: &str, names: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let typed = typed.replace('_', "-").to_ascii_lowercase();
    let max_edits = (typed.len() / 2).min(2);
    let rated = names.into_iter().map(|name| (strsim::levenshtein(&typed, name), name));
    let near = rated.filter(|(edits, name)| *edits <= max_edits || typed.len() >= 3 && name.contains(&typed));
    // An abbreviation is likelier than two wrong letters.
    near.min_by_key(|(edits, name)| (*edits > 1 && !name.starts_with(&typed), *edits)).map(|(_, name)| name)
}

/// The hint for the unknown flag `typed` of `command`, which has the flags `names`.
pub fn unknown_flag<'a>(command: &str, typed: &str, names: impl IntoIterator<Item = &'a str>) -> String {
    match closest(typed, names) {
        Some(name) => format!("did you mean --{name}?"),
        None => format!("`{command} --help` lists the flags"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suggests_only_similar_names() {
        let suggest = |typed| closest(typed, ["prefix", "keys-only", "rev"]);
        assert_eq!(["perfix", "PREFIX", "pref"].map(suggest), [Some("prefix"); 3]);
        assert_eq!(["", "r", "nonsense"].map(suggest), [None; 3]);
    }
}
