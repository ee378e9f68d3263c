//! Keeps the core from depending on the extras, so that each can be left out of a build, or deleted.

use super::{
    manifests::Crate,
    sources::{Sources, is_below},
};

const EXTRAS: &str = "extras";
/// The crates of the programs, which put the core and the extras together.
const PROGRAMS: [&str; 2] = ["server", "cli"];
/// Their only sources that may use an extra: the assembly of the server, and the extras' own commands.
const ASSEMBLY: [&str; 5] = [
    "server/src/extras/",
    "cli/src/ctl/commands/doctor.rs",
    "cli/src/offline/restore_datastore.rs",
    "cli/src/print/decoded.rs",
    "cli/src/utl/archive/",
];

pub(super) fn check(crates: &[Crate], sources: &Sources) -> Vec<String> {
    let (extras, others): (Vec<_>, Vec<_>) = crates.iter().partition(|one| is_below(&one.folder, EXTRAS));
    let mut violations = Vec::new();
    for one in others.iter().filter(|one| one.is_published && !PROGRAMS.contains(&one.folder.as_str())) {
        let used = one.ours.iter().filter(|used| is_below(used, EXTRAS));
        violations
            .extend(used.map(|used| format!("{} is part of the core, and must not use {used}", one.folder)));
    }
    let names: Vec<String> = extras.iter().map(|one| one.name.replace('-', "_")).collect();
    for (file, source) in sources {
        let is_program = PROGRAMS.iter().any(|program| is_below(file, &format!("{program}/src")));
        if is_program && !ASSEMBLY.iter().any(|path| file.starts_with(path)) {
            // The text is searched, because the outline lacks the contents of macros.
            let mut words = source.text.split(|c: char| !c.is_alphanumeric() && c != '_');
            if let Some(name) = words.find(|word| names.iter().any(|name| name == word)) {
                violations.push(format!("{file} uses {name}; only {} may use an extra", ASSEMBLY.join(", ")));
            }
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::{super::sources, *};

    fn one(folder: &str, ours: &[&str]) -> Crate {
        Crate {
            name: format!("oxetcd-{}", folder.rsplit('/').next().unwrap()),
            is_published: true,
            folder: folder.to_owned(),
            ours: ours.iter().map(ToString::to_string).collect(),
            ..Crate::default()
        }
    }

    #[test]
    fn only_the_assembly_may_use_an_extra() {
        let crates = [
            one("extras/paint", &["server/node"]),
            one("server/node", &["extras/paint"]),
            one("server", &["extras/paint"]),
        ];
        let text = "fn f() { vec![oxetcd_paint::red()]; }";
        let files = ["server/src/extras/launch.rs", "server/src/member.rs", "server/tests/paint.rs"];
        let sources = sources::parse(files.map(|file| (file.to_owned(), text.to_owned()))).unwrap();
        let violations = check(&crates, &sources);
        assert_eq!(violations.len(), 2, "{violations:?}");
        assert!(
            violations[0].starts_with("server/node is")
                && violations[1].starts_with("server/src/member.rs uses")
        );
    }
}
