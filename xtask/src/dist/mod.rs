//! `cargo xtask dist`: a tarball, a Debian package and a container image, all with the files of [`contents`].

mod contents;
mod deb;
mod image;
mod man;
mod notices;
mod programs;
mod tree;

pub(crate) use notices::notices;

use crate::{build, command, paths};
use anyhow::{Context, Result};
use clap::{Args, ValueEnum};
use programs::{Programs, Target};
use rustix::{fs::Mode, process::umask};
use std::{
    fs,
    path::{Path, PathBuf},
};
use tree::Tree;

const VERSION: &str = env!("CARGO_PKG_VERSION");

#[derive(Args)]
pub(crate) struct Options {
    /// Package statically linked binaries for this target, instead of programs for this machine. Building
    /// them needs cargo-zigbuild; another architecture also needs qemu-user.
    #[arg(long, value_name = "TRIPLE")]
    target: Option<Target>,
    /// Directory with etcd, etcdctl and etcdutl; by default they are built with the `dist` profile.
    #[arg(long)]
    programs: Option<PathBuf>,
    /// File with the licence notices of the programs' dependencies; by default Cargo lists those of the
    /// default features.
    #[arg(long, value_name = "FILE")]
    notices: Option<PathBuf>,
    /// Packages to build, comma-separated.
    #[arg(long, value_delimiter = ',', default_value = "tar,image,deb")]
    format: Vec<Format>,
    /// Output directory; target/packages by default.
    #[arg(long)]
    out: Option<PathBuf>,
}

#[derive(Clone, Copy, ValueEnum)]
enum Format {
    Tar,
    Deb,
    Image,
}

pub(crate) fn run(options: &Options) -> Result<()> {
    let dir = match (&options.programs, options.target) {
        (Some(dir), _) => dir.clone(),
        (None, Some(target)) => build::cross(&target.triple())?,
        (None, None) => build::dist()?,
    };
    let notices = match &options.notices {
        Some(file) => fs::read_to_string(file).with_context(|| format!("cannot read {}", file.display()))?,
        None => notices(options.target.map(Target::triple).as_deref())?,
    };
    let programs = Programs { dir, target: options.target, notices };
    let out = options.out.clone().unwrap_or_else(|| paths::target().join("packages"));
    fs::create_dir_all(&out).with_context(|| format!("cannot create {}", out.display()))?;
    // Modes in the packages must not depend on the builder's settings.
    umask(Mode::WGRP | Mode::WOTH);
    for format in &options.format {
        let package = match format {
            Format::Tar => tarball(&programs, &out),
            Format::Deb => deb::make(&programs, &out),
            Format::Image => image::make(&programs, &out),
        };
        println!("{}", package?.display());
    }
    Ok(())
}

fn name(programs: &Programs) -> String {
    format!("oxetcd-{VERSION}-{}", programs.platform())
}

fn tarball(programs: &Programs, out: &Path) -> Result<PathBuf> {
    let tree = Tree::new()?;
    let name = name(programs);
    let layout = contents::Layout { prefix: &name, etc: &format!("{name}/etc"), local: true };
    contents::install(programs, &tree, &layout)?;
    let file = out.join(format!("{name}.tar.gz"));
    command::output_of(tree.tar("-czf", &file, 0).arg(name))?;
    Ok(file)
}
