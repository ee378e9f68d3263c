//! Finds out whether a program is older than its sources, from the records that Cargo keeps of a build.
//!
//! Cargo cannot be asked without building, and `cargo test` does not write the list of sources
//! `target/debug/NAME.d`. But each compiled crate has a directory `build/PACKAGE/HASH`, in which
//! `fingerprint` names its dependencies, and the `.d` file in `out` lists its own sources. Following these visits
//! exactly the files that were compiled in, whatever the features.
//!
//! A program without such records, such as a copy, counts as current. The test below notices when Cargo
//! changes their layout.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    time::SystemTime,
};

/// Only the workspace's crates are followed.
const PREFIX: &str = "oxetcd";

/// A source file or library that has changed since `program` was built in the workspace at `root`.
pub(crate) fn changed_input(root: &Path, program: &Path) -> Option<String> {
    let profile_dir = program.parent()?;
    let name = program.file_name()?.to_str()?;
    let linked = modified(program)?;
    let entries = fs::read_dir(profile_dir.join("build")).ok()?.flatten();
    let ours = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(PREFIX));
    let dirs: Vec<PathBuf> = ours
        .flat_map(|package| package.path().read_dir())
        .flatten()
        .flatten()
        .map(|unit| unit.path())
        .collect();

    let unit = Unit::all(&dirs, "bin", name).find(|unit| modified(&unit.output()) == Some(linked))?;
    let mut changed = unit.changed_source(root, linked);
    let mut pending = unit.dependencies();
    let mut seen = BTreeSet::new();
    while changed.is_none()
        && let Some((name, fingerprint)) = pending.pop()
    {
        if !seen.insert(fingerprint) {
            continue;
        }
        // Builds of a crate under several version numbers share a fingerprint.
        let units = Unit::all(&dirs, "lib", &name).filter(|unit| unit.fingerprint() == Some(fingerprint));
        let Some(unit) = units.max_by_key(Unit::started) else { return Some(name) };
        changed = unit.changed_source(root, linked);
        pending.extend(unit.dependencies());
    }
    changed
}

/// One build of a crate.
struct Unit<'a> {
    name: &'a str,
    /// `build/PACKAGE/HASH/fingerprint/KIND-NAME`.
    record: PathBuf,
}

impl<'a> Unit<'a> {
    fn all(dirs: &[PathBuf], kind: &str, name: &'a str) -> impl Iterator<Item = Unit<'a>> {
        let units =
            dirs.iter().map(move |dir| Unit { name, record: dir.join(format!("fingerprint/{kind}-{name}")) });
        units.filter(|unit| unit.record.exists())
    }

    /// A program's file. That of a library has a longer name, and is beside it.
    fn output(&self) -> PathBuf {
        self.record.with_file_name("../out").join(self.name)
    }

    fn started(&self) -> Option<SystemTime> {
        modified(&self.record.with_file_name("invoked.timestamp"))
    }

    fn fingerprint(&self) -> Option<u64> {
        u64::from_str_radix(&fs::read_to_string(&self.record).ok()?, 16).ok().map(u64::swap_bytes)
    }

    /// The names and fingerprints of our libraries that it uses. Each is recorded as
    /// `[ID,"NAME",PUBLIC,FINGERPRINT]`.
    fn dependencies(&self) -> Vec<(String, u64)> {
        let json = fs::read_to_string(self.record.with_extension("json")).unwrap_or_default();
        let parse = |item: &str| match item.split(',').collect::<Vec<_>>()[..] {
            [_, name, _, fingerprint] => Some((name.trim_matches('"').to_owned(), fingerprint.parse().ok()?)),
            _ => None,
        };
        json.split(['[', ']']).filter_map(parse).filter(|(name, _)| name.starts_with(PREFIX)).collect()
    }

    /// A source that was edited after this build began, or after the program was `linked`.
    fn changed_source(&self, root: &Path, linked: SystemTime) -> Option<String> {
        let built = self.started()?.min(linked);
        let mut outputs = self.output().parent()?.read_dir().ok()?.flatten().map(|entry| entry.path());
        let rules =
            fs::read_to_string(outputs.find(|file| file.extension().is_some_and(|it| it == "d"))?).ok()?;
        // A README is included only as documentation.
        let mut sources = rules
            .lines()
            .filter_map(|line| line.strip_suffix(':'))
            .filter(|file| !file.ends_with("README.md"));
        // No build could catch up with a time in the future.
        let is_newer = |time| built < time && time <= SystemTime::now();
        sources.find(|file| modified(&root.join(file)).is_some_and(is_newer)).map(str::to_owned)
    }
}

fn modified(file: &Path) -> Option<SystemTime> {
    file.metadata().ok()?.modified().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    #[test]
    fn only_an_edit_of_compiled_code_makes_a_program_stale() {
        let root = tempfile::tempdir().unwrap();
        let target = tempfile::tempdir().unwrap();
        let write = |file: &str, text: &str| {
            let path = root.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(&path, text).unwrap();
            // The kernel's own timestamps are coarse.
            fs::File::open(path).unwrap().set_modified(SystemTime::now()).unwrap();
        };
        let cargo = |args: &[&str]| {
            let mut cargo = Command::new(env!("CARGO"));
            cargo.args(args).arg("--offline").env("CARGO_TARGET_DIR", target.path()).current_dir(&root);
            let output = cargo.output().unwrap();
            assert!(output.status.success(), "{output:?}");
        };
        let changed = || changed_input(root.path(), &target.path().join("debug/tool"));
        write("Cargo.toml", "package.name = 'oxetcd-top'\ndependencies.oxetcd-low.path = 'low'\n[workspace]");
        write("src/bin/tool.rs", "fn main() {}");
        write("tests/tool.rs", "");
        write("low/Cargo.toml", "package.name = 'oxetcd-low'");
        write("low/src/lib.rs", "#![doc = include_str!(\"../README.md\")] #[cfg(test)] mod tests;");
        write("low/README.md", "");
        cargo(&["test", "--no-run", "--test", "tool"]);
        for file in ["tests/tool.rs", "low/src/tests.rs", "low/README.md"] {
            write(file, "");
            assert_eq!(changed(), None, "{file}");
        }

        write("low/src/lib.rs", "");
        assert_eq!(changed().as_deref(), Some("low/src/lib.rs"));
        write("low/Cargo.toml", "package = { name = 'oxetcd-low', version = '1.0.0' }");
        cargo(&["build", "-p", "oxetcd-low"]);
        assert_eq!(changed().as_deref(), Some("low/src/lib.rs"), "only the library was rebuilt");
        cargo(&["build", "--bins"]);
        assert_eq!(changed(), None);
        write("src/bin/tool.rs", "fn main() {}");
        assert_eq!(changed().as_deref(), Some("src/bin/tool.rs"));
    }
}
