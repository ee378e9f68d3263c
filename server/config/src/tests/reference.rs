//! The sample configuration file is valid, and changes nothing.

use super::{find, load, load_file};
use crate::{Config, Table, file, sample};

/// The sample with all keys uncommented.
fn uncommented() -> String {
    let line = |line: &str| match line.strip_prefix('#') {
        Some(key) if !key.starts_with(' ') || key.starts_with("  ") => format!("{key}\n"),
        _ => String::new(),
    };
    sample(Table::default()).lines().map(line).collect()
}

#[test]
fn every_key_of_the_sample_has_its_default() {
    let mut notices = Vec::new();
    let settings = file::parse(Table::default(), uncommented().as_bytes(), "sample", &mut notices)
        .expect("the sample is good");
    assert_eq!(settings.changed().map(|flag| flag.name).collect::<Vec<_>>(), Vec::<&str>::new());
    assert_eq!(notices, []);
    let keys = Table::default().flags().filter(|flag| flag.file_key().is_some());
    let missing: Vec<&str> = keys
        .filter(|flag| settings.given(flag).is_none())
        .map(|flag| flag.name)
        .filter(|name| !may_be_unset(name))
        .collect();
    assert_eq!(missing, Vec::<&str>::new());
}

/// An empty list means "not set".
fn may_be_unset(name: &str) -> bool {
    find(name).is_some_and(|flag| flag.default.is_empty())
}

#[test]
fn unedited_sample_equals_default_config() {
    let sample: Config = load_file(&sample(Table::default())).expect("the sample is good");
    let nothing: Config = load(&[], &[]).expect("nothing is good");
    assert_eq!(
        format!("{:?}", (&sample.member, &sample.cluster)),
        format!("{:?}", (nothing.member, nothing.cluster))
    );
}
