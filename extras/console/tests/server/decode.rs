//! `POST /console/decode`.

use crate::support::{Server, http};
use serde_json::{Value, json};

const SECRET: &str = "k8s\0\n\x0c\n\x02v1\x12\x06Secret\x12\x08\x12\x06\n\x01a\x12\x01b";

#[test]
fn values_are_decoded_up_to_the_request_limit() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::start(dir.path(), &["--max-request-bytes=1000"]);
    let post = |value: &str| http(server.endpoint(), "POST", "/console/decode", value);
    let decode = |value: &str| serde_json::from_str::<Value>(&post(value).body).expect("JSON");
    let yaml = |data: &str| format!("apiVersion: v1\ndata:\n  a: {data}\nkind: Secret\n");
    assert_eq!(
        decode(SECRET),
        json!({"format": "kubernetes", "apiVersion": "v1", "kind": "Secret", "yaml": yaml("Yg=="), "redactedYaml": yaml("(hidden)")})
    );
    assert_eq!(decode(&"a".repeat(1000)), json!({"format": "none"}));
    let unknown = SECRET.replace("Secret", "Sorbet");
    for (value, format) in
        [("k8s:enc:kms:v2:vault:", "encrypted"), (&SECRET[..25], "none"), (&unknown, "kubernetes")]
    {
        let answer = decode(value);
        assert!(answer["format"] == format && answer["note"].is_string(), "{answer}");
    }
    assert_eq!(post(&"a".repeat(1001)).status, 413);
    assert_eq!(http(server.endpoint(), "GET", "/console/decode", "").status, 405);
}

#[test]
fn decode_route_is_disabled_with_console() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::start(dir.path(), &["--enable-console=false"]);
    assert_eq!(http(server.endpoint(), "POST", "/console/decode", "").status, 404);
}
