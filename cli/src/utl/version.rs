//! `version`: prints the version.

use crate::{
    args::{Command, Failure, Invocation},
    build_info,
    ctl::{API_VERSION, VERSION_NUMBER},
};

pub(super) static VERSION: Command = Command {
    run: Some(|invocation| Box::pin(run(invocation))),
    ..Command::new("version", "Shows the version of etcdutl and of the API")
};

async fn run(invocation: &mut Invocation) -> Result<(), Failure> {
    invocation.out.line(format_args!("etcdutl version: {VERSION_NUMBER}"));
    invocation.out.line(format_args!("API version: {API_VERSION}"));
    invocation.out.line(build_info::LINE);
    Ok(())
}
