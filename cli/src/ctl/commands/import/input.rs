//! Reads the source of an import, selects and renames its keys, and spools them.

use crate::{
    args::Failure,
    exit,
    go::quote::quote,
    print::{counted, one_line},
    progress,
    transfer::{self, Contents, FileProblem, InputError, Options, Problem, Record, Spool},
    waiting,
};
use bytes::Bytes;
use std::{
    ffi::OsStr,
    fs::File,
    io::{self, Read},
    os::unix::ffi::OsStrExt as _,
    path::Path,
};

/// `--prefix` and `--dest-prefix`, if given.
pub(super) struct Prefixes {
    pub(super) source: Option<Bytes>,
    pub(super) destination: Option<Bytes>,
    /// Whether the keys that the source lacks are deleted.
    pub(super) prunes: bool,
}

impl Prefixes {
    /// The key in the cluster; `None` if it is not selected. `exported` is the prefix in the file's header.
    fn apply(&self, key: Bytes, exported: Option<&Bytes>) -> Result<Option<Bytes>, Problem> {
        let Some(prefix) = self.source.as_ref().or(exported) else {
            return if self.destination.is_some() { Err(Problem::UnknownPrefix) } else { Ok(Some(key)) };
        };
        if let Some(exported) = exported.filter(|exported| self.prunes && !prefix.starts_with(exported)) {
            return Err(Problem::NarrowExport(exported.clone()));
        }
        match (key.strip_prefix(&prefix[..]), &self.destination) {
            (None, _) if self.source.is_some() => Ok(None),
            (_, None) => Ok(Some(key)),
            (None, Some(_)) => Err(Problem::OutsidePrefix { key, prefix: prefix.clone() }),
            (Some([]), Some(destination)) if destination.is_empty() => Err(Problem::EmptyKey),
            (Some(rest), Some(destination)) => Ok(Some([destination, rest].concat().into())),
        }
    }
}

/// Whether `path` is standard input, under any name.
pub(super) fn is_stdin(path: &[u8]) -> bool {
    let named = rustix::fs::stat(OsStr::from_bytes(path));
    let stdin = rustix::fs::fstat(io::stdin());
    path == b"-" || matches!((named, stdin), (Ok(a), Ok(b)) if (a.st_dev, a.st_ino) == (b.st_dev, b.st_ino))
}

/// Whether `path` names a directory.
pub(super) fn is_directory(path: &[u8]) -> bool {
    path != b"-" && Path::new(OsStr::from_bytes(path)).is_dir()
}

/// Reads the directory at `path`. Each key is `prefix` and a file's relative path.
pub(super) fn load_directory(path: &[u8], prefix: &[u8], max_value_bytes: usize) -> Result<Spool, Failure> {
    transfer::read_directory(Path::new(OsStr::from_bytes(path)), prefix, max_value_bytes)
        .map_err(|error| Failure::new(exit_code(&error), format!("{error}\nNothing was imported.")))
}

fn exit_code(error: &InputError) -> u8 {
    match error {
        InputError::Read(_)
        | InputError::Spool(_)
        | InputError::File { problem: FileProblem::Read(_) | FileProblem::BrokenLink, .. } => exit::IO,
        _ => exit::INVALID_INPUT,
    }
}

/// Reads the file at `path`, and prints its warnings.
pub(super) fn load(path: &[u8], options: Options, prefixes: &Prefixes) -> Result<(Spool, Contents), Failure> {
    let name = if path == b"-" { "standard input".to_owned() } else { one_line(path) };
    let refuse = |code, problem: &dyn std::fmt::Display| {
        Failure::new(code, format!("{name}: {problem}\nNothing was imported."))
    };
    let (spool, contents) =
        parse(path, options, prefixes).map_err(|error| refuse(exit_code(&error), &error))?;
    // First, because a wrong encoding also explains a prefix that matches nothing.
    for warning in contents.warnings() {
        errln!("Warning: {warning}");
    }
    if let Some(prefix) = prefixes.source.as_ref().filter(|_| spool.count() == 0) {
        let problem =
            format!("the prefix {} matches none of its {}", quote(prefix), counted(contents.keys, "key"));
        return Err(refuse(exit::INVALID_INPUT, &problem));
    }
    if contents.lacks_values() {
        return Err(refuse(
            exit::INVALID_INPUT,
            &"a response in it has no values, as after `get --keys-only`. To copy keys whose values are empty, use `etcdctl export`",
        ));
    }
    Ok((spool, contents))
}

fn parse(path: &[u8], options: Options, prefixes: &Prefixes) -> Result<(Spool, Contents), InputError> {
    let input: Box<dyn Read> = match path {
        b"-" => {
            waiting::for_input("the keys are read from the terminal; end them with Ctrl+D");
            Box::new(io::stdin().lock())
        }
        _ => Box::new(File::open(OsStr::from_bytes(path)).map_err(InputError::Read)?),
    };
    let mut spool = Spool::new()?;
    let bar = progress::counter("keys read");
    let contents = transfer::read(input, options, &mut |record, exported| {
        bar.inc(1);
        match prefixes.apply(record.key.clone(), exported).map_err(|problem| problem.at(record.line))? {
            Some(key) => spool.push(&Record { key, ..record }),
            None => Ok(()),
        }
    })?;
    spool.check_unique()?;
    Ok((spool, contents))
}
