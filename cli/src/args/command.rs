//! Declarative command definitions.

use super::{Failure, Flag, Invocation};
use std::{future::Future, pin::Pin};

/// A command's handler. Wrap an async function `run` as `|invocation| Box::pin(run(invocation))`.
pub type Handler = for<'a> fn(&'a mut Invocation) -> Pin<Box<dyn Future<Output = Result<(), Failure>> + 'a>>;

/// A heading in the list of commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Group(pub &'static str);

/// A node in a program's command tree.
#[derive(Clone, Copy)]
pub struct Command {
    /// Its name.
    pub name: &'static str,
    /// The arguments in its usage line, without `[flags]`.
    pub usage: &'static str,
    /// A one-line description.
    pub about: &'static str,
    /// A longer description; may be empty.
    pub long: &'static str,
    /// Examples, indented; may be empty.
    pub example: &'static str,
    /// The heading under which its parent lists it.
    pub group: Option<Group>,
    /// Headings for its subcommands.
    pub groups: &'static [Group],
    /// Local flags.
    pub flags: &'static [&'static Flag],
    /// Flags that its subcommands inherit.
    pub shared_flags: &'static [&'static Flag],
    /// Whether `shared_flags` are left out of help texts.
    pub hide_shared: bool,
    /// Subcommands, in any order; help texts sort them.
    pub commands: &'static [&'static Command],
    /// The valid values of its single argument; empty if unrestricted.
    pub choices: &'static [&'static str],
    /// Its handler; `None` prints its help.
    pub run: Option<Handler>,
    /// The exit code after a mistake in its flags. It is 1 as in etcd, unless the command gives 1 another meaning.
    pub usage_exit_code: u8,
    /// The last line of every help text. Only the root's is used.
    pub footer: &'static str,
}

impl Command {
    /// A command without flags, subcommands or handler.
    pub const fn new(name: &'static str, about: &'static str) -> Self {
        Command {
            name,
            usage: "",
            about,
            long: "",
            example: "",
            group: None,
            groups: &[],
            flags: &[],
            shared_flags: &[],
            hide_shared: false,
            commands: &[],
            choices: &[],
            run: None,
            usage_exit_code: 1,
            footer: "",
        }
    }

    /// Stands for a command of an extra that this build lacks. It fails with `about`, which names the feature.
    pub const fn not_built(name: &'static str, about: &'static str) -> Self {
        let refuse: Handler = |invocation| {
            let about = invocation.path.last().map_or("", |command| command.about);
            Box::pin(async move { Err(Failure::new(crate::exit::BAD_FEATURE, about)) })
        };
        Command { run: Some(refuse), ..Command::new(name, about) }
    }
}

impl std::fmt::Debug for Command {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Command").field(&self.name).finish()
    }
}
