//! The two command line syntaxes of etcd's programs, with their error messages. Scripts depend on both, and no
//! Rust library reads either.
//!
//! * **Go's `flag` package** is used by `etcd` and by etcdctl's v2 mode. A flag has one hyphen or two. The flags
//!   end at `--` or at the first positional argument.
//! * **pflag** is used by `etcdctl`, `etcdutl` and the proxies. A name has two hyphens, and one hyphen begins a
//!   group of one-letter flags. Flags may stand anywhere before `--`.
//!
//! In both, the value follows `=` or is the next argument, but a boolean flag takes a value only after `=`.
//!
//! The parsers know no flags and no types. The caller's `find` looks a flag up, and its `redact` hides the
//! password in an argument that an error quotes.

use crate::quote::quote;

/// A flag that the caller has looked up, and whether it is boolean. `None` if there is no such flag.
pub type Found<F> = Option<(F, bool)>;

/// An occurrence of a flag.
#[derive(Debug)]
pub struct Given<'a, F> {
    /// What the look-up returned.
    pub flag: F,
    /// Its name as it was typed, without hyphens.
    pub name: String,
    /// Its value; `true` for a boolean flag without one.
    pub value: &'a [u8],
}

/// A syntax error of Go's `flag` package.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FlagError {
    /// This argument is like `---name` or `-=x`.
    #[error("bad flag syntax: {0}")]
    Syntax(String),
    /// There is no flag of this name.
    #[error("flag provided but not defined: -{0}")]
    Unknown(String),
    /// The flag of this name needs a value, and is the last argument.
    #[error("flag needs an argument: -{0}")]
    MissingValue(String),
}

/// Takes the next flag off `args`, as Go's `flag` package does. `None` ends the flags, and `args` then holds
/// the positional arguments.
///
/// # Errors
/// See [`FlagError`].
pub fn next_flag<'a, F>(
    args: &mut &'a [impl AsRef<[u8]>],
    find: impl Fn(&str) -> Found<F>,
    redact: fn(&str) -> String,
) -> Result<Option<Given<'a, F>>, FlagError> {
    let argument = args.first().map(AsRef::as_ref).unwrap_or_default();
    let Some(body) = argument.strip_prefix(b"-").filter(|body| !body.is_empty()) else { return Ok(None) };
    *args = &args[1..];
    let body = body.strip_prefix(b"-").unwrap_or(body);
    match body {
        [] => return Ok(None),
        [b'-' | b'=', ..] => return Err(FlagError::Syntax(redact(&String::from_utf8_lossy(argument)))),
        _ => {}
    }
    let mut parts = body.splitn(2, |byte| *byte == b'=');
    let name = String::from_utf8_lossy(parts.next().unwrap_or_default()).into_owned();
    let Some((flag, is_boolean)) = find(&name) else { return Err(FlagError::Unknown(name)) };
    let value = match parts.next() {
        Some(value) => value,
        None if is_boolean => b"true",
        None => args.split_off_first().ok_or_else(|| FlagError::MissingValue(name.clone()))?.as_ref(),
    };
    Ok(Some(Given { flag, name, value }))
}

/// A syntax error of pflag.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PflagError {
    /// This argument starts with `---` or `--=`.
    #[error("bad flag syntax: {0}")]
    Syntax(String),
    /// There is no flag of this name.
    #[error("unknown flag: --{0}")]
    Unknown(String),
    /// The flag of this name needs a value, and is the last argument.
    #[error("flag needs an argument: --{0}")]
    MissingValue(String),
    /// There is no flag of this letter. The text is the argument from that letter on.
    #[error("unknown shorthand flag: '{}' in -{}", escape_rune(*.0), .1)]
    UnknownShorthand(char, String),
    /// The flag of this letter needs a value, and ends the last argument.
    #[error("flag needs an argument: '{0}' in -{0}")]
    MissingShorthandValue(char),
}

/// The arguments that are not flags.
#[derive(Debug, Default)]
pub struct Positional {
    /// All of them, in order.
    pub args: Vec<Vec<u8>>,
    /// How many stand before `--`, if that is given.
    pub before_dashes: Option<usize>,
}

/// Parses `args` as pflag does, and calls `set` with each flag and its value.
///
/// # Errors
/// The first syntax error, or error of `set`.
pub fn parse_pflags<F, E: From<PflagError>>(
    mut args: &[impl AsRef<[u8]>],
    find: impl Fn(&str) -> Found<F>,
    find_shorthand: impl Fn(char) -> Found<F>,
    redact: fn(&str) -> String,
    mut set: impl FnMut(F, &[u8]) -> Result<(), E>,
) -> Result<Positional, E> {
    let mut positional = Positional::default();
    while let [argument, following @ ..] = args {
        match argument.as_ref() {
            // Apart from its messages, a name is parsed as by the `flag` package.
            [b'-', b'-', ..] => match next_flag(&mut args, &find, redact) {
                Ok(Some(given)) => set(given.flag, given.value)?,
                Ok(None) => {
                    positional.before_dashes = Some(positional.args.len());
                    positional.args.extend(following.iter().map(|argument| argument.as_ref().to_vec()));
                    break;
                }
                Err(FlagError::Syntax(argument)) => return Err(PflagError::Syntax(argument).into()),
                Err(FlagError::Unknown(name)) => return Err(PflagError::Unknown(name).into()),
                Err(FlagError::MissingValue(name)) => return Err(PflagError::MissingValue(name).into()),
            },
            [b'-', letters @ ..] if !letters.is_empty() => {
                args = following;
                let mut letters = letters;
                while let Some((flag, value)) =
                    next_shorthand(&mut letters, &mut args, &find_shorthand, redact)?
                {
                    set(flag, value)?;
                }
            }
            argument => {
                args = following;
                positional.args.push(argument.to_vec());
            }
        }
    }
    Ok(positional)
}

/// Takes the next flag off a group of `letters`. A value is the rest of the group, or else the first of `args`.
fn next_shorthand<'a, F>(
    letters: &mut &'a [u8],
    args: &mut &'a [impl AsRef<[u8]>],
    find: impl Fn(char) -> Found<F>,
    redact: fn(&str) -> String,
) -> Result<Option<(F, &'a [u8])>, PflagError> {
    let group = std::mem::take(letters);
    let [letter, tail @ ..] = group else { return Ok(None) };
    let letter = char::from(*letter);
    let unknown = || PflagError::UnknownShorthand(letter, redact(&String::from_utf8_lossy(group)));
    let (flag, is_boolean) = find(letter).ok_or_else(unknown)?;
    let value = match tail {
        [b'=', value @ ..] if !value.is_empty() => value,
        _ if is_boolean => {
            *letters = tail;
            b"true"
        }
        [] => args.split_off_first().ok_or(PflagError::MissingShorthandValue(letter))?.as_ref(),
        value => value,
    };
    Ok(Some((flag, value)))
}

/// Escapes a character as Go does between single quotes.
fn escape_rune(c: char) -> String {
    match c {
        '\'' => "\\'".to_owned(),
        '"' => "\"".to_owned(),
        c => quote(c.to_string()).trim_matches('"').to_owned(),
    }
}
