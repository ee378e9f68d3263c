//! Files as people and other programs write them.

use super::{InputError, Options, Record, Spool, Writer, read};
use crate::print::Output;
use oxetcd_api::mvccpb::KeyValue;
use proptest::prelude::*;

const HEADER: &str = r#"{"format":"oxetcd-export","version":1,"revision":7,"prefix":""}"#;
const A: &str = r#"{"key":"a","value":"é\r\n😀"}"#;
const B: &str = r#"{"key_base64":"Yg==","value":""}"#;
const END: &str = r#"{"end":true,"count":2}"#;

fn load(input: &[u8]) -> Result<(Vec<Record>, Vec<String>), InputError> {
    let mut spool = Spool::new()?;
    let options = Options { base64: None, max_value_bytes: 100_000 };
    let contents = read(input, options, &mut |record, _| spool.push(&record))?;
    spool.check_unique()?;
    Ok((spool.records()?.collect::<Result<_, _>>()?, contents.warnings()))
}

/// Checks that `input` holds the keys of `A` and `B`, and returns its warnings.
#[track_caller]
fn holds_both(input: impl AsRef<[u8]>) -> Vec<String> {
    let (mut records, warnings) = load(input.as_ref()).unwrap_or_else(|error| panic!("{error}"));
    records.sort_by_key(|record| record.key.clone());
    let pairs: Vec<_> = records.iter().map(|record| (&record.key[..], &record.value[..])).collect();
    assert_eq!(pairs, [(&b"a"[..], "é\r\n😀".as_bytes()), (b"b", b"")]);
    warnings
}

#[track_caller]
fn refused(input: impl AsRef<[u8]>, line: u64, cause: &str) {
    let message = load(input.as_ref()).expect_err("it is invalid").to_string();
    assert!(message.starts_with(&format!("line {line}: ")) && message.contains(cause), "{message}");
}

fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(unit).collect()
}

#[test]
fn encodings_and_line_ends_do_not_matter() {
    for end in ["\n", "\r\n", "\r", " \t\n\n"] {
        let text = [HEADER, A, B, END].join(end);
        let marked = format!("\u{feff}{text}");
        let wide = |unit| utf16(&marked, unit);
        for bytes in [wide(u16::to_le_bytes), wide(u16::to_be_bytes), marked.clone().into(), text.into()] {
            assert_eq!(holds_both(bytes), [""; 0]);
        }
    }
    holds_both(format!("\u{feff}{A}\r\n\u{feff}{B}\r\n\x1a"));
}

#[test]
fn files_may_be_edited_sorted_and_concatenated() {
    let one = END.replace('2', "1");
    for lines in [
        &[B, A][..],
        &[END, HEADER, B, A],
        &[HEADER, A, &one, HEADER, B, &one],
        &[A, B, r#"{"end":true,"count":2.0}"#],
    ] {
        assert_eq!(holds_both(lines.join("\n")), [""; 0]);
    }
    holds_both(format!("[{HEADER},{A},{B},{END}]").replace(',', ",\n  "));
    let warnings = holds_both([HEADER, A, B, &END.replace('2', "3")].join("\n"));
    assert!(warnings[0].contains("counts 3 keys, but it has 2"), "{warnings:?}");
}

#[test]
fn the_json_of_etcdctl_and_consul_is_base64() {
    let kvs = r#"{"key":"YQ==","create_revision":2,"mod_revision":2,"version":1,"value":"w6kNCvCfmIA=","lease":7587869785207165191},
                 {"key":"Yg==","create_revision":"3","mod_revision":"3","version":"1"}"#;
    let response = format!(r#"{{"header":{{"revision":3}},"kvs":[{kvs}],"count":2}}"#);
    assert_eq!(holds_both(&response), [""; 0]);
    let (records, _) = load(response.as_bytes()).expect("valid");
    assert_eq!((records[0].lease, records[0].ttl_s, records[1].line), (7587869785207165191, None, 2));
    holds_both(kvs.replace("},\n", "}\n"));
    assert!(holds_both(response.replace("\"count\"", "\"more\":true,\"count\""))[0].contains("--limit"));
    let consul = r#"[{"key":"a","flags":0,"value":"w6kNCvCfmIA="}, {"key":"b","flags":0,"value":null}]"#;
    assert_eq!(holds_both(consul), [""; 0]);
    assert!(holds_both(consul.replace(":0", ":42"))[0].contains("flags"));
    assert!(load(br#"{"header":{"revision":1}}"#).expect("no keys").0.is_empty());
}

#[test]
fn errors_give_line_and_cause() {
    for (line, cause) in [
        (r#"{"key":"k","value":"v""#, "invalid JSON"),
        (r#"{"key":"k","value":"v"},"#, "without commas"),
        ("# comment", "comments"),
        ("7", "expected an object"),
        (r#"{"key":"k","value":"C:\x86"}"#, "backslash"),
        (r#"{"key":"k","value":"\ud800"}"#, "invalid JSON"),
        (r#"{"key":"k","vaule":"v"}"#, "unknown field \"vaule\""),
        (r#"{"key":"k"}"#, "\"value\" is missing"),
        (r#"{"key":"k","value":null}"#, "\"value\" is missing"),
        (r#"{"key":"k","value":8080}"#, "in quotes"),
        (r#"{"key":"","value":"v"}"#, "empty"),
        (r#"{"key":"k","value":"v","value":"w"}"#, "twice"),
        (r#"{"key":"k","value":"v","value_base64":""}"#, "exclude"),
        (r#"{"key":"k","value_base64":"*"}"#, "not base64"),
        (r#"{"key":"k","value":"v","ttl":5}"#, "\"lease\" is missing"),
        (r#"{"key":"k","value":"v","lease":10}"#, "hexadecimal"),
        (r#"{"key":"k","value":"v","lease":"a","ttl":9000000001}"#, "ttl"),
        (r#"{"key":"k","value":"v","end":false}"#, "unknown field \"end\""),
        (r#"[{"key":"k","value":"text"}]"#, "text or base64"),
        (r#"{"format":"oxetcd-export","version":2}"#, "version 2"),
        (A, "also on line 1"),
    ] {
        refused([A, "", line, B].join("\r\n"), 3, cause);
    }
    refused([A.as_bytes(), b"\n{\"key\":\"k\",\"value\":\"\xe9\"}"].concat(), 2, "UTF-8");
    refused(utf16(HEADER, u16::to_le_bytes), 1, "byte order mark");
    refused(utf16(HEADER, u16::to_be_bytes), 1, "byte order mark");
    refused([utf16(&format!("\u{feff}{A}\n"), u16::to_le_bytes), vec![0, 0xdc]].concat(), 2, "UTF-16");
    refused(b"\x1f\x8b\x08", 1, "decompress");
    refused("[".repeat(100_000), 1, "recursion");
}

#[test]
fn an_export_that_is_cut_anywhere_is_refused() {
    let whole = [HEADER, A, B, END].join("\n");
    for length in 0..whole.len() {
        assert!(load(&whole.as_bytes()[..length]).is_err(), "{length} bytes");
    }
    refused([HEADER, A, ""].join("\n"), 2, "truncated");
}

#[test]
fn the_format_is_that_of_the_manual() {
    let out = Output::memory();
    let mut writer = Writer::begin(&out, 7, b"\xff", 2);
    writer.key(&KeyValue { key: "a".into(), value: "é\t\"\r\n".into(), ..KeyValue::default() }, None);
    writer.key(
        &KeyValue { key: "\x7f".into(), value: "\x1b".into(), lease: 255, ..KeyValue::default() },
        Some(60),
    );
    writer.finish();
    let expected = r#"{"format":"oxetcd-export","version":1,"revision":7,"prefix_base64":"/w=="}
{"key":"a","value":"é\t\"\r\n"}
{"key_base64":"fw==","value_base64":"Gw==","lease":"00000000000000ff","ttl":60}
{"end":true,"count":2}
"#;
    assert_eq!(String::from_utf8_lossy(&out.contents()), expected);
}

proptest! {
    #[test]
    fn any_text_and_lease_read_back(key: String, value: Vec<char>, lease: i64) {
        let kv = KeyValue { key: format!("k{key}").into(), value: String::from_iter(value).into(), lease, ..KeyValue::default() };
        let out = Output::memory();
        let mut writer = Writer::begin(&out, 1, b"", 1);
        writer.key(&kv, Some(5));
        writer.finish();
        let expected = Record { key: kv.key, value: kv.value, lease, ttl_s: (lease != 0).then_some(5), line: 2, ..Record::default() };
        prop_assert_eq!(load(&out.contents()).expect("valid").0, [expected]);
    }
}
