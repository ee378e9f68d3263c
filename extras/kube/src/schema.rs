//! The messages of Kubernetes' built-in kinds, read from `schema.txt` at their first use.
//!
//! In that file an unindented line names a message, as `API_VERSION.NAME`. Each line below it is a field:
//! `NUMBER JSON_NAME TYPE [omit|null]`. The name `-` marks an inlined struct. `[]` before the type marks a
//! list, and `{}` a map with string keys.

use std::{collections::BTreeMap, sync::LazyLock};

/// The message of `metadata`.
pub(crate) const OBJECT_META: &str = "meta.k8s.io/v1.ObjectMeta";

static MESSAGES: LazyLock<BTreeMap<&str, Vec<Field>>> = LazyLock::new(|| {
    let mut messages: Vec<(&str, Vec<Field>)> = Vec::new();
    for line in include_str!("schema.txt").lines().filter(|line| !line.starts_with('#')) {
        match (line.strip_prefix(' '), messages.last_mut()) {
            (Some(line), Some((_, fields))) => {
                fields.push(Field::parse(line).expect("the table is a constant, and tested"));
            }
            _ => messages.push((line, Vec::new())),
        }
    }
    messages.into_iter().collect()
});

/// The fields of a message.
pub(crate) fn message(name: &str) -> Option<&'static [Field]> {
    MESSAGES.get(name).map(Vec::as_slice)
}

/// How much of an object the schema describes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Coverage {
    Complete,
    UnknownFields,
    UnknownKind,
}

#[derive(Debug)]
pub(crate) struct Field {
    pub(crate) number: u32,
    /// `None` for a struct whose fields are inlined.
    pub(crate) name: Option<&'static str>,
    pub(crate) shape: Shape,
    pub(crate) kind: Kind,
    pub(crate) presence: Presence,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shape {
    Single,
    List,
    Map,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Bool,
    Int,
    String,
    Bytes,
    /// A list of strings in a message of its own.
    Strings,
    Time,
    MicroTime,
    Quantity,
    IntOrString,
    /// An embedded document: `RawExtension` or `FieldsV1`.
    Raw,
    Message(&'static str),
}

/// When Go's JSON has the field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Presence {
    /// Whenever it is stored.
    Stored,
    /// Unless it is zero or empty.
    OmitZero,
    /// Always: null if it is not stored.
    Null,
}

impl Field {
    fn parse(line: &'static str) -> Option<Field> {
        let mut words = line.split(' ');
        let number = words.next()?.parse().ok()?;
        let name = words.next()?;
        let kind = words.next()?;
        let (shape, kind) = match kind.split_at_checked(2)? {
            ("[]", kind) => (Shape::List, kind),
            ("{}", kind) => (Shape::Map, kind),
            _ => (Shape::Single, kind),
        };
        let kind = match kind {
            "bool" => Kind::Bool,
            "int" => Kind::Int,
            "string" => Kind::String,
            "bytes" => Kind::Bytes,
            "strings" => Kind::Strings,
            "time" => Kind::Time,
            "microtime" => Kind::MicroTime,
            "quantity" => Kind::Quantity,
            "intorstring" => Kind::IntOrString,
            "raw" => Kind::Raw,
            message => Kind::Message(message),
        };
        let presence = match words.next() {
            None => Presence::Stored,
            Some("omit") => Presence::OmitZero,
            Some("null") => Presence::Null,
            Some(_) => return None,
        };
        Some(Field { number, name: Some(name).filter(|name| *name != "-"), shape, kind, presence })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_type_is_defined_and_only_structs_are_inlined() {
        for field in MESSAGES.values().flatten() {
            match field.kind {
                Kind::Message(name) => assert!(message(name).is_some(), "{field:?}"),
                _ => assert!(field.name.is_some(), "{field:?}"),
            }
            assert!(field.name.is_some() || field.shape == Shape::Single, "{field:?}");
        }
    }
}
