//! The normalised outcome of starting a server.

use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// Settings that only one of the two servers has, or that identify it.
const SERVER_SPECIFIC: [&str; 27] = [
    "level",
    "ts",
    "caller",
    "msg",
    "etcd-version",
    "git-sha",
    "go-version",
    "go-os",
    "go-arch",
    "max-cpu-set",
    "max-cpu-available",
    // Only our server has these.
    "backend",
    "enable-v2",
    "listen-client-http-urls",
    "max-txn-ops",
    // Ours enables the corruption checks by default.
    "initial-corrupt-check",
    "corrupt-check-time-interval",
    "local-address",
    "experimental-local-address",
    // Fields that etcd 3.5 does not log, or logs differently.
    "feature-gates",
    "compact-check-time-interval",
    "max-learners",
    "max-request-bytes",
    "max-concurrent-streams",
    "v2-deprecation",
    "max-wals",
    "max-snapshots",
];

/// A renamed log field: its name in etcd 3.5, and its current name.
const RENAMED: (&str, &str) = ("quota-size-bytes", "quota-backend-bytes");

/// How a start ended.
#[derive(Debug)]
pub(super) enum Outcome {
    Refused {
        code: Option<i32>,
        words: String,
    },
    Serves {
        /// The effective settings, if the log has them.
        settings: BTreeMap<String, Value>,
        /// Log messages about environment variables.
        variables: BTreeSet<String>,
        /// Its directory, two levels deep.
        files: BTreeSet<String>,
        /// The responses to a member list request and to the case's own requests.
        answers: Vec<String>,
    },
}

impl Outcome {
    /// The outcome of a process that exited after printing `log`.
    pub(super) fn refused(code: Option<i32>, log: &str) -> Outcome {
        Outcome::Refused { code, words: words(code, log) }
    }

    /// A process that serves, and has printed `log`.
    pub(super) fn serving(log: &str, files: BTreeSet<String>, answers: Vec<String>) -> Outcome {
        let lines: Vec<Value> = json_lines(log).collect();
        let started = lines.iter().find(|line| line["msg"] == "starting an etcd server");
        let of = |(name, value): (&String, &Value)| {
            let name = if name == RENAMED.0 { RENAMED.1 } else { name.as_str() };
            // 3.5 leaves it empty if the configuration file omits it, with the same meaning.
            let value =
                if name == "auto-compaction-mode" && value == "" { "periodic".into() } else { value.clone() };
            // Discovery uses v2 until 3.5 and v3 since 3.6; ours logs it on completion.
            let is_server_specific = SERVER_SPECIFIC.contains(&name) || name.starts_with("discovery-");
            (!is_server_specific).then(|| (name.to_owned(), value))
        };
        let settings =
            started.and_then(Value::as_object).map(|fields| fields.iter().filter_map(of).collect());
        let about = |line: &Value| {
            let field = |name: &str| line[name].as_str().unwrap_or_default();
            // Ours hides the value of an unrecognized variable, which may be a secret.
            let unused = field("environment-variable").split('=').next().unwrap_or_default();
            let text = [field("msg"), field("variable-name"), field("variable-value"), unused].join(" ");
            text.contains("environment variable").then_some(text)
        };
        let settings = settings.unwrap_or_default();
        Outcome::Serves { settings, variables: lines.iter().filter_map(about).collect(), files, answers }
    }

    pub(super) fn serves(&self) -> bool {
        matches!(self, Outcome::Serves { .. })
    }

    /// The differences, with the official value first.
    pub(super) fn differences(&self, ours: &Outcome) -> Vec<String> {
        let mut found = Vec::new();
        let mut compare = |what: &str, official: &dyn std::fmt::Debug, ours: &dyn std::fmt::Debug| {
            let official = format!("{official:?}");
            let ours = format!("{ours:?}");
            if official != ours {
                found.push(format!("{what}: official {official}, ours {ours}"));
            }
        };
        match (self, ours) {
            (Outcome::Refused { code, words }, Outcome::Refused { code: our_code, words: our_words }) => {
                compare("code", code, our_code);
                // Ours goes on to say which form a value should have.
                let ours = our_words.split("; expected ").next().filter(|start| start == words);
                compare("words", words, &ours.unwrap_or(our_words));
            }
            (
                Outcome::Serves { settings, variables, files, answers },
                Outcome::Serves {
                    settings: our_settings,
                    variables: our_variables,
                    files: our_files,
                    answers: our_answers,
                },
            ) => {
                for name in settings.keys().chain(our_settings.keys()).collect::<BTreeSet<_>>() {
                    // By default etcd allows all origins and host names, and ours lists none.
                    let is_default = matches!(name.as_str(), "cors" | "host-whitelist")
                        && settings.get(name) == Some(&serde_json::json!(["*"]))
                        && our_settings.get(name) == Some(&serde_json::json!([]));
                    if !is_default {
                        compare(name, &settings.get(name), &our_settings.get(name));
                    }
                }
                compare("variables", variables, our_variables);
                compare("files", files, our_files);
                for (official, ours) in answers.iter().zip(our_answers) {
                    compare("answer", official, ours);
                }
            }
            _ => compare("end", self, ours),
        }
        found
    }

    /// Whether both refuse with the same code.
    pub(super) fn differs_only_in_message(&self, other: &Outcome) -> bool {
        match (self, other) {
            (Outcome::Refused { code, .. }, Outcome::Refused { code: other, .. }) => code == other,
            _ => false,
        }
    }
}

fn json_lines(log: &str) -> impl Iterator<Item = Value> + '_ {
    log.lines().filter_map(|line| serde_json::from_str(line).ok()).filter(Value::is_object)
}

/// The reason for the exit: the last error in the log, or the first line that is not a log line.
fn words(code: Option<i32>, log: &str) -> String {
    let first =
        log.lines().find(|line| !line.is_empty() && !line.starts_with('{')).unwrap_or_default().to_owned();
    let reason = |line: &Value| {
        let error = line["error"].as_str().map(str::to_owned);
        let variable = || {
            line["environment-variable"]
                .as_str()
                .filter(|_| line["level"] == "fatal" || line["level"] == "error")
        };
        error.or_else(|| {
            variable().map(|name| format!("{name}: {}", line["msg"].as_str().unwrap_or_default()))
        })
    };
    match code {
        // Help texts differ between the programs.
        Some(0) if !first.starts_with("etcd Version") => "help".to_owned(),
        Some(1) => json_lines(log).filter_map(|line| reason(&line)).last().unwrap_or(first),
        _ => first,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_error_is_the_reason() {
        let log = "{\"msg\":\"a\",\"error\":\"first\"}\n{\"msg\":\"b\",\"error\":\"second\"}\nnoise\n";
        assert_eq!(words(Some(1), log), "second");
        assert_eq!(words(Some(2), "\nflag provided\nusage\n"), "flag provided");
        let shadowed = "{\"level\":\"fatal\",\"msg\":\"shadowed\",\"environment-variable\":\"ETCD_NAME\"}";
        assert_eq!(words(Some(1), shadowed), "ETCD_NAME: shadowed");
    }

    #[test]
    fn wording_waiver_excuses_only_message_text() {
        let refused = |code, log: &str| Outcome::refused(Some(code), log);
        let one = refused(2, "a");
        let two = refused(2, "b");
        let three = refused(1, "a");
        assert!(one.differs_only_in_message(&two) && !one.differs_only_in_message(&three));
        assert_eq!((one.differences(&two).len(), one.differences(&three).len()), (1, 1));
        let serves = Outcome::serving("", BTreeSet::new(), Vec::new());
        assert!(!serves.differs_only_in_message(&one) && serves.differences(&one).len() == 1);
    }
}
