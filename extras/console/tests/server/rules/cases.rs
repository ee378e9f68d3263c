//! The rules that the console and etcdctl share. To change one, change its case here, and then both tools.

use crate::console::samples::{
    APP,
    Expected::{Read, Refused, Warned},
    FIRST, LAST, NAME, PORT, Sample, Words, sample,
};
use Effect::Leaves;
use serde_json::json;
use std::{ops::Range, time::Duration};

/// Keys in their order, separated by spaces, each as `KEY=VALUE` or `KEY=VALUE@LEASE`. A word with `#` stands
/// for one key for each of [`NUMBERS`].
pub(super) type State = &'static str;

/// These 130 keys are more than one transaction takes.
pub(super) const NUMBERS: Range<u32> = 100..230;

/// The leases that exist from the start.
pub(super) const LIVE_LEASES: [i64; 2] = [7, 8];

pub(super) enum Case {
    /// A file is parsed for an import.
    Read(Sample),
    Export {
        stored: State,
        prefix: &'static str,
        exported: State,
    },
    /// An empty `folder` keeps the names of the keys.
    Import {
        stored: State,
        file: String,
        folder: &'static str,
        overwrites: bool,
        effect: Effect,
    },
    Rollback {
        then: State,
        now: State,
        prefix: &'static str,
        effect: Effect,
    },
    /// A rollback to this local time is refused with these words.
    RefusedTime {
        time: &'static str,
        words: &'static str,
    },
    /// A time is spelled like this. If it is valid, it lies before the cluster's history.
    Spelling {
        time: &'static str,
        readers: Readers,
    },
    /// A folder is rolled back to the time that its history shows for a change.
    RollbackToShownTime,
    /// Users with these loads are ranked in this order. This enables authentication, so it comes last.
    Ranking(&'static [(&'static str, Load)]),
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Effect {
    /// The action succeeds, and the cluster then has exactly these keys.
    Leaves(State),
    /// The action changes nothing, and its message has these words.
    Refused(&'static str),
}

/// The tools that accept a spelling of a time. The console's date picker takes only a local date and time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Readers {
    Both,
    Etcdctl,
    Neither,
}

/// What a user does to the member.
#[derive(Clone, Copy)]
pub(super) struct Load {
    pub(super) read_every: Duration,
    pub(super) leases: usize,
    pub(super) is_suspended: bool,
}

/// A rule in words, and a case of it.
type Row = (&'static str, Case);

pub(super) fn all() -> Vec<Row> {
    let files =
        exports().into_iter().chain(bad_lines()).map(|file| ("a file has one meaning", Case::Read(file)));
    let rules = [export_rules(), import_rules(), rollback_rules(), limit_rules(), spellings(), other_rules()];
    files.chain(rules.into_iter().flatten()).collect()
}

fn export_rules() -> Vec<Row> {
    const STORED: State = "/a/x=1 /a/y=2@7 /ab=3 /oxetcd/limits/leases/web=5 /oxetcd/limits0=6";
    let export = |prefix, exported| Case::Export { stored: STORED, prefix, exported };
    vec![
        ("an export's prefix is literal", export("/a", "/a/x=1 /a/y=2@7 /ab=3")),
        ("an export of all keys skips the limits", export("", "/a/x=1 /a/y=2@7 /ab=3 /oxetcd/limits0=6")),
        ("a parent of the limits does not name them", export("/oxetcd/", "/oxetcd/limits0=6")),
        ("limits are exported by name", export("/oxetcd/limits/", "/oxetcd/limits/leases/web=5")),
    ]
}

fn import_rules() -> Vec<Row> {
    let import = |stored, lines: &[&str], folder, overwrites, effect| Case::Import {
        stored,
        file: lines.join("\n"),
        folder,
        overwrites,
        effect,
    };
    let whole = [FIRST, NAME, PORT, LAST];
    let leased = [
        r#"{"key":"ended","value":"1","lease":"a","ttl":0}"#,
        r#"{"key":"gone","value":"1","lease":"9","ttl":9000}"#,
        r#"{"key":"live","value":"1","lease":"7","ttl":0}"#,
    ];
    let same_values =
        [r#"{"key":"moved","value":"1","lease":"7","ttl":9}"#, r#"{"key":"plain","value":"1"}"#];
    vec![
        (
            "a folder replaces the export's prefix, and stored keys are kept",
            import(
                "/b/db/name=old /b/z=1",
                &whole,
                "/b/",
                false,
                Leaves("/b/db/name=old /b/db/port=5432 /b/z=1"),
            ),
        ),
        (
            "the prefix of mere key lines is not guessed",
            import("/b/z=1", &[NAME, PORT], "/b/", false, Effect::Refused("prefix")),
        ),
        (
            "a key keeps a live lease, gets a missing one anew, and is skipped if its lease had ended",
            import("", &leased, "", false, Leaves("gone=1@9 live=1@7")),
        ),
        (
            "having a lease is a difference, but having another one is not",
            import("moved=1@8 plain=1@8", &same_values, "", true, Leaves("moved=1@8 plain=1")),
        ),
    ]
}

fn rollback_rules() -> Vec<Row> {
    let rollback = |then, now, prefix, effect| Case::Rollback { then, now, prefix, effect };
    let (old, new) = ("/a=1 /oxetcd/limits/leases/web=1", "/a=2 /oxetcd/limits/leases/web=2");
    vec![
        (
            "a rollback restores, overwrites and deletes, within its folder",
            rollback("/a/x=1 /a/y=1 /a0=1", "/a/y=2 /a/z=2 /a0=2", "/a/", Leaves("/a/x=1 /a/y=1 /a0=2")),
        ),
        (
            "a rollback skips keys that have or had a lease",
            rollback(
                "a:had=1@7 a:has=1 a:x=1",
                "a:has=2@7 a:new=2@8",
                "a:",
                Leaves("a:has=2@7 a:new=2@8 a:x=1"),
            ),
        ),
        ("a rollback skips the limits", rollback(old, new, "/", Leaves("/a=1 /oxetcd/limits/leases/web=2"))),
        (
            "limits are rolled back by name",
            rollback(old, new, "/oxetcd/limits/", Leaves("/a=2 /oxetcd/limits/leases/web=1")),
        ),
        (
            "a name without a separator is no folder",
            rollback("/a/x=1 /ab=1", "/a/x=2 /ab=2", "/a", Effect::Refused("")),
        ),
        ("emptying a folder needs a confirmation", rollback("", "/a/x=1", "/a/", Effect::Refused("empt"))),
        (
            "a folder with only leased keys counts as empty",
            rollback("/a/lock=1", "/a/lock=2@7 /a/x=2", "/a/", Effect::Refused("empt")),
        ),
    ]
}

/// Each case has its own prefix, because a limit on bytes counts the history.
fn limit_rules() -> Vec<Row> {
    let import = |stored, prefix: &str, effect| Case::Import {
        stored,
        file: NUMBERS
            .map(|number| json!({ "key": format!("{prefix}{number}"), "value": "1" }).to_string() + "\n")
            .collect(),
        folder: "",
        overwrites: true,
        effect,
    };
    let rollback = |then, now, prefix, effect| Case::Rollback { then, now, prefix, effect };
    vec![
        (
            "an import may fill a limit on keys",
            import(
                "/c/100=0 /oxetcd/limits/keys//c/=130",
                "/c/",
                Leaves("/c/#=1 /oxetcd/limits/keys//c/=130"),
            ),
        ),
        (
            "an import with one key too many writes nothing",
            import("/d/0=1 /oxetcd/limits/keys//d/=130", "/d/", Effect::Refused("the plan needs 131")),
        ),
        // Each of these keys takes 121 bytes.
        (
            "an import may fill a limit on bytes",
            import("/oxetcd/limits/bytes//e/=15730", "/e/", Leaves("/e/#=1 /oxetcd/limits/bytes//e/=15730")),
        ),
        (
            "an import with one byte too many writes nothing",
            import("/oxetcd/limits/bytes//f/=15729", "/f/", Effect::Refused("the plan needs 15")),
        ),
        (
            "a limit that is exceeded already lets an import replace values",
            import("/g/#=0 /oxetcd/limits/keys//g/=1", "/g/", Leaves("/g/#=1 /oxetcd/limits/keys//g/=1")),
        ),
        (
            "a rollback with one key too many writes nothing",
            rollback(
                "/h/#=1",
                "/h/0=1 /oxetcd/limits/keys//h/=129",
                "/h/",
                Effect::Refused("the plan needs 130"),
            ),
        ),
        (
            "a deletion makes room within its transaction",
            rollback(
                "/i/old=1",
                "/i/new=1 /oxetcd/limits/keys//i/=1",
                "/i/",
                Leaves("/i/old=1 /oxetcd/limits/keys//i/=1"),
            ),
        ),
        (
            "deletions come earlier if a limit on keys needs their room",
            rollback(
                "/j/old#=1",
                "/j/new#=1 /oxetcd/limits/keys//j/=130",
                "/j/",
                Leaves("/j/old#=1 /oxetcd/limits/keys//j/=130"),
            ),
        ),
    ]
}

fn spellings() -> Vec<Row> {
    let times = [
        ("2001-01-31T09:14", Readers::Both),
        ("2001-01-31 09:14:05", Readers::Both),
        ("2001-01-31T09:14:00Z", Readers::Etcdctl),
        ("2018-02-17 23:30 -02:00", Readers::Etcdctl),
        ("Wed Jan 31 09:14:00 2001 +0530", Readers::Etcdctl),
        ("@1000000000", Readers::Etcdctl),
        ("January 31, 2001 5pm", Readers::Etcdctl),
        ("2 days ago", Readers::Etcdctl),
        ("2001-01-31", Readers::Neither),
        ("2001-02-30 09:14", Readers::Neither),
        ("01/02/2001 09:14", Readers::Neither),
        ("2001-01-31 09:14 CST", Readers::Neither),
        ("1M ago", Readers::Neither),
    ];
    let row =
        |(time, readers)| ("a time is read only if it has one meaning", Case::Spelling { time, readers });
    times.into_iter().map(row).collect()
}

fn other_rules() -> Vec<Row> {
    const READER: Load = Load { read_every: Duration::from_millis(200), leases: 0, is_suspended: false };
    const FLOODER: Load = Load { is_suspended: true, ..READER };
    const HOLDER: Load = Load { read_every: Duration::from_secs(3600), leases: 100, ..READER };
    const RANKING: &[(&str, Load)] = &[("flooder", FLOODER), ("holder", HOLDER), ("reader", READER)];
    let refused = |time, words| Case::RefusedTime { time, words };
    vec![
        ("the state at the time of a change includes that change", Case::RollbackToShownTime),
        ("a future time is refused as such", refused("2999-01-01 00:00", "future")),
        ("a time before the history is refused as such", refused("2001-01-01 00:00", "times begin later")),
        ("a time that occurred twice is not guessed", refused("2018-02-17 23:30", "clocks were changed")),
        ("a time that never occurred is not guessed", refused("2018-11-04 00:30", "clocks were changed")),
        ("a refused user ranks first, and held leases are load", Case::Ranking(RANKING)),
    ]
}

fn exports() -> Vec<Sample> {
    let one = LAST.replace('2', "1");
    let secret = r#"{"key":"YQ==","value":"c2hvcA=="}"#;
    let bytes = r#"{"key_base64":"YQ","value_base64":"/wA=","lease":"-00000000000000a","ttl":"60"}
                   {"key":"b","value":"é\r\n\ud83d\ude00\"\\","lease":null,"ttl":null}"#;
    vec![
        sample([FIRST, NAME, PORT, LAST].join("\n"), Read(APP)),
        sample([LAST, FIRST, NAME, PORT].join("\n"), Read(APP)),
        sample([PORT, NAME, FIRST, LAST].join("\n"), Read(APP)),
        sample([&one, &one, FIRST, FIRST, NAME, PORT].join("\n"), Read(APP)),
        sample([FIRST, NAME, &one, &format!("\u{feff}{FIRST}"), PORT, &one, "\x1a"].join("\n"), Read(APP)),
        sample([NAME, "", PORT].join("\n"), Read(APP)),
        sample([&FIRST.replace('}', r#","later":{"a":[1]}}"#), NAME, PORT, LAST].join("\n"), Read(APP)),
        sample(bytes, Read(&[("a", b"\xff\0"), ("b", b"\xc3\xa9\r\n\xf0\x9f\x98\x80\"\\")])),
        sample([FIRST, secret, &one].join("\n"), Read(&[("YQ==", b"c2hvcA==")])),
        sample([FIRST, NAME, PORT, &one].join("\n"), Warned(APP, &["edited"])),
        sample([FIRST, NAME, PORT].join("\n"), Refused(&["line 3", "last line"])),
        sample([FIRST, NAME, FIRST, PORT, &one].join("\n"), Refused(&["last line"])),
        sample(" ", Refused(&["empty"])),
    ]
}

fn bad_lines() -> Vec<Sample> {
    let list = format!(r#"{{"apiVersion":"v1","items":[{}0]}}"#, "{},".repeat(22_000));
    let lines: [(&str, Words); 18] = [
        (r#"{"key":"k","value":"v""#, &["line 2"]),
        (r#"{"key":"k","value":"v"},"#, &["line 2", "commas"]),
        ("# comment", &["line 2", "comments"]),
        (r#"{"key":"k","value":"C:\x86"}"#, &["line 2"]),
        (r#"{"key":"k","value":"\ud800"}"#, &["line 2"]),
        (r#"{"key":"k","vaule":"v"}"#, &["line 2", "vaule"]),
        (r#"{"key":"k","value":null}"#, &["line 2", "base64"]),
        (r#"{"key":"k","value":8080}"#, &["line 2", "string"]),
        (r#"{"key":"k","value":{"a":1}}"#, &["line 2", "string"]),
        (r#"{"key":"","value":"v"}"#, &["line 2", "empty"]),
        (r#"{"key":"k","value":"v","value":"w"}"#, &["line 2", "twice"]),
        (r#"{"key":"k","value":"v","value_base64":""}"#, &["line 2", "value_base64"]),
        (r#"{"key":"k","value_base64":"a b="}"#, &["line 2", "not base64"]),
        (r#"{"key":"k","value":"v","ttl":5}"#, &["line 2", "lease"]),
        (r#"{"key":"k","value":"v","lease":"a","ttl":9000000001}"#, &["line 2", "ttl"]),
        (r#"{"format":"oxetcd-export","version":2}"#, &["line 2", "version"]),
        (NAME, &["line 2", "/app/db/name"]),
        (&list, &["line 2", "apiversion"]),
    ];
    lines.map(|(line, words)| sample([NAME, line, PORT].join("\n"), Refused(words))).into()
}
