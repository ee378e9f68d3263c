//! The programs to package, and what depends on the platform that they were built for.

use super::tree::Tree;
use crate::command::output_of;
use anyhow::Result;
use clap::ValueEnum;
use std::{
    env::consts::{ARCH, OS},
    path::PathBuf,
    process::Command,
};

pub(super) const NAMES: [&str; 3] = ["etcd", "etcdctl", "etcdutl"];

/// The targets for statically linked binaries.
#[derive(Clone, Copy, ValueEnum)]
pub(super) enum Target {
    #[value(name = "x86_64-unknown-linux-musl")]
    X86_64,
    #[value(name = "aarch64-unknown-linux-musl")]
    Aarch64,
}

impl Target {
    fn arch(self) -> &'static str {
        match self {
            Target::X86_64 => "x86_64",
            Target::Aarch64 => "aarch64",
        }
    }

    pub(super) fn triple(self) -> String {
        format!("{}-unknown-linux-musl", self.arch())
    }
}

pub(super) struct Programs {
    pub(super) dir: PathBuf,
    /// `None` for the host's target and its shared libraries.
    pub(super) target: Option<Target>,
    /// The licence notices of their dependencies.
    pub(super) notices: String,
}

impl Programs {
    fn arch(&self) -> &'static str {
        self.target.map_or(ARCH, Target::arch)
    }

    pub(super) fn is_static(&self) -> bool {
        self.target.is_some()
    }

    /// The platform's part of a package's file name.
    pub(super) fn platform(&self) -> String {
        if self.is_static() { format!("linux-{}-musl", self.arch()) } else { format!("{OS}-{ARCH}") }
    }

    /// The architecture's name in container images, and for the static targets also in Debian.
    pub(super) fn oci_arch(&self) -> &'static str {
        match self.arch() {
            "x86_64" => "amd64",
            "aarch64" => "arm64",
            "powerpc64" => "ppc64le",
            other => other,
        }
    }

    /// A command that runs the program `name`, under qemu-user if it is for another architecture.
    pub(super) fn command(&self, name: &str) -> Command {
        if self.arch() == ARCH {
            return Command::new(self.dir.join(name));
        }
        let mut qemu = Command::new(format!("qemu-{}", self.arch()));
        qemu.arg(self.dir.join(name));
        qemu
    }

    /// Copies a program to `to` in a package, without its symbols.
    pub(super) fn install(&self, name: &str, tree: &Tree, to: &str) -> Result<()> {
        if self.arch() != ARCH {
            // The host's `strip` cannot read a foreign binary, which the linker has stripped already.
            return tree.copy(&self.dir.join(name), to, 0o755);
        }
        output_of(Command::new("strip").arg("-o").arg(tree.place(to)?).arg(self.dir.join(name))).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn target_sets_platform_names_and_emulator() {
        let expected = [("linux-x86_64-musl", "amd64"), ("linux-aarch64-musl", "arm64")];
        for (&target, (platform, arch)) in Target::value_variants().iter().zip(expected) {
            let programs = Programs { dir: "dir".into(), target: Some(target), notices: String::new() };
            assert_eq!((&*programs.platform(), programs.oci_arch()), (platform, arch));
            assert_eq!(programs.command("etcd").get_program() == "dir/etcd", target.arch() == ARCH);
            assert_eq!(target.to_possible_value().unwrap().get_name(), target.triple());
        }
    }
}
