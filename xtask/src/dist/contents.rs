//! The files of every package.

use super::{
    man,
    programs::{NAMES, Programs},
    tree::Tree,
};
use crate::paths;
use anyhow::Result;
use std::fs;

/// The packaged documents. They keep their relative paths, so that their links work.
const DOCUMENTS: [&str; 12] = [
    "README.md",
    "CHANGELOG.md",
    "ARCHITECTURE.md",
    "CONTRIBUTING.md",
    "SECURITY.md",
    "LICENSE",
    "docs",
    "packaging/compose.yaml",
    "packaging/kubeadm-etcd.yaml",
    "packaging/grafana",
    "packaging/helm",
    "packaging/prometheus",
];

/// Where the files go in a package.
#[derive(Clone, Copy)]
pub(super) struct Layout<'a> {
    /// Holds `bin`, `lib` and `share`.
    pub(super) prefix: &'a str,
    pub(super) etc: &'a str,
    /// Whether the prefix ends up as /usr/local, and not as /usr.
    pub(super) local: bool,
}

pub(super) fn install(programs: &Programs, tree: &Tree, layout: &Layout<'_>) -> Result<()> {
    let Layout { prefix, etc, local } = *layout;
    let packaging = paths::root().join("packaging");
    for name in NAMES {
        programs.install(name, tree, &format!("{prefix}/bin/{name}"))?;
        tree.write(
            &format!("{prefix}/share/man/man1/{name}.1"),
            &man::page(name, &|| programs.command(name))?,
        )?;
    }
    let zsh = if local { "site-functions" } else { "vendor-completions" };
    for name in ["etcdctl", "etcdutl"] {
        for (from, to) in [
            (format!("{name}.bash"), format!("bash-completion/completions/{name}")),
            (format!("_{name}"), format!("zsh/{zsh}/_{name}")),
            (format!("{name}.fish"), format!("fish/vendor_completions.d/{name}.fish")),
        ] {
            tree.copy(&packaging.join("completions").join(from), &format!("{prefix}/share/{to}"), 0o644)?;
        }
    }
    let unit = fs::read_to_string(packaging.join("etcd.service"))?;
    let unit = if local { unit.replace("/usr/bin/", "/usr/local/bin/") } else { unit };
    tree.write(&format!("{prefix}/lib/systemd/system/etcd.service"), &unit)?;
    tree.copy(&packaging.join("etcd.conf.yml"), &format!("{etc}/etcd/etcd.conf.yml"), 0o644)?;
    tree.write(&format!("{prefix}/share/doc/oxetcd/THIRD-PARTY-NOTICES"), &programs.notices)?;
    DOCUMENTS.iter().try_for_each(|name| document(name, tree, prefix))
}

fn document(name: &str, tree: &Tree, prefix: &str) -> Result<()> {
    let path = paths::root().join(name);
    if !path.is_dir() {
        return tree.copy(&path, &format!("{prefix}/share/doc/oxetcd/{name}"), 0o644);
    }
    fs::read_dir(path)?
        .try_for_each(|entry| document(&format!("{name}/{}", entry?.file_name().display()), tree, prefix))
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_unit_allows_logs_and_the_wal_outside_the_data_dir() {
        let unit = std::fs::read_to_string(crate::paths::root().join("packaging/etcd.service")).unwrap();
        // `strict` would make all other directories read-only.
        let protection: Vec<_> =
            unit.lines().filter_map(|line| line.strip_prefix("ProtectSystem=")).collect();
        assert_eq!(protection, ["full"]);
        assert!(unit.lines().any(|line| line == "LogsDirectory=etcd"));
    }
}
