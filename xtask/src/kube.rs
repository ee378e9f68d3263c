//! `cargo xtask kube`: regenerates the schemas of `oxetcd-kube`, and runs its test on Kubernetes' samples, which `cargo test`
//! leaves out because it needs Go.

use crate::{command, paths, selected_tests::Tests};
use anyhow::{Result, ensure};
use clap::Args;
use std::{fs, process::Command};

const TEST: &str = "the_samples_of_kubernetes_decode_to_their_json_external";

#[derive(Args, Default)]
pub(crate) struct Options {
    /// Write the schemas, instead of comparing them.
    #[arg(long)]
    write: bool,
}

pub(crate) fn run(options: &Options) -> Result<()> {
    let folder = paths::root().join("common/kube");
    let generate = |arguments: &[&str]| {
        command::output_of(
            Command::new("go").args(["run", "."]).args(arguments).current_dir(folder.join("generate")),
        )
    };
    let (path, schemas) = (folder.join("src/schema.txt"), generate(&[])?);
    if options.write {
        fs::write(&path, &schemas)?;
    }
    ensure!(
        fs::read_to_string(&path)? == schemas,
        "{} is outdated: run `cargo xtask kube --write`",
        path.display()
    );
    // `--workspace` reuses the build of the tests; selecting one crate would rebuild.
    let mut test =
        command::cargo(&["test", "--quiet", "--workspace", "--test", "kube", "--", TEST, "--nocapture"]);
    test.env("OXETCD_KUBE_SAMPLES", generate(&["-samples"])?.trim());
    Tests::External.run(&mut test)
}
