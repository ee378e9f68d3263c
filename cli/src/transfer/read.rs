//! Reads the keys of a file: an export, or the JSON of `etcdctl get` or `consul kv export`.
//!
//! A file is a sequence of JSON values, laid out in any way. Arrays and the `kvs` of a response are read element by element.

use super::{
    InputError, Problem, Record,
    entry::{Entry, Fields, Place},
    text::Text,
};
use bytes::Bytes;
use serde::de::{self, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::Value;
use std::{
    cell::Cell,
    fmt,
    io::{self, ErrorKind, Read},
};

/// What a file held, beside its keys.
#[derive(Debug, Default)]
pub(crate) struct Contents {
    pub(crate) keys: u64,
    headers: u64,
    ends: u64,
    /// The sum of the counts in last lines.
    announced: Option<i64>,
    flagged_keys: u64,
    /// Keys of `get -w json`, and those of them that have a value.
    response_keys: u64,
    response_values: u64,
    is_limited: bool,
}

impl Contents {
    /// Whether the file may be the output of `get --keys-only`.
    pub(crate) fn lacks_values(&self) -> bool {
        self.response_keys > 0 && self.response_values == 0
    }

    /// What the user should know, although the file is valid.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let (keys, flagged) = (self.keys, self.flagged_keys);
        let edited = self.announced.filter(|announced| u64::try_from(*announced) != Ok(keys));
        let warnings = [
            edited.map(|count| {
                format!("the file was edited: its last line counts {count} keys, but it has {keys}")
            }),
            self.is_limited.then(|| "the file is incomplete: it was written by `get --limit`".to_owned()),
            self.lacks_values().then(|| "all values are empty, as after `get --keys-only`".to_owned()),
            (flagged > 0)
                .then(|| format!("etcd has no place for Consul's flags; keys that lose theirs: {flagged}")),
        ];
        warnings.into_iter().flatten().collect()
    }
}

/// Receives each key, with the prefix of the export that it belongs to (`None` in other files).
type Sink<'a> = dyn FnMut(Record, Option<&Bytes>) -> Result<(), InputError> + 'a;

/// Reads `input` to its end, or to the first error.
pub(crate) fn read(input: impl Read, sink: &mut Sink<'_>) -> Result<Contents, InputError> {
    let line = Cell::new(0);
    let mut parser =
        serde_json::Deserializer::from_reader(Text::new(input, &line).map_err(InputError::Read)?);
    let mut reader = Reader {
        sink,
        line: &line,
        open_line: None,
        prefix: None,
        contents: Contents::default(),
        error: None,
    };
    let mut is_empty = true;
    // Unless the input has ended, `end` fails without consuming more than whitespace.
    while let Err(error) = parser.end() {
        is_empty = false;
        let parsed =
            if error.is_io() { Err(error) } else { Node(&mut reader, Place::Line).deserialize(&mut parser) };
        parsed.map_err(|error| reader.explain(error))?;
    }
    match reader.contents {
        _ if is_empty => Err(InputError::Empty),
        contents if contents.headers > contents.ends => Err(Problem::Truncated.at(line.get())),
        contents => Ok(contents),
    }
}

struct Reader<'a, 'b> {
    sink: &'a mut Sink<'b>,
    line: &'a Cell<u64>,
    /// Where the unfinished object began. A missing brace is noticed only on the next line.
    open_line: Option<u64>,
    prefix: Option<Bytes>,
    contents: Contents,
    /// Our own error, which serde's cannot carry.
    error: Option<InputError>,
}

impl Reader<'_, '_> {
    fn accept(&mut self, entry: Entry, line: u64) -> Result<(), InputError> {
        let contents = &mut self.contents;
        let record = match entry {
            Entry::Header { prefix } => {
                contents.headers += 1;
                self.prefix = Some(prefix);
                return Ok(());
            }
            Entry::End { count } => {
                contents.ends += 1;
                contents.announced = count.map(|count| count.saturating_add(contents.announced.unwrap_or(0)));
                return Ok(());
            }
            Entry::Response { more } => {
                contents.is_limited = more;
                return Ok(());
            }
            Entry::Key(record) => record,
            Entry::EtcdKey(record) => {
                contents.response_keys += 1;
                contents.response_values += u64::from(!record.value.is_empty());
                record
            }
            Entry::ConsulKey { record, has_flags } => {
                contents.flagged_keys += u64::from(has_flags);
                record
            }
        };
        if record.key.is_empty() {
            return Err(Problem::EmptyKey.at(line));
        }
        contents.keys += 1;
        (self.sink)(Record { line, ..record }, self.prefix.as_ref())
    }

    /// Keeps `error`, and returns one that stops the parser.
    fn stop<E: de::Error>(&mut self, error: InputError) -> E {
        self.error = Some(error);
        E::custom("stopped")
    }

    fn explain(&mut self, error: serde_json::Error) -> InputError {
        let line = self.line.get().max(1);
        self.error.take().unwrap_or_else(|| match error.io_error_kind() {
            Some(ErrorKind::InvalidData) => Problem::Encoding.at(line),
            Some(_) => InputError::Read(io::Error::from(error)),
            None => Problem::Json(error).at(self.open_line.unwrap_or(line)),
        })
    }
}

/// An object, or an array of objects.
struct Node<'r, 'a, 'b>(&'r mut Reader<'a, 'b>, Place);

impl<'de> DeserializeSeed<'de> for Node<'_, '_, '_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<(), D::Error> {
        parser.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Node<'_, '_, '_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(r#"an object such as {"key":"a","value":"b"}"#)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        let Node(reader, place) = self;
        reader.open_line = None;
        loop {
            let place =
                if place == Place::Line && reader.contents.headers == 0 { Place::Array } else { place };
            if list.next_element_seed(Node(reader, place))?.is_none() {
                return Ok(());
            }
        }
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        let Node(reader, place) = self;
        let (line, mut fields) = (reader.line.get(), Fields::default());
        reader.open_line = Some(line);
        while let Some(name) = map.next_key::<String>()? {
            let value = match name.as_str() {
                "kvs" => map.next_value_seed(Node(reader, Place::Kvs)).map(|()| Value::Null)?,
                _ => map.next_value()?,
            };
            fields.push(name, value).map_err(|problem| reader.stop(problem.at(line)))?;
        }
        reader.open_line = None;
        let entry = fields.into_entry(place).map_err(|problem| problem.at(line));
        entry.and_then(|entry| reader.accept(entry, line)).map_err(|error| reader.stop(error))
    }
}
