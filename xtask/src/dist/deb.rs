//! The Debian package.

use super::{
    VERSION,
    contents::{self, Layout},
    programs::{NAMES, Programs},
    tree::Tree,
};
use crate::{command::output_of, paths};
use anyhow::{Context, Result};
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

pub(super) fn make(programs: &Programs, out: &Path) -> Result<PathBuf> {
    let tree = Tree::new()?;
    contents::install(programs, &tree, &Layout { prefix: "usr", etc: "etc", local: false })?;
    // Slim systems tell dpkg to leave out every document but this one.
    let licence = fs::read_to_string(paths::root().join("LICENSE")).context("cannot read LICENSE")?;
    tree.write("usr/share/doc/oxetcd/copyright", &format!("{licence}\n{}", programs.notices))?;
    let (libraries, architecture) = if programs.is_static() {
        (String::new(), programs.oci_arch().to_owned())
    } else {
        let libraries =
            libraries(&tree).context("the Debian package needs dpkg-dev; --format tar,image does not")?;
        (libraries + ", ", output_of(Command::new("dpkg").arg("--print-architecture"))?.trim().to_owned())
    };
    let control = format!(
        "Package: oxetcd\nVersion: {VERSION}-1\nArchitecture: {architecture}\n\
         Maintainer: The oxetcd developers\nSection: database\nPriority: optional\n\
         Depends: {libraries}passwd\nConflicts: etcd-server, etcd-client, etcd\nProvides: etcd\n\
         Description: etcd, reimplemented in Rust\n The server etcd, and the tools etcdctl and etcdutl.\n"
    );
    tree.write("DEBIAN/control", &control)?;
    tree.write("DEBIAN/conffiles", "/etc/etcd/etcd.conf.yml\n")?;
    for script in ["postinst", "prerm"] {
        tree.copy(&paths::root().join("packaging").join(script), &format!("DEBIAN/{script}"), 0o755)?;
    }
    let file = out.join(format!("oxetcd_{VERSION}-1_{architecture}.deb"));
    let flags = ["--root-owner-group", "-Zgzip", "-z6", "--build"];
    output_of(Command::new("dpkg-deb").args(flags).arg(tree.root()).arg(&file))?;
    Ok(file)
}

/// The packages of the shared libraries that the programs need, with their lowest versions.
fn libraries(tree: &Tree) -> Result<String> {
    // dpkg-shlibdeps runs only in what looks like a source package.
    let source = Tree::new()?;
    source.write("debian/control", "Source: oxetcd\n")?;
    let programs = NAMES.map(|name| tree.root().join("usr/bin").join(name));
    // A compiler that was installed beside Debian's may have its own libgcc, which belongs to no package.
    let triple = output_of(Command::new("dpkg-architecture").arg("-qDEB_HOST_MULTIARCH"))?;
    let flags = ["-O".to_owned(), format!("-l/usr/lib/{}", triple.trim())];
    let found =
        output_of(Command::new("dpkg-shlibdeps").args(flags).args(programs).current_dir(source.root()))?;
    Ok(found.trim().strip_prefix("shlibs:Depends=").context("dpkg-shlibdeps names no library")?.to_owned())
}
