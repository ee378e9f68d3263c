//! Runs other programs, and names them in output and errors.

use anyhow::{Context, Result, ensure};
use std::{
    env,
    process::{Command, Stdio},
};

/// A cargo command that runs in the checkout, with the cargo that started this process.
pub(crate) fn cargo(arguments: &[&str]) -> Command {
    let mut command = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.args(arguments).current_dir(crate::paths::root());
    // `cargo run` describes xtask in these. ring's build script watches them, and would be rebuilt with all
    // its dependents.
    for (name, _) in env::vars_os() {
        if name
            .to_str()
            .is_some_and(|name| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_"))
        {
            command.env_remove(name);
        }
    }
    command
}

/// Wraps `command` so that it and its children get only CPU time that nothing else wants. Keeps its
/// arguments, environment variables and directory.
pub(crate) fn at_idle_priority(command: Command) -> Command {
    // With `nice` alone, a thread may finish its time slice while a server waits.
    let has_chrt = output_of(Command::new("chrt").args(["--idle", "0", "true"])).is_ok();
    let (program, arguments) = if has_chrt { ("chrt", ["--idle", "0"]) } else { ("nice", ["-n", "19"]) };
    let mut wrapped = Command::new(program);
    wrapped.args(arguments).arg(command.get_program());
    with_settings_of(&command, wrapped)
}

/// Gives `wrapped` the arguments, environment variables and directory of `command`.
pub(crate) fn with_settings_of(command: &Command, mut wrapped: Command) -> Command {
    wrapped.args(command.get_args());
    for (name, value) in command.get_envs() {
        match value {
            Some(value) => wrapped.env(name, value),
            None => wrapped.env_remove(name),
        };
    }
    if let Some(dir) = command.get_current_dir() {
        wrapped.current_dir(dir);
    }
    wrapped
}

/// Prints the command line, runs it, and fails if it fails.
pub(crate) fn run(command: &mut Command) -> Result<()> {
    eprintln!("+ {}", describe(command));
    run_silently(command)
}

/// Like [`run`], without printing the command line.
pub(crate) fn run_silently(command: &mut Command) -> Result<()> {
    let line = describe(command);
    let status = command.status().with_context(|| format!("cannot run {line}"))?;
    ensure!(status.success(), "{line}: {status}");
    Ok(())
}

/// Standard output of a command that must succeed.
pub(crate) fn output_of(command: &mut Command) -> Result<String> {
    let line = describe(command);
    let output = command.stdin(Stdio::null()).output().with_context(|| format!("cannot run {line}"))?;
    ensure!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

pub(crate) fn describe(command: &Command) -> String {
    let words = std::iter::once(command.get_program()).chain(command.get_args());
    let mut words: Vec<_> = words.map(|word| word.to_string_lossy()).collect();
    // A test command can name hundreds of tests.
    if words.len() > 60 {
        words.splice(20.., ["...".into()]);
    }
    words.join(" ")
}
