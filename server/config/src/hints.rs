//! What a person at a terminal should do about an error in the settings.

use crate::{
    error::ConfigError,
    flag::{Flag, Kind},
    table::Table,
};
use oxetcd_gotext::{flags::FlagError, hint};

const COMMANDS: [&str; 4] = ["check-config", "check-move", "gateway", "grpc-proxy"];
/// The commands that etcdutl has, and etcdctl does not.
const OF_ETCDUTL: [&str; 6] = ["archive", "convert", "hashkv", "migrate", "migrate-v2", "recover"];

/// The `Hint:` line for `error`. `None` if no person reads it, or the message says enough.
pub(super) fn line(error: &ConfigError, table: Table) -> Option<String> {
    let text = match error {
        _ if !hint::is_enabled() => return None,
        ConfigError::Flag(FlagError::Unknown(name))
            if matches!(&**name, "port" | "host" | "bind" | "listen" | "addr") =>
        {
            "give --listen-client-urls and --advertise-client-urls, such as http://127.0.0.1:2379".to_owned()
        }
        ConfigError::Flag(FlagError::Unknown(name)) => {
            let working = table.flags().filter(|flag| flag.kind != Kind::Ignored);
            hint::unknown_flag("etcd", name, working.map(|flag| flag.name))
        }
        ConfigError::Flag(FlagError::MissingValue(flag)) => expected_value(table.find(flag)?),
        ConfigError::UnexpectedArgument(word) => unexpected_argument(word),
        ConfigError::ShadowedVariable(variable) => format!("leave the flag out, or run `unset {variable}`"),
        ConfigError::MissingAdvertiseClientUrls => {
            "add --advertise-client-urls with the URL at which clients reach this member".to_owned()
        }
        ConfigError::ListenUrlWithoutIp(_) => {
            "listen on an IP address of this host, and put its name into the advertised URL".to_owned()
        }
        _ => return None,
    };
    Some(format!("Hint: {text}\n"))
}

/// Says what `flag` takes, followed by its help, which names the unit.
pub(super) fn expected_value(flag: &Flag) -> String {
    format!("--{} takes {}. {}", flag.name, flag.kind.form(), flag.help)
}

fn unexpected_argument(word: &str) -> String {
    match word {
        "help" | "version" => format!("did you mean `etcd --{word}`?"),
        "true" | "false" => format!("a switch takes its value after an equals sign: --flag={word}"),
        _ if OF_ETCDUTL.contains(&word) => format!("did you mean `etcdutl {word}`?"),
        _ if word.ends_with(".yml") || word.ends_with(".yaml") => "name a file with --config-file".to_owned(),
        _ => match hint::closest(word, COMMANDS) {
            Some(command) => format!("did you mean `etcd {command}`?"),
            None => "`etcd` starts a member, and takes only flags; commands such as get and put belong to `etcdctl`".to_owned(),
        },
    }
}
