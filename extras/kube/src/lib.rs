//! Decodes the objects that Kubernetes stores in etcd to YAML, with the fields that `kubectl get -o yaml`
//! shows. It does no I/O.
//!
//! ```
//! let value = b"k8s\0\x0a\x09\x0a\x02v1\x12\x03Pod\x12\x07\x0a\x05\x0a\x03web";
//! let Ok(oxetcd_kube::Decoded::Object(pod)) = oxetcd_kube::decode(value) else { panic!("not an object") };
//! assert_eq!(pod.to_yaml(), "apiVersion: v1\nkind: Pod\nmetadata:\n  name: web\n");
//! ```
//!
//! Built-in kinds are stored as protobuf, and need the table of `schema.txt`. Custom resources are JSON or
//! CBOR. All three become one tree, which is written as YAML. Any input is safe: depth is bounded, memory is
//! linear in the input's size, and the output has no control characters but tabs and line feeds.
//!
//! `src/schema.txt` is derived from the Go modules `k8s.io/api` and `k8s.io/apimachinery`, copyright The
//! Kubernetes Authors, under the Apache License 2.0.

// To add a release of Kubernetes, list it in `generate/main.go` and run `cargo xtask kube --write`.

mod cbor;
mod error;
mod json;
mod object;
mod protobuf;
mod schema;
mod tree;
mod wire;
mod yaml;

pub use error::Error;
pub use object::Object;

use std::fmt;
use tree::Budget;

const ENCRYPTED: &[u8] = b"k8s:enc:";

/// The result of decoding a value.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Decoded {
    /// A Kubernetes object.
    Object(Object),
    /// An object that the API server has encrypted.
    Encrypted(Encrypted),
    /// Not Kubernetes' data.
    Other,
}

/// How a value is encrypted. Displayed as a sentence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Encrypted {
    provider: String,
    key_name: String,
}

impl Encrypted {
    /// Parses `PROVIDER:VERSION:NAME:CIPHERTEXT`.
    fn parse(rest: &[u8]) -> Self {
        const NAME_BYTES: usize = 128;
        let mut parts = rest.split(|byte| *byte == b':');
        let mut next = || {
            let part = parts.next().unwrap_or_default();
            part[..part.len().min(NAME_BYTES)].escape_ascii().to_string()
        };
        Encrypted { provider: format!("{} {}", next(), next()), key_name: next() }
    }
}

impl fmt::Display for Encrypted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Encrypted { provider, key_name } = self;
        write!(
            f,
            "This value is encrypted by Kubernetes ({provider}, key \"{key_name}\"); only the API server can read it."
        )
    }
}

/// Decodes a value.
///
/// # Errors
/// When the value begins as Kubernetes' protobuf or CBOR does, but is truncated, malformed or nested too
/// deeply.
pub fn decode(value: &[u8]) -> Result<Decoded, Error> {
    if let Some(rest) = value.strip_prefix(ENCRYPTED) {
        return Ok(Decoded::Encrypted(Encrypted::parse(rest)));
    }
    let budget = &mut Budget::for_input(value);
    let object = if let Some(envelope) = value.strip_prefix(protobuf::MAGIC) {
        let (tree, coverage) = protobuf::parse(envelope, budget)?;
        Some(Object::new(tree, coverage).ok_or(Error::Protobuf)?)
    } else if value.starts_with(cbor::MAGIC) {
        Object::new(cbor::parse(value, 0, budget)?, schema::Coverage::Complete)
    } else if value.trim_ascii_start().starts_with(b"{") {
        json::parse(value, 0, budget).and_then(|tree| Object::new(tree, schema::Coverage::Complete))
    } else {
        None
    };
    Ok(object.map_or(Decoded::Other, Decoded::Object))
}
