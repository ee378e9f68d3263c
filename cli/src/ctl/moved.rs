//! Commands of older releases that are etcdutl's now.

use super::ETCDCTL;
use crate::{args, exit, print::Output};

/// The command that is left, and the argument that it no longer takes.
const MOVED: [(&str, &str); 3] = [("snapshot", "restore"), ("snapshot", "status"), ("defrag", "--data-dir")];

/// Runs etcdctl, and returns the exit code. A command that has moved fails and names its new place.
pub async fn run(arguments: Vec<Vec<u8>>, out: Output) -> u8 {
    let Some((command, argument)) = moved(&arguments) else {
        return args::run(&ETCDCTL, arguments, out).await;
    };
    eprintln!("Error: this command has moved: use `etcdutl {command} {argument}`");
    exit::ERROR
}

fn moved(arguments: &[Vec<u8>]) -> Option<(&'static str, &'static str)> {
    let found = args::find(&ETCDCTL, arguments).ok()?;
    let is_given = |word: &str| {
        found.args.iter().any(|given| given.split(|byte| *byte == b'=').next() == Some(word.as_bytes()))
    };
    MOVED.into_iter().find(|(command, argument)| found.command().name == *command && is_given(argument))
}
