//! Resolves an argument list to a command.

use super::{Command, Flag, UsageError};

/// A resolved command and its remaining arguments.
#[derive(Debug)]
pub struct Found {
    /// The root first, the command last.
    pub path: Vec<&'static Command>,
    /// Flags, their values, and positional arguments.
    pub args: Vec<Vec<u8>>,
}

impl Found {
    /// The command itself.
    pub fn command(&self) -> &'static Command {
        self.path[self.path.len() - 1]
    }

    /// The command's full name: `etcdctl lease grant`.
    pub fn full_name(&self) -> String {
        full_name(&self.path)
    }
}

pub(super) fn full_name(path: &[&'static Command]) -> String {
    path.iter().map(|command| command.name).collect::<Vec<_>>().join(" ")
}

/// A command's local and inherited flags, and `-h`.
pub(super) fn flags_of<'a>(path: &'a [&'static Command]) -> impl Iterator<Item = &'static Flag> + 'a {
    let own = path.last().into_iter().flat_map(|command| command.flags);
    let shared = path.iter().rev().flat_map(|command| command.shared_flags);
    own.chain(shared).copied().chain([&super::parse::HELP])
}

/// Finds the command that `args` name.
///
/// # Errors
/// [`UsageError::UnknownCommand`] if the root has no such subcommand.
pub fn find_command(root: &'static Command, args: &[Vec<u8>]) -> Result<Found, UsageError> {
    let mut found = Found { path: vec![root], args: args.to_vec() };
    loop {
        let command = found.command();
        let Some(at) = words(&found.path, &found.args).next() else { break };
        let word = found.args[at].clone();
        let Some(next) = command.commands.iter().find(|c| c.name.as_bytes() == word).copied().or_else(|| {
            // A unique prefix is accepted.
            let mut matches = command.commands.iter().filter(|c| c.name.as_bytes().starts_with(&word));
            matches.next().filter(|_| matches.next().is_none()).copied()
        }) else {
            break;
        };
        found.args.remove(at);
        found.path.push(next);
    }
    if let ([root], Some(at)) = (&found.path[..], words(&found.path, &found.args).next()) {
        let word = &found.args[at];
        let suggestions = suggestions(root, word);
        return Err(UsageError::UnknownCommand { name: word.clone(), program: root.name, suggestions });
    }
    Ok(found)
}

/// Indices of the positional arguments. An unknown flag is assumed to take a value.
fn words<'a>(path: &'a [&'static Command], args: &'a [Vec<u8>]) -> impl Iterator<Item = usize> + 'a {
    let takes_next = |name: &[u8]| {
        let known = flags_of(path).find(|flag| flag.name.as_bytes() == name);
        known.is_none_or(Flag::takes_next)
    };
    let short_takes_next = |name: u8| {
        let known = flags_of(path).find(|flag| flag.short == Some(char::from(name)));
        known.is_none_or(Flag::takes_next)
    };
    let mut at = 0;
    std::iter::from_fn(move || {
        while let Some(arg) = args.get(at) {
            at += 1;
            match arg.as_slice() {
                b"--" => at = args.len(),
                [b'-', b'-', name @ ..] => at += usize::from(!name.contains(&b'=') && takes_next(name)),
                [b'-', name] => at += usize::from(*name != b'=' && short_takes_next(*name)),
                [b'-', ..] | [] => {}
                _ => return Some(at - 1),
            }
        }
        None
    })
}

fn suggestions(command: &Command, word: &[u8]) -> Vec<&'static str> {
    let typed = String::from_utf8_lossy(word).to_ascii_lowercase();
    let near = |c: &&&Command| c.name.starts_with(&typed) || strsim::levenshtein(&typed, c.name) <= 2;
    command.commands.iter().filter(near).map(|c| c.name).collect()
}
