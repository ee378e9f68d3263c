//! The commands about etcdctl itself: `version`, `options`, `help` and `completion`.

use crate::{
    args::{Command, Failure, Invocation, flag_lines, show_help},
    build_info,
    completion::completion_of,
    ctl::{UTILITY, global},
};

/// The etcd version that this program is compatible with.
pub(crate) const VERSION_NUMBER: &str = "3.7.5";
/// The version of the API.
pub(crate) const API_VERSION: &str = "3.7";

pub(super) static VERSION: Command = Command {
    group: Some(UTILITY),
    run: Some(|invocation| Box::pin(show_version(invocation))),
    ..Command::new("version", "Shows the version of etcdctl and of the API")
};

async fn show_version(invocation: &mut Invocation) -> Result<(), Failure> {
    invocation.out.line(format_args!("etcdctl version: {VERSION_NUMBER}"));
    invocation.out.line(format_args!("API version: {API_VERSION}"));
    invocation.out.line(build_info::LINE);
    Ok(())
}

pub(super) static OPTIONS: Command = Command {
    group: Some(UTILITY),
    run: Some(|invocation| Box::pin(show_options(invocation))),
    ..Command::new("options", "Shows the global flags")
};

async fn show_options(invocation: &mut Invocation) -> Result<(), Failure> {
    invocation.out.write(b"The following options can be passed to any command:\n\n");
    invocation.out.write(flag_lines(global::ALL).as_bytes());
    Ok(())
}

pub(super) static HELP: Command = Command {
    usage: "[command]",
    group: Some(UTILITY),
    long: "Shows the help text of a command: etcdctl help [command] [subcommand].",
    run: Some(|invocation| Box::pin(show_help(invocation))),
    ..Command::new("help", "Help about any command")
};

pub(super) static COMPLETION: Command = Command { group: Some(UTILITY), ..completion_of!("etcdctl") };
