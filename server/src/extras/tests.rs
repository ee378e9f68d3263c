//! The lists in this module, and the manual's lists of flags and metrics, match what the extras declare.
//!
//! `OXETCD_BLESS=1` regenerates docs/configuration.md and packaging/etcd.conf.yml.

use super::{ExtrasConfig, launch};
use oxetcd_config::{Config, ExtraSettings, reference, sample};
use oxetcd_metrics::Metrics;
use std::{collections::BTreeSet, fs};

fn in_repository(path: &str) -> String {
    format!("{}/../{path}", env!("CARGO_MANIFEST_DIR"))
}

fn check(path: &str, expected: &str) {
    if std::env::var_os("OXETCD_BLESS").is_some() {
        fs::write(in_repository(path), expected).unwrap();
    }
    let found = fs::read_to_string(in_repository(path)).unwrap_or_default();
    let differ = found.lines().zip(expected.lines()).find(|(found, expected)| found != expected);
    assert!(
        found == expected,
        "{path} is outdated ({differ:?}): OXETCD_BLESS=1 cargo test -p oxetcd-server --lib"
    );
}

#[test]
fn reference_page_matches_flag_table() {
    check("docs/configuration.md", &reference(ExtrasConfig::table()));
}

#[test]
fn sample_config_matches_flag_table() {
    let sample = sample(ExtrasConfig::table());
    check("packaging/etcd.conf.yml", &sample);
    let keys = sample.lines().filter_map(|line| line.strip_prefix('#'));
    let keys: Vec<_> = keys.filter(|key| !key.starts_with(' ') || key.starts_with("  ")).collect();
    Config::validate_file::<ExtrasConfig>(keys.join("\n").as_bytes()).unwrap();
}

#[test]
fn a_build_without_an_extra_knows_all_its_flags_and_files() {
    let table = ExtrasConfig::table();
    let declared: Vec<Vec<_>> =
        table.extras.iter().map(|group| group.flags.iter().map(|flag| flag.name).collect()).collect();
    assert_eq!(declared, Vec::from_iter(table.features.iter().map(|(_, names)| names.to_vec())));
    assert_eq!(launch::AUTOPILOT_RECORD, oxetcd_autopilot_member::RECORD_FILE);
    assert_eq!(launch::ARCHIVE_TAIL, oxetcd_archive_member::TAIL_FILE);
}

#[test]
fn the_flags_of_extras_are_unique_and_marked() {
    let table = ExtrasConfig::table();
    assert_eq!(table.flags().count(), BTreeSet::from_iter(table.flags().map(|flag| flag.name)).len());
    for flag in table.extras.iter().flat_map(|group| group.flags) {
        assert!(flag.help.ends_with(" Not a flag of etcd."), "--{}", flag.name);
    }
}

#[test]
fn a_database_turns_off_defragmentation_and_autopilot() {
    let flags = ["--auto-defrag-free-percent=50", "--autopilot", "--datastore-endpoint=postgres://db/etcd"];
    for (flags, is_on) in [(&flags[..2], true), (&flags[..], false)] {
        let (config, extras) = Config::parse_flags_with::<ExtrasConfig>(flags.iter().copied()).unwrap();
        assert_eq!(
            [config.auto_defrag.is_some(), extras.autopilot.is_some(), config.delegated.membership],
            [is_on; 3]
        );
    }
}

#[test]
fn the_metrics_of_extras_are_in_the_manual() {
    let metrics = Metrics::new(Default::default());
    let of_core = metrics.render();
    oxetcd_archive_member::ArchiveMetrics::new(&metrics.registrar());
    oxetcd_autopilot_member::AutopilotMetrics::new(&metrics.registrar());
    let rendered = metrics.render();
    let helps = rendered
        .lines()
        .filter(|line| !of_core.contains(line))
        .filter_map(|line| line.strip_prefix("# HELP "));
    let expected: Vec<_> = helps.map(|help| help.split_once(' ').unwrap()).collect();
    let page = fs::read_to_string(in_repository("docs/metrics.md")).unwrap();
    let section = page.split_once("## Metrics of extras\n").unwrap().1.split("\n#").next().unwrap();
    let items = section.lines().filter_map(|line| line.strip_prefix("* `"));
    let listed: Vec<_> =
        items.map(|item| (item.split_once('`').unwrap().0, item.split_once("): ").unwrap().1)).collect();
    assert_eq!(listed, expected);
}
