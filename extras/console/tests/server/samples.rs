//! Files to import, as programs write them and people change them, with what they mean. Plain exports are in
//! `rules/cases.rs`.

use crate::console::Outcome;
use Expected::{Read, Refused, Warned};

type Pairs = &'static [(&'static str, &'static [u8])];
/// Parts of a message, in lower case.
pub(crate) type Words = &'static [&'static str];

#[derive(Clone, Copy)]
pub(crate) enum Expected {
    Read(Pairs),
    Warned(Pairs, Words),
    Refused(Words),
}

pub(crate) struct Sample {
    pub(crate) text: String,
    /// As `--base64`; empty for none.
    pub(crate) base64: &'static str,
    pub(crate) expected: Expected,
}

/// A key and its value.
pub(crate) type Pair = (Vec<u8>, Vec<u8>);

/// The result of parsing a file.
pub(crate) struct Reading {
    /// `None` if the file was refused.
    pub(crate) pairs: Option<Vec<Pair>>,
    /// The parser's warnings or error.
    pub(crate) message: String,
}

impl Sample {
    /// The file as Unix, PowerShell 7, Notepad and Windows PowerShell save it.
    pub(crate) fn saved(&self) -> [Vec<u8>; 4] {
        let windows = format!("{}\r\n", self.text.replace('\n', "\r\n"));
        let marked = format!("\u{feff}{windows}");
        let utf16 = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        [self.text.clone().into(), windows.into(), marked.into(), utf16]
    }

    /// Checks the readings of the files that [`Sample::saved`] returns.
    pub(crate) fn judge(&self, readings: &[Reading]) -> Outcome {
        let Sample { text, base64, expected } = self;
        let (pairs, words) = match *expected {
            Read(pairs) => (Some(pairs), &[][..]),
            Warned(pairs, words) => (Some(pairs), words),
            Refused(words) => (None, words),
        };
        let expected =
            pairs.map(|pairs| described(pairs.iter().map(|(key, value)| (key.as_bytes(), *value))));
        for (way, Reading { pairs, message }) in readings.iter().enumerate() {
            let found =
                pairs.as_ref().map(|pairs| described(pairs.iter().map(|(key, value)| (&**key, &**value))));
            let has_words = words.iter().all(|word| message.to_lowercase().contains(word));
            if found != expected || !has_words || message.is_empty() != words.is_empty() {
                return Err(format!(
                    "{text:.600}\nsaved in way {way}, with base64 {base64:?}, should give {expected:?} and {words:?}, \
                     but gives {found:?} and {message:?}"
                )
                .into());
            }
        }
        Ok(())
    }
}

/// `KEY=VALUE` of each key, sorted, as ASCII with escapes.
fn described<'a>(pairs: impl Iterator<Item = (&'a [u8], &'a [u8])>) -> Vec<String> {
    let mut lines: Vec<_> =
        pairs.map(|(key, value)| format!("{}={}", key.escape_ascii(), value.escape_ascii())).collect();
    lines.sort();
    lines
}

pub(crate) const APP: Pairs = &[("/app/db/name", b"shop"), ("/app/db/port", b"5432")];
pub(crate) const FIRST: &str = r#"{"format":"oxetcd-export","version":1,"revision":7,"prefix":"/app/"}"#;
pub(crate) const NAME: &str = r#"{"key":"/app/db/name","value":"shop"}"#;
pub(crate) const PORT: &str = r#"{"key":"/app/db/port","value":"5432"}"#;
pub(crate) const LAST: &str = r#"{"end":true,"count":2}"#;
const HEADER: &str = r#""header":{"cluster_id":14841639068965178418,"member_id":10276657743932975437}"#;
const ROUNDED_HEADER: &str =
    r#""header":{"cluster_id":14841639068965180000,"member_id":10276657743932975000}"#;

const TEXT_KEYS: [&str; 2] = ["/app/db/name", "/app/db/port"];
const BASE64_KEYS: [&str; 2] = ["L2FwcC9kYi9uYW1l", "L2FwcC9kYi9wb3J0"];
const TEXT_VALUES: [&str; 2] = ["shop", "5432"];
const BASE64_VALUES: [&str; 2] = ["c2hvcA==", "NTQzMg=="];

pub(crate) fn sample(text: impl Into<String>, expected: Expected) -> Sample {
    stated("", text, expected)
}

fn stated(base64: &'static str, text: impl Into<String>, expected: Expected) -> Sample {
    Sample { text: text.into(), base64, expected }
}

/// Two objects with these keys and values, and `more` fields.
fn objects(keys: [&str; 2], values: [&str; 2], more: &str) -> [String; 2] {
    [0, 1].map(|at| format!(r#"{{"key":"{}","value":"{}"{more}}}"#, keys[at], values[at]))
}

fn response(header: &str, kvs: &[String]) -> String {
    format!(r#"{{{header},"kvs":[{}],"count":2}}"#, kvs.join(","))
}

fn array(objects: &[String]) -> String {
    format!("[\n{}\n]", objects.join(",\n"))
}

/// Files that are not exports, which only etcdctl reads.
pub(crate) fn foreign() -> Vec<Sample> {
    [reformatted(), other_formats(), keys_only(), typed_in(), leases()].into_iter().flatten().collect()
}

/// Files whose encoding is in doubt. Some of them cannot be told from the key lines of an export.
pub(crate) fn doubtful() -> Vec<Sample> {
    [encodings(), appended(), garbled()].into_iter().flatten().collect()
}

/// Exports that no longer have one object on each line.
fn reformatted() -> Vec<Sample> {
    vec![
        sample([FIRST, NAME, PORT, LAST].concat(), Read(APP)),
        sample([FIRST, NAME, PORT, LAST].join("\n").replace(',', ",\n\t"), Read(APP)),
        sample(format!("[{FIRST},{NAME},{PORT},{LAST}]").replace(',', ",\n\t"), Read(APP)),
    ]
}

fn other_formats() -> Vec<Sample> {
    let kvs = objects(BASE64_KEYS, BASE64_VALUES, r#","create_revision":2,"mod_revision":"2","version":1"#);
    let consul = |flags: &str| objects(TEXT_KEYS, BASE64_VALUES, &format!(r#","flags":{flags}"#));
    let binary = objects(["YQ==", "Yg=="], ["azhzAAoJ", "/wAB"], "");
    vec![
        sample(response(HEADER, &kvs), Read(APP)),
        sample(format!(r#"{{"count":2,"kvs":[{}],{HEADER}}}"#, kvs.join(",")), Read(APP)),
        sample([response(HEADER, &kvs[..1]), response(HEADER, &kvs[1..])].join("\n"), Read(APP)),
        sample(kvs.join("\n"), Read(APP)),
        sample(array(&kvs), Read(APP)),
        sample(response(HEADER, &binary), Read(&[("a", b"k8s\0\n\t"), ("b", b"\xff\0\x01")])),
        sample(response(&format!(r#"{HEADER},"more":true"#), &kvs), Warned(APP, &["--limit"])),
        sample(response(HEADER, &[r#"{"key":"YQ=="}"#.into()]), Refused(&["--keys-only"])),
        sample(array(&consul("0")), Read(APP)),
        sample(consul("0.0").join("\n"), Read(APP)),
        sample(array(&consul("42")), Warned(APP, &["flags"])),
        sample(r#"[{"key":"a/","flags":0,"value":null}]"#, Read(&[("a/", b"")])),
    ]
}

/// Files that jq has trimmed or decoded.
fn encodings() -> Vec<Sample> {
    const UNDECODED: Pairs = &[("L2FwcC9kYi9uYW1l", b"c2hvcA=="), ("L2FwcC9kYi9wb3J0", b"NTQzMg==")];
    const UNDECODED_VALUES: Pairs = &[("/app/db/name", b"c2hvcA=="), ("/app/db/port", b"NTQzMg==")];
    const DECODED_TWICE: Pairs = &[("/app/db/name", b"\xb2\x1a\x29"), ("/app/db/port", b"\xe7\x8d\xf6")];
    const SETTLE: Words = &["which are base64"];
    let pairs = objects(BASE64_KEYS, BASE64_VALUES, "");
    let decoded = objects(BASE64_KEYS, TEXT_VALUES, r#","mod_revision":2"#);
    let files = [
        (pairs.join("\n"), "both", Warned(UNDECODED, &["keys and values look like base64", "which are"])),
        (objects(TEXT_KEYS, BASE64_VALUES, "").join("\n"), "values", Warned(UNDECODED_VALUES, SETTLE)),
        (response(HEADER, &decoded), "keys", Warned(DECODED_TWICE, &["values look like text", "which are"])),
        (array(&objects(TEXT_KEYS, TEXT_VALUES, r#","flags":0"#)), "none", Warned(DECODED_TWICE, SETTLE)),
        (objects(TEXT_KEYS, TEXT_VALUES, r#","flags":0"#).join("\n"), "none", Refused(SETTLE)),
        (format!(r#"{{"kvs":{}}}"#, array(&decoded)), "keys", Refused(SETTLE)),
        (decoded.join("\n"), "keys", Refused(SETTLE)),
        (objects(TEXT_KEYS, BASE64_VALUES, r#","mod_revision":2"#).join("\n"), "values", Refused(SETTLE)),
        (objects(BASE64_KEYS, BASE64_VALUES, r#","version":1"#).join("\n"), "both", Refused(SETTLE)),
        (objects(BASE64_KEYS, BASE64_VALUES, r#","lease":10"#).join("\n"), "both", Refused(SETTLE)),
        (response(HEADER, &objects(BASE64_KEYS, ["c2hvcA", "NTQzMg"], "")), "both", Refused(SETTLE)),
        (array(&pairs), "both", Refused(SETTLE)),
        (array(&objects(TEXT_KEYS, TEXT_VALUES, "")), "none", Refused(SETTLE)),
    ];
    let settled =
        |(text, base64, expected): (String, _, _)| [sample(&text, expected), stated(base64, text, Read(APP))];
    let mut samples: Vec<_> = files.into_iter().flat_map(settled).collect();
    let with_empty = r#"{"key":"YQ==","value":null} {"key":"Yg==","value":"MQ=="}"#;
    samples.push(stated("both", with_empty, Read(&[("a", b""), ("b", b"1")])));
    samples.push(stated("none", with_empty, Refused(SETTLE)));
    samples.push(sample(response(HEADER, &objects(BASE64_KEYS, ["shop", "a b"], "")), Refused(SETTLE)));
    samples
}

/// Output of `get --keys-only` beside output with values.
fn keys_only() -> Vec<Sample> {
    const PAIRS: Pairs = &[("a", b""), ("b", b"1")];
    const REFUSED: Expected = Refused(&["--keys-only"]);
    let kvs = [r#"{"key":"YQ==","mod_revision":2}"#, r#"{"key":"Yg==","value":"MQ==","mod_revision":2}"#]
        .map(String::from);
    let bare = response(HEADER, &kvs[..1]);
    let full = response(HEADER, &kvs[1..]);
    vec![
        sample([&*bare, &full].join("\n"), REFUSED),
        sample([&*full, &bare].join("\n"), REFUSED),
        sample(array(&[bare.clone(), full.clone()]), REFUSED),
        sample(array(&kvs[..1]) + &array(&kvs[1..]), REFUSED),
        sample([&*kvs[0], &full].join("\n"), REFUSED),
        sample([&*kvs[1], &bare].join("\n"), REFUSED),
        sample(response(HEADER, &kvs) + &response(HEADER, &[]), Read(PAIRS)),
        sample(kvs.join("\n"), Read(PAIRS)),
    ]
}

/// Lines that jq has trimmed from `get` or Consul, among an export's.
fn appended() -> Vec<Sample> {
    const BOTH: Pairs = &[("/app/db/name", b"shop"), ("/app/db/port", b"5432"), ("L2FwcC94", b"b24=")];
    const VALUE: Pairs = &[("/app/db/name", b"shop"), ("/app/db/port", b"5432"), ("/app/x", b"b24=")];
    const SETTLE: Words = &["look like base64", "on their own", "which are base64"];
    let etcd = r#"{"key":"L2FwcC94","value":"b24="}"#;
    let consul = r#"{"key":"/app/x","value":"b24="}"#;
    let three = LAST.replace('2', "3");
    vec![
        sample([FIRST, NAME, PORT, LAST, etcd].join("\n"), Warned(BOTH, SETTLE)),
        sample([etcd, FIRST, NAME, PORT, LAST].join("\n"), Warned(BOTH, SETTLE)),
        sample([FIRST, NAME, etcd, PORT, LAST].join("\n"), Warned(BOTH, SETTLE)),
        sample([LAST, FIRST, NAME, PORT, etcd].join("\n"), Warned(BOTH, SETTLE)),
        sample([NAME, PORT, etcd].join("\n"), Warned(BOTH, SETTLE)),
        sample([FIRST, NAME, PORT, LAST, consul].join("\n"), Warned(VALUE, SETTLE)),
        stated("none", [NAME, PORT, etcd].join("\n"), Read(BOTH)),
        // An export that holds such text, sorted.
        sample([&three, FIRST, NAME, PORT, etcd].join("\n"), Read(BOTH)),
    ]
}

/// Output of `get` or Consul, with one string that was edited as if it were text.
fn typed_in() -> Vec<Sample> {
    const WORD: Pairs = &[("a", b"shop"), ("b", b"\xa6\xba\x1d")];
    const NUMBER: Pairs = &[("a", b"shop"), ("b", b"\xd7\xad4")];
    const KEY: Pairs = &[("a", b"1"), ("\u{5ed}4", b"1")];
    const BINARY: Pairs = &[("a", b"1"), ("b", b"\xff\xfe\xfd")];
    const AMONG_BINARY: Pairs = &[("a", b"\xff"), ("b", b"\xa6\xba\x1d"), ("c", b"\xfe")];
    let get = |keys, values| response(HEADER, &objects(keys, values, ""));
    let consul = |value| array(&objects(["a", "b"], ["c2hvcA==", value], r#","flags":0"#));
    let keys = ["YQ==", "Yg=="];
    vec![
        sample(get(keys, ["c2hvcA==", "prod"]), Warned(WORD, &["\"prod\" looks like text"])),
        stated("both", get(keys, ["c2hvcA==", "prod"]), Read(WORD)),
        sample(consul("1600"), Warned(NUMBER, &["\"1600\" looks like text"])),
        sample(get(["YQ==", "1600"], ["MQ==", "MQ=="]), Warned(KEY, &["\"1600\" looks like text"])),
        sample(get(keys, ["MQ==", "//79"]), Read(BINARY)),
        sample(
            get(keys, ["/w==", "prod"]) + r#"{"key":"Yw==","value":"/g==","mod_revision":2}"#,
            Read(AMONG_BINARY),
        ),
    ]
}

/// A binary value that a program has taken for text. Real text is never doubted.
fn garbled() -> Vec<Sample> {
    let file = |values| objects(["a", "b"], values, "").join("\n");
    let export = |values| [FIRST, &file(values), LAST].join("\n");
    const MIXED: Pairs = &[("a", "cafÃ©".as_bytes()), ("b", "café".as_bytes())];
    const REPLACED: Pairs = &[("a", "\u{fffd}".as_bytes()), ("b", "café".as_bytes())];
    vec![
        sample(export(["cafÃ©", "café"]), Read(MIXED)),
        sample(export(["\u{fffd}", "café"]), Read(REPLACED)),
        sample(file(["\u{fffd}", "café"]), Warned(REPLACED, &["garbled"])),
    ]
}

/// Lease ids that were rounded, or only look so.
fn leases() -> Vec<Sample> {
    const ROUNDED: Expected = Warned(APP, &["rounded"]);
    let kvs = |id: &str| objects(BASE64_KEYS, BASE64_VALUES, &format!(r#","mod_revision":2,"lease":{id}"#));
    let exact = kvs("7587869785207165191");
    let round = kvs("7587869785207165000");
    vec![
        sample(response(HEADER, &exact), Read(APP)),
        sample(response(HEADER, &round), Read(APP)),
        sample([&*exact[0], &round[1]].join("\n"), Read(APP)),
        sample(kvs("\"7587869785207165191\"").join("\n"), Read(APP)),
        sample(response(ROUNDED_HEADER, &kvs("7")), Read(APP)),
        sample(response(ROUNDED_HEADER, &round), ROUNDED),
        sample([response(HEADER, &exact[..1]), response(ROUNDED_HEADER, &round[1..])].join("\n"), ROUNDED),
        sample(round.join("\n"), ROUNDED),
        sample(kvs("7587869785207164928").join("\n"), ROUNDED),
        sample(kvs("9223372036854776000").join("\n"), ROUNDED),
        sample(response(HEADER, &kvs("7.587869785207165e+18")), ROUNDED),
        sample(kvs("1.5").join("\n"), Refused(&["lease"])),
    ]
}
