//! The output of `--help` and `--version`, generated from the table of flags.

use crate::{
    flag::{Effect, Flag, Kind, deprecation_summary},
    gates::GATES,
    table::Table,
};
use std::fmt::Write;

/// The usage text.
pub(super) fn usage() -> String {
    "Usage:

  etcd [flags]
    Run one member of an etcd cluster.

  etcd --version
    Print the version.

  etcd -h | --help
    Print all flags.

  etcd --config-file=FILE
    Read every setting from a YAML file; other flags and ETCD_* variables are then ignored.
    Durations in the file may be integers of nanoseconds, as etcd requires.

  etcd check-config FILE
  etcd check-config [flags]
    Validate the settings without starting a member.

  etcd check-move --pid PID
  etcd check-move FILE
  etcd check-move [flags]
    Perform a dry run of a member's migration from etcd, on a copy of its data.
    --pid takes the settings of a running member.

  etcd gateway
    Forward TCP connections to a cluster.

  etcd grpc-proxy
    Forward gRPC calls to a cluster.
"
    .to_owned()
}

/// The version, with the lines that scripts look for.
pub(super) fn version(commit: Option<&str>) -> String {
    let commit = commit.unwrap_or("unknown");
    let version = crate::VERSION;
    let build = env!("CARGO_PKG_VERSION");
    let arch = match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    };
    format!(
        "etcd Version: {version}\nGit SHA: {commit} (oxetcd {build})\nGo Version: none (Rust)\nGo OS/Arch: {}/{arch}\n",
        std::env::consts::OS
    )
}

/// All flags by group.
pub(super) fn flags(table: Table) -> String {
    let mut out = String::new();
    for group in table.groups() {
        let Some(title) = group.title else { continue };
        // Writing to a string does not fail.
        let _ = write!(out, "\n{title}:\n");
        for flag in group.flags {
            describe(flag, &mut out);
        }
    }
    out.push_str("\nThe unsafe flags can break the guarantees of consensus.\n");
    out
}

fn describe(flag: &Flag, out: &mut String) {
    let default = if flag.name == "data-dir" { "${name}.etcd" } else { flag.default };
    let _ = writeln!(out, "  --{} '{default}'\n    {}", flag.name, flag.help);
    if flag.kind == Kind::Gates {
        for gate in GATES {
            let _ = writeln!(
                out,
                "    {}=true|false ({} - default={})",
                gate.name,
                gate.stage.name(),
                gate.default
            );
        }
    }
    let _ = match flag.effect {
        Effect::Works => Ok(()),
        Effect::Never(why) => writeln!(out, "    (no effect: {why})"),
        Effect::Deprecated(message) => writeln!(out, "    (deprecated: {})", deprecation_summary(message)),
    };
}
