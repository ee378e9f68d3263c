//! `snapshot`: what can be done with the copies of stores that `etcdctl snapshot save` makes.

use super::{restore::RESTORE, status::STATUS};
use crate::args::Command;

pub(super) static SNAPSHOT: Command = Command {
    usage: "<subcommand>",
    commands: &[&RESTORE, &STATUS],
    ..Command::new("snapshot", "Inspects snapshots, and restores them to data dirs")
};
