//! One startup case, and the reason why the programs may differ in it.
//!
//! A line is read as a shell would read it. Its words:
//!
//! | word | |
//! |---|---|
//! | `@` | the flags with which a member serves: its name, directory and addresses, and quick elections |
//! | `env:NAME=VALUE` | a variable of the environment |
//! | `file:TEXT` | the text of `etcd.conf.yml`, which the program is told to read; `\n` ends a line, `@` stands for the keys of the flags above |
//! | `see:METHOD WHERE /PATH [BODY]` | a request to the running server, whose response is compared; WHERE is client, peer or metrics |
//! | `words:REASON` | why only the message differs |
//! | `differs:REASON` | why the outcome or later behaviour differs |
//! | anything else | a flag |
//!
//! A reason that begins with `by VERSION:` is one for older releases only: the official program of that
//! release does the same as ours. One that begins with `since VERSION:` is for that release and later ones
//! only. `{client}`, `{peer}` and `{metrics}` in any of them are the addresses (with `http://`) at which this
//! start may listen.

use super::{super::column::Version, outcome::Outcome, probe::Probe};
use anyhow::{Result, bail, ensure};

/// The flags of a working member.
const FLAGS: [&str; 10] = [
    "--name=m",
    "--data-dir=d",
    "--listen-client-urls={client}",
    "--advertise-client-urls={client}",
    "--listen-peer-urls={peer}",
    "--initial-advertise-peer-urls={peer}",
    "--initial-cluster=m={peer}",
    "--heartbeat-interval=20",
    "--election-timeout=100",
    // The default changed with 3.6.
    "--snapshot-count=10000",
];

/// A startup case.
#[derive(Debug, Default)]
pub(super) struct Case {
    pub(super) line: usize,
    pub(super) text: String,
    pub(super) args: Vec<String>,
    pub(super) env: Vec<(String, String)>,
    pub(super) file: Option<String>,
    pub(super) probes: Vec<Probe>,
    reasons: Vec<Reason>,
}

#[derive(Debug)]
struct Reason {
    text: String,
    /// The reason covers only the message text.
    is_about_message: bool,
    /// The first official release that behaves like ours.
    by: Option<Version>,
    /// The first official release that differs.
    since: Option<Version>,
}

impl Reason {
    fn parse(text: &str, is_about_message: bool) -> Result<Reason> {
        let version = |word| {
            text.strip_prefix(word).and_then(|rest| rest.split(':').next()).map(Version::parse).transpose()
        };
        Ok(Reason { text: text.to_owned(), is_about_message, by: version("by ")?, since: version("since ")? })
    }
}

impl Case {
    pub(super) fn parse(text: &str, line: usize) -> Result<Case> {
        let Some(words) = shlex::split(text) else { bail!("line {line}: unterminated quote") };
        let mut case = Case { line, text: text.to_owned(), ..Case::default() };
        for word in words {
            case.take(&word)?;
        }
        Ok(case)
    }

    fn take(&mut self, word: &str) -> Result<()> {
        match word.split_once(':') {
            _ if word == "@" => self.args.extend(FLAGS.map(str::to_owned)),
            Some(("env", variable)) => {
                let Some((name, value)) = variable.split_once('=') else { bail!("{word}: no value") };
                self.env.push((name.to_owned(), value.to_owned()));
            }
            Some(("file", text)) => {
                ensure!(self.file.is_none(), "line {}: two files", self.line);
                let text = text.replace("\\n", "\n").replace("\\t", "\t");
                self.file = Some(text.replace('@', &keys()) + "\n");
            }
            Some(("see", request)) => self.probes.push(Probe::parse(request)?),
            Some(("words", text)) => self.reasons.push(Reason::parse(text, true)?),
            Some(("differs", text)) => self.reasons.push(Reason::parse(text, false)?),
            _ => self.args.push(word.to_owned()),
        }
        Ok(())
    }

    /// The reason that permits this difference from the given official release.
    pub(super) fn reason(&self, release: Version, official: &Outcome, ours: &Outcome) -> Option<&str> {
        let same = official.differs_only_in_message(ours);
        let fits = |reason: &&Reason| {
            reason.by.is_none_or(|by| release < by)
                && reason.since.is_none_or(|since| release >= since)
                && (same || !reason.is_about_message)
        };
        self.reasons.iter().find(fits).map(|reason| reason.text.as_str())
    }
}

/// The settings of a working member, as keys of a configuration file.
fn keys() -> String {
    let key = |flag: &&str| {
        let (name, value) = flag.trim_start_matches('-').split_once('=').unwrap_or((flag, ""));
        format!("{name}: {value}")
    };
    FLAGS.iter().map(key).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_read_word_by_word() {
        let case = Case::parse("@ --x='a b' env:ETCD_A=b=c file:'@\\nk: v' 'see:GET client /v' words:why", 7);
        let case = case.unwrap();
        assert_eq!((case.args.len(), case.args.last().unwrap().as_str()), (11, "--x=a b"));
        assert_eq!(case.env, [("ETCD_A".to_owned(), "b=c".to_owned())]);
        let file = case.file.unwrap();
        assert!(file.starts_with("name: m\n") && file.ends_with("\nk: v\n"), "{file}");
        assert_eq!((case.probes.len(), case.reasons.len(), case.line), (1, 1, 7));
    }

    #[test]
    fn malformed_line_is_refused() {
        for line in ["'a", "env:A", "see:GET", "file:a file:b"] {
            assert!(Case::parse(line, 1).is_err(), "{line}");
        }
    }
}
