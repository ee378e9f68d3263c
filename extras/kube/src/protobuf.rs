//! Kubernetes' protobuf to a tree, by the schema and the rules of Go's `encoding/json`.

use crate::{
    Error, cbor, json,
    schema::{self, Coverage, Field, Kind, Presence, Shape},
    tree::{Budget, Tree},
    wire::{Entry, Fields, Wire},
};
use oxetcd_gotext::words::is_printable;

/// Precedes the envelope, a `runtime.Unknown`.
pub(crate) const MAGIC: &[u8] = b"k8s\0";

/// The fields that all Kubernetes kinds have in common.
const ANY_KIND: &[Field] = &[Field {
    number: 1,
    name: Some("metadata"),
    shape: Shape::Single,
    kind: Kind::Message(schema::OBJECT_META),
    presence: Presence::Stored,
}];

pub(crate) fn parse(envelope: &[u8], budget: &mut Budget) -> Result<(Tree, Coverage), Error> {
    let envelope = Fields::parse(envelope)?;
    let (Some(type_meta), Some(body)) = (envelope.bytes(1), envelope.bytes(2)) else {
        return Err(Error::Protobuf);
    };
    let type_meta = Fields::parse(type_meta)?;
    let [api_version, kind] =
        [1, 2].map(|at| String::from_utf8_lossy(type_meta.bytes(at).unwrap_or_default()));
    let mut parser = Parser { budget, coverage: Coverage::Complete };
    let mut tree = match schema::message(&format!("{api_version}.{kind}")) {
        _ if envelope.bytes(4) == Some(b"application/json") => {
            json::parse(body, 0, parser.budget).ok_or(Error::Protobuf)?
        }
        Some(fields) => parser.message(fields, body, 0)?,
        None => {
            let tree = parser.message(ANY_KIND, body, 0).or_else(|_| parser.message(&[], body, 0))?;
            parser.coverage = Coverage::UnknownKind;
            tree
        }
    };
    tree.set("apiVersion", Tree::Text(api_version.into_owned()));
    tree.set("kind", Tree::Text(kind.into_owned()));
    Ok((tree, parser.coverage))
}

struct Parser<'a> {
    budget: &'a mut Budget,
    coverage: Coverage,
}

impl Parser<'_> {
    fn message(&mut self, schema: &[Field], bytes: &[u8], depth: usize) -> Result<Tree, Error> {
        let stored = Fields::parse(bytes)?;
        let mut entries = Vec::new();
        for name in
            schema.iter().filter(|field| field.presence == Presence::Null).filter_map(|field| field.name)
        {
            self.budget.charge(depth + 1)?;
            entries.push((name.to_owned(), Tree::Null));
        }
        for (number, occurrences) in stored.groups() {
            let Some(field) = schema.iter().find(|field| field.number == number && fits(field, occurrences))
            else {
                self.coverage = Coverage::UnknownFields;
                entries.push((number.to_string(), untyped_field(occurrences, depth + 1, self.budget)?));
                continue;
            };
            if field.presence == Presence::OmitZero
                && matches!(occurrences, [(_, Wire::Varint(0) | Wire::Bytes([]))])
                && field.shape == Shape::Single
            {
                continue;
            }
            match (field.name, self.field(field, occurrences, depth + 1)?) {
                (None, Tree::Map(inlined)) => entries.extend(inlined),
                (_, value) if field.presence == Presence::OmitZero && value.is_zero() => {}
                (name, value) => entries.push((name.unwrap_or_default().to_owned(), value)),
            }
        }
        Ok(Tree::map(entries))
    }

    fn field(&mut self, field: &Field, occurrences: &[Entry<'_>], depth: usize) -> Result<Tree, Error> {
        match (field.shape, occurrences) {
            (Shape::Single, [.., (_, last)]) => self.value(field.kind, *last, depth),
            (Shape::Map, _) => {
                self.budget.charge(depth)?;
                let entries =
                    occurrences.iter().map(|(_, wire)| self.map_entry(field.kind, *wire, depth + 1));
                entries.collect::<Result<_, _>>().map(Tree::map)
            }
            _ => self.list(field.kind, occurrences, depth),
        }
    }

    fn list(&mut self, kind: Kind, occurrences: &[Entry<'_>], depth: usize) -> Result<Tree, Error> {
        self.budget.charge(depth)?;
        let items = occurrences.iter().map(|(_, wire)| self.value(kind, *wire, depth + 1));
        items.collect::<Result<_, _>>().map(Tree::List)
    }

    fn map_entry(&mut self, kind: Kind, wire: Wire<'_>, depth: usize) -> Result<(String, Tree), Error> {
        let Wire::Bytes(bytes) = wire else { return Err(Error::Protobuf) };
        let entry = Fields::parse(bytes)?;
        let name = String::from_utf8_lossy(entry.bytes(1).unwrap_or_default()).into_owned();
        Ok((name, self.value(kind, entry.last(2).unwrap_or(Wire::Bytes(&[])), depth)?))
    }

    fn value(&mut self, kind: Kind, wire: Wire<'_>, depth: usize) -> Result<Tree, Error> {
        self.budget.charge(depth)?;
        Ok(match (kind, wire) {
            (Kind::Bool, Wire::Varint(value)) => Tree::Bool(value != 0),
            (Kind::Int, Wire::Varint(value)) => Tree::number(value.cast_signed()),
            (Kind::String, Wire::Bytes(bytes)) => Tree::text(bytes),
            (Kind::Bytes, Wire::Bytes(bytes)) => Tree::base64(bytes),
            (Kind::Strings, Wire::Bytes(bytes)) => {
                self.list(Kind::String, Fields::parse(bytes)?.all(1), depth)?
            }
            (Kind::Time | Kind::MicroTime, Wire::Bytes([])) => Tree::Null,
            (Kind::Time, Wire::Bytes(bytes)) => time(&Fields::parse(bytes)?, 0),
            (Kind::MicroTime, Wire::Bytes(bytes)) => time(&Fields::parse(bytes)?, 6),
            (Kind::Quantity, Wire::Bytes(bytes)) => {
                Tree::text(Fields::parse(bytes)?.bytes(1).unwrap_or(b"0"))
            }
            (Kind::IntOrString, Wire::Bytes(bytes)) => match Fields::parse(bytes)? {
                fields if fields.int(1) == 0 => Tree::number(fields.int(2)),
                fields => Tree::text(fields.bytes(3).unwrap_or_default()),
            },
            (Kind::Raw, Wire::Bytes(bytes)) => {
                self.embedded(Fields::parse(bytes)?.bytes(1).unwrap_or_default(), depth)
            }
            (Kind::Message(name), Wire::Bytes(bytes)) => {
                self.message(schema::message(name).unwrap_or_default(), bytes, depth)?
            }
            _ => return Err(Error::Protobuf),
        })
    }

    /// A document inside the object; in base64 if it cannot be parsed.
    fn embedded(&mut self, document: &[u8], depth: usize) -> Tree {
        let tree = match document {
            [] => Some(Tree::Null),
            _ if document.starts_with(cbor::MAGIC) => cbor::parse(document, depth, self.budget).ok(),
            _ => json::parse(document, depth, self.budget),
        };
        tree.unwrap_or_else(|| Tree::base64(document))
    }
}

/// Whether the stored field has the schema's wire type. Alpha APIs reuse numbers.
fn fits(field: &Field, occurrences: &[Entry<'_>]) -> bool {
    let is_varint = matches!(field.kind, Kind::Bool | Kind::Int) && field.shape != Shape::Map;
    occurrences.iter().all(|(_, wire)| match wire {
        Wire::Varint(_) => is_varint,
        Wire::Bytes(_) => !is_varint,
        Wire::Fixed(_) => false,
    })
}

/// RFC 3339 with `digits` after the seconds; a number of seconds if that is out of range.
fn time(fields: &Fields<'_>, digits: usize) -> Tree {
    let nanoseconds =
        i32::try_from(fields.int(2)).ok().filter(|nanoseconds| (0..1_000_000_000).contains(nanoseconds));
    match nanoseconds.and_then(|nanoseconds| jiff::Timestamp::new(fields.int(1), nanoseconds).ok()) {
        Some(time) => Tree::Text(format!("{time:.digits$}")),
        None => Tree::number(fields.int(1)),
    }
}

// Protobuf fields without a schema. They are named by number, and their types are guessed.

/// The value of a field, or a list if it occurs more than once.
fn untyped_field(occurrences: &[Entry<'_>], depth: usize, budget: &mut Budget) -> Result<Tree, Error> {
    if let [(_, only)] = occurrences {
        return value(*only, depth, budget);
    }
    let items = occurrences.iter().map(|(_, wire)| value(*wire, depth + 1, budget));
    items.collect::<Result<_, _>>().map(Tree::List)
}

fn value(wire: Wire<'_>, depth: usize, budget: &mut Budget) -> Result<Tree, Error> {
    budget.charge(depth)?;
    let bytes = match wire {
        Wire::Varint(number) => return Ok(Tree::number(number.cast_signed())),
        Wire::Fixed(number) => return Ok(Tree::number(number)),
        Wire::Bytes(bytes) => bytes,
    };
    let is_text = str::from_utf8(bytes).is_ok_and(is_printable);
    // A line feed is also the tag of a first field that holds a string.
    let fields = if is_text && !bytes.starts_with(b"\n") { None } else { Fields::parse(bytes).ok() };
    let Some(fields) = fields else {
        return Ok(if is_text { Tree::text(bytes) } else { Tree::base64(bytes) });
    };
    let entries =
        fields.groups().map(|(number, all)| Ok((number.to_string(), untyped_field(all, depth + 1, budget)?)));
    entries.collect::<Result<_, _>>().map(Tree::map)
}
