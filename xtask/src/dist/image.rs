//! The container image, in the format of `docker save`. Making it needs no container engine and no base
//! image.

use super::{
    VERSION,
    contents::{self, Layout},
    programs::{NAMES, Programs},
    tree::Tree,
};
use crate::command::output_of;
use anyhow::{Context, Result};
use serde_json::{Value, json};
use std::{
    path::{Path, PathBuf},
    process::Command,
};

const USER: u32 = 999;
const DATA: &str = "var/lib/etcd";
/// Where Debian and Fedora keep the system's CA certificates.
const CA_BUNDLES: [&str; 2] = ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt"];
/// Debian's licence notices for the system libraries and CA certificates, and the texts that they refer to.
const SYSTEM_NOTICES: [&str; 5] = [
    "/usr/share/doc/libc6/copyright",
    "/usr/share/doc/libgcc-s1/copyright",
    "/usr/share/doc/ca-certificates/copyright",
    "/usr/share/common-licenses/LGPL-2.1",
    "/usr/share/common-licenses/GPL-3",
];

pub(super) fn make(programs: &Programs, out: &Path) -> Result<PathBuf> {
    let root = file_system(programs)?;
    let archive = Tree::new()?;
    let layer = archive.place("layer.tar")?;
    output_of(root.tar("-cf", &layer, 0).args(["--exclude", DATA, "."]))?;
    output_of(root.tar("-rf", &layer, USER).arg(format!("./{DATA}")))?;
    let sum = output_of(Command::new("sha256sum").arg(&layer))?;
    let digest = sum.split_whitespace().next().context("sha256sum printed nothing")?;
    archive.write("config.json", &config(programs.oci_arch(), digest).to_string())?;
    let tags = ["latest", VERSION].map(|tag| format!("oxetcd:{tag}"));
    let manifest = json!([{"Config": "config.json", "RepoTags": tags, "Layers": ["layer.tar"]}]);
    archive.write("manifest.json", &manifest.to_string())?;
    let file = out.join(format!("{}.image.tar", super::name(programs)));
    output_of(archive.tar("-cf", &file, 0).args(["manifest.json", "config.json", "layer.tar"]))?;
    Ok(file)
}

fn file_system(programs: &Programs) -> Result<Tree> {
    let root = Tree::new()?;
    contents::install(programs, &root, &Layout { prefix: "usr/local", etc: "etc", local: true })?;
    for name in NAMES.iter().filter(|_| !programs.is_static()) {
        // Cargo's search path must not decide where libraries lie in the image.
        let needed =
            output_of(Command::new("ldd").arg(programs.dir.join(name)).env_remove("LD_LIBRARY_PATH"))?;
        for library in needed.split_whitespace().filter(|word| word.starts_with('/')) {
            // The image has no ld.so.cache, so the loader searches only its default directories.
            let place = match library.rsplit_once('/') {
                Some((dir, name)) if !dir.starts_with("/lib") && !dir.starts_with("/usr/lib") => {
                    format!("/usr/lib/{name}")
                }
                _ => library.to_owned(),
            };
            root.copy(Path::new(library), &place, 0o755)?;
        }
    }
    let bundle = CA_BUNDLES.iter().map(Path::new).find(|path| path.exists());
    root.copy(bundle.context("the image needs the package ca-certificates")?, CA_BUNDLES[0], 0o644)?;
    for notice in SYSTEM_NOTICES.into_iter().filter(|notice| Path::new(notice).exists()) {
        root.copy(Path::new(notice), notice, 0o644)?;
    }
    root.write("etc/passwd", &format!("root:x:0:0::/:\netcd:x:{USER}:{USER}::/{DATA}:\n"))?;
    root.write("etc/group", &format!("root:x:0:\netcd:x:{USER}:\n"))?;
    root.write("etc/nsswitch.conf", "hosts: files dns\n")?;
    root.folder("tmp", 0o1777)?;
    root.folder(DATA, 0o700)?;
    Ok(root)
}

/// The same settings as in packaging/Dockerfile.
fn config(architecture: &str, layer_digest: &str) -> Value {
    json!({
        "architecture": architecture,
        "os": "linux",
        "rootfs": {"type": "layers", "diff_ids": [format!("sha256:{layer_digest}")]},
        "history": [{"created_by": "cargo xtask dist"}],
        "config": {
            "User": format!("{USER}:{USER}"),
            "Env": ["PATH=/usr/local/bin"],
            "WorkingDir": format!("/{DATA}"),
            "Volumes": {format!("/{DATA}"): {}},
            "ExposedPorts": {"2379/tcp": {}, "2380/tcp": {}},
            "Entrypoint": ["etcd"],
            "Cmd": ["--container-defaults"],
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_images_set_nothing_that_conflicts_with_a_variable() {
        let dockerfile = std::fs::read_to_string(crate::paths::root().join("packaging/Dockerfile")).unwrap();
        let command = dockerfile.lines().find_map(|line| line.strip_prefix("CMD ")).unwrap();
        for command in [command, &config("", "")["config"]["Cmd"].to_string()] {
            assert_eq!(command, r#"["--container-defaults"]"#);
        }
    }
}
