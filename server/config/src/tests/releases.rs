//! Every flag, variable and file key of etcd 3.5, 3.6 and 3.7 has its effect, or prevents startup.
//!
//! `releases.tsv` lists the flags that these releases define and every field that their JSON decoder can
//! fill. Its last column is what a value other than the default does here:
//!
//! | effect | |
//! |---|---|
//! | `--flag`, `gate Name` | changes the configuration, exactly as that flag or gate does |
//! | `works` | changes the configuration; there is no flag |
//! | `refused` | prevents startup |
//! | `inert` | changes nothing, with a warning |
//! | `ignored` | etcd does nothing with it either; reported as an unknown key |

use super::find;
use super::{load, load_file, notices};
use crate::{Config, Exit, Kind, SUBCOMMANDS, UNKNOWN_KEY};
use oxetcd_logging::Level;
use serde_json::{Value, json};

#[derive(Debug)]
struct Row {
    name: &'static str,
    go_type: &'static str,
    effect: &'static str,
}

fn rows(form: &str) -> Vec<Row> {
    let row = |line: &'static str| match line.split('\t').collect::<Vec<_>>()[..] {
        [found, name, go_type, _, effect] => (found == form).then_some(Row { name, go_type, effect }),
        _ => panic!("a row without five cells: {line}"),
    };
    let rows: Vec<Row> = include_str!("releases.tsv").lines().filter_map(row).collect();
    assert!(!rows.is_empty(), "{form}");
    rows
}

impl Row {
    /// Today's name of the setting.
    fn current(&self) -> &str {
        self.effect.strip_prefix("--").unwrap_or(self.name)
    }

    /// A value other than the default, as on a command line.
    fn sample(&self) -> String {
        let flag = find(self.current());
        let sample = match (self.current(), self.go_type) {
            ("experimental-compact-hash-check-enabled" | "experimental-initial-corrupt-check", _)
            | ("experimental-txn-mode-write-with-shared-buffer", _) => "false",
            (_, "bool") if flag.is_some_and(|flag| flag.default == "true") => "false",
            (_, "bool") => "true",
            ("election-timeout", _) => "2000",
            (_, "duration" | "time.Duration") => "77s",
            (_, number) if number.trim_start_matches("[]").trim_start_matches('u').starts_with("int") => "7",
            ("auto-compaction-mode", _) => "revision",
            ("auto-compaction-retention" | "max-concurrent-streams", _) => "7",
            ("discovery-fallback", _) => "proxy",
            ("feature-gates", _) => "SetMemberLocalAddr=true",
            ("initial-cluster-state", _) => "existing",
            ("log-format", _) => "console",
            ("log-level", _) => "debug",
            ("log-rotation-config-json", _) => r#"{"maxsize": 7}"#,
            ("metrics", _) => "extensive",
            ("proxy" | "Proxy", _) => "on",
            ("tls-min-version" | "tls-max-version", _) => "TLS1.3",
            ("v2-deprecation", _) => "write-only",
            _ if flag.is_some_and(|flag| matches!(flag.kind, Kind::Urls | Kind::Origins)) => {
                "http://127.0.0.1:7"
            }
            _ => "other",
        };
        sample.to_owned()
    }

    /// [`Row::sample`], converted to the field's type.
    fn json(&self) -> Value {
        let text = self.sample();
        match self.go_type {
            "time.Duration" => json!(77_000_000_000_u64),
            "[]string" => json!([text]),
            "[]uint16" | "[]grpc.ServerOption" => json!([7]),
            "[]url.URL" => json!([{"Scheme": "http", "Host": "127.0.0.1:7"}]),
            "string" | "config.V2DeprecationEnum" => json!(text),
            _ => serde_json::from_str(&text).unwrap_or(json!({"other": {}})),
        }
    }

    /// Flags without which this setting has no effect or is an error, each with its value in a file.
    fn companions(&self) -> Vec<(&'static str, Value)> {
        match self.current() {
            "discovery-srv" | "discovery-srv-name" => Vec::new(),
            name if name.starts_with("discovery-") => {
                vec![("discovery-endpoints", json!(["http://127.0.0.1:1"])), ("discovery-token", json!("t"))]
            }
            name if name.starts_with("distributed-") => vec![("enable-distributed-tracing", json!(true))],
            "experimental-enable-lease-checkpoint-persist" => {
                vec![("feature-gates", json!("LeaseCheckpoint=true"))]
            }
            "auto-compaction-mode" => vec![("auto-compaction-retention", json!("1"))],
            "enable-log-rotation" => vec![("log-outputs", json!(["a.log"]))],
            "log-rotation-config-json" => {
                vec![("log-outputs", json!(["a.log"])), ("enable-log-rotation", json!(true))]
            }
            "listen-client-urls" => vec![("advertise-client-urls", json!("http://127.0.0.1:1"))],
            _ => Vec::new(),
        }
    }

    /// The companions as flags, but for `replaced`, then `more`.
    fn load(&self, replaced: &str, more: &[String], env: &[&str]) -> Result<Config, Exit> {
        let flag = |(name, value): (&str, Value)| {
            let value = value.get(0).unwrap_or(&value);
            format!("--{name}={}", value.as_str().map_or_else(|| value.to_string(), str::to_owned))
        };
        let companions = self.companions().into_iter().filter(|(name, _)| *name != replaced);
        let args: Vec<String> = companions.map(flag).chain(more.iter().cloned()).collect();
        load(&args.iter().map(String::as_str).collect::<Vec<_>>(), env)
    }

    fn load_key(&self, key: &str) -> Result<Config, Exit> {
        let key_of = |name| find(name).and_then(|flag| flag.file_key()).expect("companions have keys");
        let companions = self.companions().into_iter().filter(|(name, _)| *name != self.current());
        let mut file = json!({});
        for (key, value) in companions.map(|(name, value)| (key_of(name), value)).chain([(key, self.json())])
        {
            *key.split('.').fold(&mut file, |section, name| &mut section[name]) = value;
        }
        load_file(&file.to_string())
    }

    fn check(&self, loaded: Result<Config, Exit>) {
        let config = match (loaded, self.effect) {
            (Err(exit), "refused") => return assert_eq!(exit.code, 1, "{self:?}"),
            (Ok(_), "refused") => panic!("{self:?} is accepted"),
            (loaded, _) => loaded.unwrap_or_else(|exit| panic!("{self:?}: {exit:?}")),
        };
        let base = self.load("", &[], &[]).expect("the companions are good");
        let changes = !matches!(self.effect, "inert" | "ignored");
        assert_eq!(fingerprint(&config) != fingerprint(&base), changes, "{self:?}");
        let said = notices(&config).join("\n");
        assert_eq!(said.contains(UNKNOWN_KEY), self.effect == "ignored", "{self:?}: {said}");
        assert!(self.effect != "inert" || said.contains("has no effect"), "{self:?}: {said}");
        let current = match self.effect.strip_prefix("gate ") {
            Some(gate) => format!("--feature-gates={gate}={}", self.sample()),
            None if self.effect.starts_with("--") => format!("{}={}", self.effect, self.sample()),
            None => return,
        };
        let expected = self.load("", std::slice::from_ref(&current), &[]).expect("today's flag is good");
        assert_eq!(fingerprint(&config), fingerprint(&expected), "{self:?}");
        if self.name.starts_with("experimental-") {
            let warnings = config.notices.iter().filter(|notice| notice.level == Level::Warn);
            let told: Vec<_> = warnings.filter(|notice| notice.message.contains("is deprecated")).collect();
            let new = self.effect.trim_start_matches("gate ").trim_start_matches('-');
            assert!(matches!(told[..], [one] if one.for_stderr().contains(new)), "{self:?}: {told:?}");
        }
    }
}

/// A dump of a configuration, with the fields that `Debug` hides.
fn fingerprint(config: &Config) -> String {
    let service = config.cluster.discovery.service.as_ref().map(|service| {
        let times = [service.dial_timeout, service.request_timeout, service.keep_alive_time];
        (times, service.keep_alive_timeout, &service.user, &service.password)
    });
    format!("{:?} {service:?}", Config { notices: Vec::new(), from_file: None, ..config.clone() })
}

#[test]
fn every_flag_has_its_effect() {
    for row in rows("flag") {
        row.check(row.load(row.current(), &[format!("--{}={}", row.name, row.sample())], &[]));
    }
}

#[test]
fn every_variable_has_its_effect() {
    for row in rows("flag") {
        let variable = format!("ETCD_{}={}", row.name.to_uppercase().replace('-', "_"), row.sample());
        row.check(row.load(row.current(), &[], &[&variable]));
    }
}

#[test]
fn every_key_has_its_effect_in_any_case() {
    for row in rows("key") {
        row.check(row.load_key(row.name));
        row.check(row.load_key(&row.name.to_uppercase()));
    }
}

#[test]
fn the_subcommands_have_every_flag() {
    for command in SUBCOMMANDS {
        for row in rows(command.name) {
            assert!(command.flags.iter().any(|flag| flag.name == row.name), "{row:?} of {}", command.name);
        }
    }
}
