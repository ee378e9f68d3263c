//! Prints errors: for scripts as etcd's tools do, and for a person with a hint instead of log lines and the
//! list of flags.

use super::{
    Command, Kind, UsageError,
    find::{flags_of, full_name},
    help::usage_text,
};
use crate::{connectivity, exit, failure::Failure, log, remedy};
use oxetcd_gotext::{
    flags::PflagError::{MissingShorthandValue, MissingValue, Unknown, UnknownShorthand},
    hint,
};

/// Prints an error in the command line of the command at the end of `path`.
pub(super) fn usage_error(path: &[&'static Command], error: &UsageError) {
    if let UsageError::UnknownCommand { name, program, .. } = error {
        err!("Error: {error}\nRun '{program} --help' for usage.\n");
        if let Some(other) = intended_command(path, &String::from_utf8_lossy(name)) {
            remedy::show(&format!("did you mean `{other}`?"));
        }
    } else {
        let advice = flag_hint(path, error);
        let message = match &advice {
            // A script's log must show the expected form too.
            Some(form) if matches!(error, UsageError::InvalidValue { .. }) && !hint::is_enabled() => {
                format!("{error}\nHint: {form}")
            }
            _ => error.to_string(),
        };
        with_usage(path, &message, advice);
    }
}

/// Prints `message` and the command's usage. A person gets `advice` instead, or else the usage in one line.
pub(crate) fn with_usage(path: &[&'static Command], message: &str, advice: Option<String>) {
    if hint::is_enabled() {
        errln!("Error: {message}");
        remedy::show(&advice.unwrap_or_else(|| synopsis(path)));
    } else {
        err!("Error: {message}\n{}\n", usage_text(path));
    }
}

/// Tells a person why a group of commands has only printed its help, which cobra does for an unknown
/// subcommand.
pub(super) fn unknown_subcommand(path: &[&'static Command], word: &str) {
    let group = full_name(path);
    let names = path[path.len() - 1].commands.iter().map(|command| command.name);
    let similar = || hint::closest(word, names).map(|name| format!("{group} {name}"));
    let other = intended_command(path, word).or_else(similar);
    let question = other.map(|other| format!("; did you mean `{other}`?")).unwrap_or_default();
    remedy::show(&format!("`{group}` has no command {word:?}{question}"));
}

/// Prints the failure of a command that has run.
pub(super) fn failure(path: &[&'static Command], failure: Failure) {
    let last_call = log::last_failed_call();
    log::show_failed_calls();
    let unreachable = connectivity::failures();
    if let Some(message) = &failure.message {
        match unreachable.as_ref().filter(|_| failure.is_timeout) {
            Some(causes) => errln!("Error: {message}: {causes}"),
            None => errln!("Error: {}", remedy::readable(message)),
        }
    }
    if let Some(outcome) = &failure.outcome {
        errln!("{outcome}");
    }
    let advice = if failure.is_timeout { remedy::of_timeout() } else { failure.hint };
    // Commands that ask each member report only a timeout, whose cause was in the log lines that a person
    // does not get.
    if let Some(causes) = unreachable.filter(|_| !last_call.is_empty() && !failure.is_timeout) {
        remedy::show(&format!("cannot reach {causes}"));
    }
    if let Some(advice) = remedy::wrong_port(&last_call).or(advice) {
        remedy::show(advice);
    } else if failure.code == exit::BAD_ARGS {
        remedy::show(&synopsis(path));
    }
}

fn synopsis(path: &[&'static Command]) -> String {
    match (full_name(path), path[path.len() - 1].usage) {
        (name, "") => format!("see `{name} --help`"),
        (name, usage) => format!("the usage is `{name} {usage}`; --help says more"),
    }
}

fn flag_hint(path: &[&'static Command], error: &UsageError) -> Option<String> {
    let names = || flags_of(path).map(|flag| flag.name);
    let flag = match error {
        UsageError::Flag(Unknown(typed)) if typed == "version" => {
            return Some(format!("did you mean `{} version`?", path[0].name));
        }
        UsageError::Flag(Unknown(typed)) => {
            return Some(hint::unknown_flag(&full_name(path), typed, names()));
        }
        UsageError::Flag(UnknownShorthand(_, group)) => {
            return Some(match hint::closest(group.split('=').next()?, names()) {
                Some(name) => format!("did you mean --{name}?"),
                None => {
                    "put `--` before arguments that begin with a hyphen; --help lists the flags".to_owned()
                }
            });
        }
        UsageError::Flag(MissingValue(name)) => flags_of(path).find(|flag| flag.name == *name)?,
        UsageError::Flag(MissingShorthandValue(letter)) => {
            flags_of(path).find(|flag| flag.short == Some(*letter))?
        }
        UsageError::InvalidValue { flag: shown, .. } => {
            flags_of(path).find(|flag| shown.ends_with(&format!("--{}", flag.name)))?
        }
        _ => return None,
    };
    let value = match flag.kind {
        Kind::Bool => hint::BOOLEAN,
        Kind::Int => hint::INTEGER,
        Kind::Uint => hint::UNSIGNED,
        Kind::Duration => hint::DURATION,
        Kind::Text | Kind::List => "a value",
    };
    Some(format!("--{} takes {value}: {}", flag.name, flag.help))
}

/// Commands of the v2 API, of other stores and of another group, and their equivalents.
const EQUIVALENTS: [(&[&str], &str); 6] = [
    (&["etcdctl set", "etcdctl mk", "etcdctl update"], "etcdctl put"),
    (&["etcdctl rm", "etcdctl rmdir", "etcdctl delete", "etcdctl remove"], "etcdctl del"),
    (&["etcdctl list", "etcdctl keys"], "etcdctl ls"),
    (&["etcdctl status", "etcdctl health"], "etcdctl endpoint status"),
    (&["etcdctl backup", "etcdutl backup", "etcdutl snapshot save"], "etcdctl snapshot save"),
    (&["etcdctl restore", "etcdutl restore"], "etcdutl snapshot restore"),
];

/// The commands that only one program has. Reading the command trees instead would link each program into the
/// other.
const OWNERS: [(&str, &str); 3] = [
    ("etcd", "check-config check-move gateway grpc-proxy"),
    ("etcdutl", "archive convert hashkv migrate migrate-v2 recover"),
    (
        "etcdctl",
        "alarm auth check client cluster-health compaction del doctor downgrade elect endpoint get history import lease \
         limit lock ls make-mirror member move-leader options put role rollback top txn user watch",
    ),
];

/// The command that was probably meant by `word`, which the command at the end of `path` does not know.
fn intended_command(path: &[&'static Command], word: &str) -> Option<String> {
    let typed = format!("{} {word}", full_name(path));
    if let Some((_, equivalent)) = EQUIVALENTS.iter().find(|(wrong, _)| wrong.contains(&&*typed)) {
        return Some((*equivalent).to_owned());
    }
    let (program, _) = OWNERS.iter().find(|(_, commands)| commands.split(' ').any(|name| name == word))?;
    (path.len() == 1).then(|| format!("{program} {word}"))
}
