//! The commands about etcdutl itself: `version`, `help` and `completion`.

use crate::{
    args::{Command, Failure, Invocation, show_help},
    build_info,
    completion::completion_of,
    ctl::{API_VERSION, VERSION_NUMBER},
};

pub(super) static VERSION: Command = Command {
    run: Some(|invocation| Box::pin(show_version(invocation))),
    ..Command::new("version", "Shows the version of etcdutl and of the API")
};

async fn show_version(invocation: &mut Invocation) -> Result<(), Failure> {
    invocation.out.line(format_args!("etcdutl version: {VERSION_NUMBER}"));
    invocation.out.line(format_args!("API version: {API_VERSION}"));
    invocation.out.line(build_info::LINE);
    Ok(())
}

pub(super) static HELP: Command = Command {
    usage: "[command]",
    long: "Shows the help text of a command: etcdutl help [command] [subcommand].",
    run: Some(|invocation| Box::pin(show_help(invocation))),
    ..Command::new("help", "Help about any command")
};

pub(super) static COMPLETION: Command = completion_of!("etcdutl");
