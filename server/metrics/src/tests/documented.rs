//! `docs/metrics.md` and the program say the same.

use super::catalogue::{Family, families, used};
use crate::ABSENT;
use std::{fmt::Write, path::Path};

const BEGIN: &str = "<!-- metrics: begin -->\n";
const END: &str = "<!-- metrics: end -->\n";

/// The page's lists, generated from the registered metrics. etcd's metrics are only named.
fn lists() -> String {
    let here = families(&used().render());
    let (own, etcds): (Vec<_>, Vec<_>) = here.iter().partition(|(name, _)| name.starts_with("oxetcd_"));
    let mut text = String::from("\n## Metrics specific to oxetcd\n\n");
    for (name, Family { help, kind, labels, .. }) in own {
        let labels: Vec<String> = labels.iter().map(|label| format!("`{label}`")).collect();
        let by = if labels.is_empty() { "" } else { " by " };
        let _ = writeln!(text, "* `{name}` ({kind}{by}{}): {help}", labels.join(", "));
    }
    text += "\n## Metrics shared with etcd\n\n";
    for (name, _) in etcds {
        let _ = writeln!(text, "* `{name}`");
    }
    text += "\n## etcd metrics that are not exported\n\n";
    for (start, reason) in ABSENT {
        let rest = if start.ends_with('_') { "*" } else { "" };
        let _ = writeln!(text, "* `{start}{rest}`: {reason}");
    }
    text + "\n"
}

/// `OXETCD_BLESS=1` regenerates the page.
#[test]
fn metrics_page_is_up_to_date() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/metrics.md");
    let page = std::fs::read_to_string(&path).expect("the page can be read");
    let (before, rest) = page.split_once(BEGIN).expect("the lists begin somewhere");
    let (written, after) = rest.split_once(END).expect("the lists end somewhere");
    if std::env::var_os("OXETCD_BLESS").is_some() {
        let anew = [before, BEGIN, &lists(), END, after].concat();
        std::fs::write(&path, anew).expect("the page can be written");
    } else {
        let difference = lists().lines().find(|line| !written.contains(line)).map(str::to_owned);
        assert_eq!(
            difference, None,
            "docs/metrics.md is out of date: OXETCD_BLESS=1 cargo test -p oxetcd-metrics"
        );
        assert_eq!(written.lines().count(), lists().lines().count(), "docs/metrics.md has lines too many");
    }
}
