//! Tests from the user's side: arguments, variables and files go in, settings or errors come out.

mod command_line;
mod effects;
mod environment;
mod errors;
mod extras;
mod file;
mod help;
mod legacy;
mod reference;
mod releases;
mod rules;
mod table;
mod yaml;

use crate::{Config, Exit, Flag, Table};

/// Reads a command line, given without the program's name, and variables as `NAME=value`.
fn load(args: &[&str], env: &[&str]) -> Result<Config, Exit> {
    let args: Vec<String> = ["etcd"].iter().chain(args).map(|arg| (*arg).to_owned()).collect();
    let variable = |text: &&str| {
        let (key, value) = text.split_once('=').expect("variables in tests have a value");
        (key.to_owned(), value.to_owned())
    };
    Config::load(&args, &env.iter().map(variable).collect::<Vec<_>>()).map(|(config, ())| config)
}

fn find(name: &str) -> Option<&'static Flag> {
    Table::default().find(name)
}

/// Reads a file with the given text.
fn load_file(text: &str) -> Result<Config, Exit> {
    let dir = tempfile::tempdir().expect("a temporary folder");
    let path = dir.path().join("conf.yml");
    std::fs::write(&path, text).expect("the folder is writable");
    load(&["--config-file", path.to_str().expect("the folder has a plain name")], &[])
}

/// The `error` field of the last log line.
fn reason(exit: &Exit) -> String {
    let last = exit.log.last().expect("a log line");
    assert_eq!((last.message.as_str(), last.fields[0].0), ("failed to verify flags", "error"), "{exit:?}");
    last.fields[0].1.as_str().unwrap_or_default().to_owned()
}

/// Messages and first fields of the deferred log lines.
fn notices(config: &Config) -> Vec<String> {
    let field = |value: &serde_json::Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let notice = |notice: &oxetcd_logging::Notice| {
        let first = notice
            .fields
            .iter()
            .find(|(name, _)| !name.starts_with("terminal."))
            .map_or(String::new(), |(_, value)| format!(": {}", field(value)));
        format!("{}{first}", notice.message)
    };
    config.notices.iter().map(notice).collect()
}
