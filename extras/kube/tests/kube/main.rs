//! The decoder, judged by what Kubernetes itself shows and by an independent YAML parser.

mod damaged;
mod text;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use oxetcd_kube::{Decoded, Object, decode};
use serde_json::{Value, json};

fn object(value: &[u8]) -> Object {
    match decode(value) {
        Ok(Decoded::Object(object)) => object,
        other => panic!("{other:?} for {}", value.escape_ascii()),
    }
}

fn fields(object: &Object) -> Value {
    let yaml = object.to_yaml();
    yaml_serde::from_str(&yaml).unwrap_or_else(|error| panic!("{error} in\n{yaml}"))
}

/// A length-delimited protobuf field.
fn field(number: u32, bytes: impl AsRef<[u8]>) -> Vec<u8> {
    let mut encoded = Vec::new();
    prost::encoding::bytes::encode(number, &bytes.as_ref().to_vec(), &mut encoded);
    encoded
}

fn envelope(api_version: &str, kind: &str, body: &[u8]) -> Vec<u8> {
    [b"k8s\0".to_vec(), field(1, [field(1, api_version), field(2, kind)].concat()), field(2, body)].concat()
}

/// The lines that `record.py` wrote, each with its stored value.
fn recorded() -> impl Iterator<Item = (Value, Vec<u8>)> {
    include_str!("stored.jsonl").lines().map(|line| {
        let line: Value = serde_json::from_str(line).expect("JSON");
        let stored = STANDARD.decode(line["stored"].as_str().expect("text")).expect("base64");
        (line, stored)
    })
}

fn differences(path: &str, decoded: &Value, shown: &Value, found: &mut Vec<String>) {
    match (decoded, shown) {
        (Value::Object(a), Value::Object(b))
            if a.len() == b.len() && a.keys().all(|name| b.contains_key(name)) =>
        {
            for (name, value) in a {
                differences(&format!("{path}.{name}"), value, &b[name], found);
            }
        }
        _ => found.extend((decoded != shown).then(|| format!("{path}: {decoded} instead of {shown}"))),
    }
}

#[test]
fn stored_objects_decode_to_kubectl_output() {
    assert!(recorded().count() > 60);
    let mut found = Vec::new();
    for (line, stored) in recorded() {
        let mut object = object(&stored);
        object.set_resource_version(line["revision"].as_i64().expect("a revision"));
        let decoded = fields(&object);
        differences(&line["key"].to_string(), &decoded, &line["shown"], &mut found);
        assert_eq!(object.note(), None);
    }
    assert!(found.is_empty(), "{found:#?}");
}

/// k8s.io/api has a sample of each kind, in which every field is set.
#[test]
#[ignore = "needs Go: run `cargo xtask kube`"]
fn the_samples_of_kubernetes_decode_to_their_json_external() {
    let directory = std::env::var("OXETCD_KUBE_SAMPLES").expect("the folder of the samples");
    let mut count = 0;
    for path in std::fs::read_dir(directory).expect("a folder").map(|entry| entry.expect("an entry").path()) {
        if path.extension().is_none_or(|extension| extension != "pb") {
            continue;
        }
        let json = std::fs::read(path.with_extension("json")).expect("JSON beside it");
        // Options, statuses and reviews of admission are never stored.
        if serde_json::from_slice::<Value>(&json).expect("JSON")["metadata"]["uid"].is_null() {
            continue;
        }
        let decoded = object(&std::fs::read(&path).expect("a sample"));
        assert_eq!(fields(&decoded), fields(&object(&json)), "{}", path.display());
        count += 1;
    }
    assert!(count > 100, "{count} samples");
}

#[test]
fn an_unknown_kind_shows_its_metadata_and_fields_by_number() {
    let spec =
        [field(1, "text"), vec![0x10, 7], field(3, [0xff, 0]), field(10, "a"), field(10, "b")].concat();
    let route =
        object(&envelope("example.com/v1", "Route", &[field(1, field(1, "web")), field(2, spec)].concat()));
    let expected = "\"2\":\n  \"1\": text\n  \"2\": 7\n  \"3\": /wA=\n  \"10\":\n  - a\n  - b\n\
                    apiVersion: example.com/v1\nkind: Route\nmetadata:\n  name: web\n";
    assert_eq!(route.to_yaml(), expected);
    assert!(route.note().is_some_and(|note| note.contains("kind")));
    let bare = object(&envelope("example.com/v1", "Bare", &field(1, "no metadata")));
    assert_eq!(fields(&bare)["1"], "no metadata");
}

#[test]
fn unknown_and_retyped_fields_are_shown_by_number() {
    let pod = object(&envelope("v1", "Pod", &field(2, [field(999, "new"), field(11, "retyped")].concat())));
    assert_eq!(fields(&pod)["spec"], json!({"999": "new", "11": "retyped", "containers": null}));
    assert!(pod.note().is_some());
}

#[test]
fn a_secret_is_redacted_with_its_copy_in_the_annotation() {
    let (_, stored) = recorded().find(|(line, _)| line["shown"]["kind"] == "Secret").expect("a Secret");
    let as_json = br#"{"apiVersion":"v1","kind":"Secret","stringData":{"password":"swordfish"}}"#;
    for value in [&stored[..], as_json, &envelope("v9", "Secret", &field(2, field(1, "swordfish")))] {
        let secret = object(value);
        assert!(secret.to_yaml().contains("swordfish"));
        let redacted = secret.redacted().expect("a copy").to_yaml();
        assert!(
            !redacted.contains("swordfish") && !redacted.contains(&STANDARD.encode("swordfish")),
            "{redacted}"
        );
    }
    assert_eq!(fields(&object(&stored).redacted().expect("a copy"))["data"]["password"], "(hidden)");
    assert!(object(&envelope("v1", "Pod", b"")).redacted().is_none());
}

#[test]
fn an_encrypted_value_names_its_provider_and_key() {
    let Ok(Decoded::Encrypted(how)) = decode(b"k8s:enc:aescbc:v1:key\x1b1:\xff\x00:") else {
        panic!("not encrypted")
    };
    assert!(how.to_string().contains(r#"(aescbc v1, key "key\x1b1")"#), "{how}");
}

#[test]
fn other_values_are_not_objects() {
    for value in ["", "k8s", "text", "{", "[1]", r#"{"kind":"Pod"}"#, r#"{"apiVersion":1,"kind":"Pod"}"#] {
        assert!(matches!(decode(value.as_bytes()), Ok(Decoded::Other)), "{value}");
    }
}

#[test]
fn cbor_may_have_tagged_bytes_and_indefinite_lengths() {
    let value = b"\xd9\xd9\xf7\xbf\x4aapiVersion\x42v1\x44kind\x7f\x61A\x61B\xff\x41b\xd6\x41\xff\x41l\x9f\x20\xf9\x3e\x00\xff\xff";
    assert_eq!(
        fields(&object(value)),
        json!({"apiVersion": "v1", "kind": "AB", "b": "/w==", "l": [-1, 1.5]})
    );
}
