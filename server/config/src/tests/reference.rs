//! docs/configuration.md and packaging/etcd.conf.yml match the table of flags, and the sample is valid.
//!
//! `OXETCD_BLESS=1` regenerates both.

use super::{load, load_file};
use crate::{Config, file, reference, sample};

fn check(path: &str, expected: &str) {
    let path = format!("{}/../../{path}", env!("CARGO_MANIFEST_DIR"));
    if std::env::var_os("OXETCD_BLESS").is_some() {
        std::fs::write(&path, expected).expect("the repository is writable");
    }
    let found = std::fs::read_to_string(&path).unwrap_or_default();
    let differ = found.lines().zip(expected.lines()).find(|(found, expected)| found != expected);
    assert!(
        found == expected,
        "{path} is not what the table of flags gives ({differ:?}): OXETCD_BLESS=1 cargo test -p oxetcd-config \
         reference"
    );
}

#[test]
fn reference_page_matches_flag_table() {
    check("docs/configuration.md", &reference());
}

#[test]
fn sample_config_matches_flag_table() {
    check("packaging/etcd.conf.yml", &sample());
}

/// The sample with all keys uncommented.
fn uncommented() -> String {
    let line = |line: &str| match line.strip_prefix('#') {
        Some(key) if !key.starts_with(' ') || key.starts_with("  ") => format!("{key}\n"),
        _ => String::new(),
    };
    sample().lines().map(line).collect()
}

#[test]
fn every_key_of_the_sample_has_its_default() {
    let mut notices = Vec::new();
    let settings = file::parse(uncommented().as_bytes(), "sample", &mut notices).expect("the sample is good");
    assert_eq!(settings.changed().map(|flag| flag.name).collect::<Vec<_>>(), Vec::<&str>::new());
    assert_eq!(notices, []);
    let keys = crate::table::flags().filter(|flag| flag.file_key().is_some());
    let missing: Vec<&str> =
        keys.map(|flag| flag.name).filter(|name| !settings.is_given(name) && !may_be_unset(name)).collect();
    assert_eq!(missing, Vec::<&str>::new());
}

/// An empty list means "not set".
fn may_be_unset(name: &str) -> bool {
    crate::table::find(name).is_some_and(|flag| flag.default.is_empty())
}

#[test]
fn unedited_sample_equals_default_config() {
    let sample: Config = load_file(&sample()).expect("the sample is good");
    let nothing: Config = load(&[], &[]).expect("nothing is good");
    assert_eq!(
        format!("{:?}", (&sample.member, &sample.cluster)),
        format!("{:?}", (nothing.member, nothing.cluster))
    );
}
