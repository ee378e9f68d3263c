//! Truncated and hostile values.

use super::{envelope, field, fields, object, recorded};
use oxetcd_kube::{Decoded, Error, decode};

#[test]
fn a_truncated_object_is_never_shown_as_a_smaller_one() {
    let kinds = ["Lease", "Thing", "APIService"];
    for (_, stored) in recorded().filter(|(line, _)| kinds.iter().any(|kind| line["shown"]["kind"] == *kind))
    {
        let whole = object(&stored).to_yaml();
        for length in 0..stored.len() {
            if let Ok(Decoded::Object(cut)) = decode(&stored[..length]) {
                assert_eq!(cut.to_yaml(), whole, "{length} bytes");
            }
        }
    }
}

#[test]
fn deep_nesting_is_refused() {
    let protobuf = (0..2000).fold(vec![8, 1], |inner, _| field(2, inner));
    assert_eq!(decode(&envelope("v1", "Deep", &protobuf)).err(), Some(Error::TooComplex));
    assert_eq!(decode(&[&b"\xd9\xd9\xf7"[..], &[0x81; 100_000]].concat()).err(), Some(Error::TooComplex));
    assert_eq!(decode(&b"\xd9\xd9\xf7".repeat(100_000)).err(), Some(Error::Cbor));
    assert!(matches!(decode(r#"{"a":"#.repeat(100_000).as_bytes()), Ok(Decoded::Other)));
}

#[test]
fn small_input_cannot_become_large_output() {
    let containers = field(2, field(2, "").repeat(700_000));
    assert_eq!(decode(&envelope("v1", "Pod", &containers)).err(), Some(Error::TooComplex));
    assert_eq!(decode(b"\xd9\xd9\xf7\x9b\x7f\xff\xff\xff\xff\xff\xff\xff").err(), Some(Error::Cbor));
    let open = "[".repeat(100);
    let lines = r"a\n".repeat(10_000);
    let close = "]".repeat(100);
    let json = format!(r#"{{"apiVersion":"v1","kind":"A","a":{open}"{lines}"{close}}}"#);
    assert!(object(json.as_bytes()).to_yaml().len() < 2 * json.len());
}

#[test]
fn crd_with_many_versions_is_not_expanded() {
    let spec =
        serde_json::json!({"validation": "a".repeat(1000), "versions": vec![serde_json::json!({}); 1000]});
    let crd = serde_json::json!({"apiVersion": "apiextensions.k8s.io/v1beta1", "kind": "CustomResourceDefinition", "spec": spec});
    assert_eq!(fields(&object(crd.to_string().as_bytes())), crd);
}

#[test]
fn an_embedded_document_that_is_not_json_is_kept_in_base64() {
    let revision = object(&envelope("apps/v1", "ControllerRevision", &field(2, field(1, "{"))));
    assert_eq!(fields(&revision)["data"], "ew==");
}
