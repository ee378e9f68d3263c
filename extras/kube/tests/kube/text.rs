//! Strings and numbers survive YAML, and cannot control a terminal.

use super::{fields, object};
use proptest::prelude::*;
use serde_json::{Value, json};

fn yaml_of(value: Value) -> String {
    let yaml = object(json!({"apiVersion": "v1", "kind": "A", "v": value}).to_string().as_bytes()).to_yaml();
    yaml.replace("apiVersion: v1\nkind: A\nv: ", "")
}

#[test]
fn strings_ambiguous_in_yaml_1_1_are_quoted() {
    for text in [
        "yes",
        "N",
        "Off",
        "~",
        "<<",
        "=",
        "1_000",
        "010",
        "0x1F",
        "1e3",
        "12:30:00",
        "2025-01-02",
        ".5",
        "-.INF",
    ] {
        assert_eq!(yaml_of(text.into()), format!("\"{text}\"\n"));
    }
    for text in ["100m", "1Gi", "192.0.2.1", "--flag=a", "nginx:1.27", "25%", "é"] {
        assert_eq!(yaml_of(text.into()), format!("{text}\n"));
    }
    assert_eq!(yaml_of(json!(1e30)), "1.0e+30\n");
    assert_eq!(yaml_of("a\n b\n".into()), "|\n  a\n   b\n");
    assert_eq!(yaml_of("\x1b]0;\u{9b}\u{202e}\r\n".into()), "\"\\u001B]0;\\u009B\\u202E\\r\\n\"\n");
}

#[test]
fn numbers_keep_every_digit() {
    let exact = [
        "90.49633689116597",
        "0.1234567890123456789012",
        "-123456789012345678901234567890",
        "1.50",
        "2.5e-7",
    ];
    for (stored, shown) in exact.map(|number| (number, number)).into_iter().chain([("1E22", "1.0e+22")]) {
        let json = format!(r#"{{"apiVersion":"v1","kind":"A","a":["-1\\","\"2",true,3],"v":{stored}}}"#);
        let yaml = object(json.as_bytes()).to_yaml();
        assert!(yaml.contains("\n- 3\n") && yaml.ends_with(&format!("\nv: {shown}\n")), "{yaml}");
    }
}

fn any_json() -> impl Strategy<Value = Value> {
    let text = || {
        prop_oneof![
            10 => "[-a1 \n\t:#.'\"?,\\[{|+e_]{0,6}",
            5 => prop::collection::vec(any::<char>(), 0..6).prop_map(String::from_iter),
            1 => "[a ]{1100}",
        ]
    };
    let leaf =
        prop_oneof![5 => text().prop_map(Value::from), 1 => any::<Option<i64>>().prop_map(Value::from)];
    leaf.prop_recursive(4, 32, 4, move |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
            prop::collection::vec((text(), inner), 0..4).prop_map(Value::from_iter),
        ]
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2000))]

    #[test]
    fn any_document_reads_back(value in any_json()) {
        let document = json!({"apiVersion": "v1", "kind": "A", "v": value});
        let object = object(document.to_string().as_bytes());
        prop_assert_eq!(fields(&object), document);
        prop_assert!(!object.to_yaml().contains(|c: char| c.is_control() && c != '\n' && c != '\t'));
    }
}
