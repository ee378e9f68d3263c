//! Reads the keys of a file: an export, or the JSON of `etcdctl get` or `consul kv export`.
//!
//! A file is a sequence of JSON values, laid out in any way. Arrays and the `kvs` of a response are read
//! element by element.

use super::{
    Base64, Contents, InputError, Problem, Record,
    encoding::Decoder,
    entry::{DATA_FIELDS, Entry, Fields, Place},
    text::{Position, Text},
};
use bytes::Bytes;
use serde::de::{self, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::Value;
use std::{
    fmt,
    io::{self, ErrorKind, Read},
};

/// The most that is read at once outside keys and values. As a tree it takes a hundred times the memory.
const MAX_OTHER_BYTES: usize = 64 << 10;

/// How to read a file.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Options {
    /// Overrides the encoding of the file's format.
    pub(crate) base64: Option<Base64>,
    /// The longest key or value, as JSON.
    pub(crate) max_value_bytes: usize,
}

/// Receives each key, with the prefix of the export that it belongs to (`None` in other files).
type Sink<'a> = dyn FnMut(Record, Option<&Bytes>) -> Result<(), InputError> + 'a;

/// Reads `input` to its end, or to the first error.
pub(crate) fn read(input: impl Read, options: Options, sink: &mut Sink<'_>) -> Result<Contents, InputError> {
    let position = Position { allowance: MAX_OTHER_BYTES.into(), ..Position::default() };
    let mut parser =
        serde_json::Deserializer::from_reader(Text::new(oxetcd_gotext::text::reader(input), &position));
    let mut reader = Reader {
        sink,
        position: &position,
        max_value_bytes: options.max_value_bytes,
        open_line: None,
        prefix: None,
        contents: Contents { decoder: Decoder::new(options.base64), ..Contents::default() },
        error: None,
    };
    let mut is_empty = true;
    // Unless the input has ended, `end` fails without consuming more than whitespace.
    while let Err(error) = parser.end() {
        is_empty = false;
        let parsed = if error.is_io() {
            Err(error)
        } else {
            ValueSeed(&mut reader, Place::Line).deserialize(&mut parser)
        };
        parsed.map_err(|error| reader.explain(error))?;
    }
    if is_empty {
        return Err(InputError::Empty);
    }
    reader.contents.check(position.line.get())?;
    Ok(reader.contents)
}

struct Reader<'a, 'b> {
    sink: &'a mut Sink<'b>,
    position: &'a Position,
    max_value_bytes: usize,
    /// Where the unfinished object began. A missing brace is noticed only on the next line.
    open_line: Option<u64>,
    prefix: Option<Bytes>,
    contents: Contents,
    /// Our own error, which serde's cannot carry.
    error: Option<InputError>,
}

impl Reader<'_, '_> {
    fn accept(&mut self, entry: Entry, place: Place, line: u64) -> Result<(), InputError> {
        let contents = &mut self.contents;
        let record = match entry {
            Entry::Header { prefix } => {
                contents.headers += 1;
                contents.decoder.is_in_export = contents.headers > contents.ends;
                self.prefix = Some(prefix);
                return Ok(());
            }
            Entry::End { count } => {
                contents.ends += 1;
                contents.decoder.is_in_export = contents.headers > contents.ends;
                contents.announced = count.map(|count| count.saturating_add(contents.announced.unwrap_or(0)));
                return Ok(());
            }
            Entry::Response { more, has_header } => {
                contents.is_trimmed |= !has_header;
                contents.is_limited = more;
                return Ok(());
            }
            Entry::Key(record) => record,
            Entry::EtcdKey(record) => {
                contents.is_trimmed |= place != Place::Kvs;
                contents.has_value = contents.has_value.max(Some(!record.value.is_empty()));
                record
            }
            Entry::ConsulKey { record, has_flags } => {
                contents.is_trimmed |= place != Place::Array;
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

    /// Reads the value of the field `name`, which follows `fields` in the object of `line`.
    fn field<'de, A: MapAccess<'de>>(
        &mut self,
        map: &mut A,
        name: &str,
        fields: &Fields,
        line: u64,
    ) -> Result<Value, A::Error> {
        let allowance = &self.position.allowance;
        let is_data = DATA_FIELDS.contains(&name);
        allowance.set(if is_data { self.max_value_bytes } else { MAX_OTHER_BYTES });
        let value = match name {
            "kvs" => return map.next_value_seed(ValueSeed(self, Place::Kvs)).map(|()| Value::Null),
            _ if is_data => map.next_value_seed(Data(name)),
            _ => map.next_value(),
        };
        let is_spent = allowance.replace(MAX_OTHER_BYTES) == 0;
        let problem = match value {
            Err(_) if is_spent && is_data => {
                Problem::ValueTooLong { field: name.to_owned(), max_bytes: self.max_value_bytes }
            }
            Err(_) if is_spent => {
                fields.first_unknown(name).map_or(Problem::TooLong(MAX_OTHER_BYTES), Problem::UnknownField)
            }
            _ => return value,
        };
        Err(self.stop(problem.at(line)))
    }

    /// Keeps `error`, and returns one that stops the parser.
    fn stop<E: de::Error>(&mut self, error: InputError) -> E {
        self.error = Some(error);
        E::custom("stopped")
    }

    fn explain(&mut self, error: serde_json::Error) -> InputError {
        let line = self.position.line.get().max(1);
        self.error.take().unwrap_or_else(|| match error.io_error_kind() {
            Some(ErrorKind::InvalidData) => Problem::Encoding.at(line),
            Some(ErrorKind::FileTooLarge) => Problem::TooLong(MAX_OTHER_BYTES).at(line),
            Some(_) => InputError::Read(io::Error::from(error)),
            None => Problem::Json(error).at(self.open_line.unwrap_or(line)),
        })
    }
}

/// An object, or an array of objects.
struct ValueSeed<'r, 'a, 'b>(&'r mut Reader<'a, 'b>, Place);

impl<'de> DeserializeSeed<'de> for ValueSeed<'_, '_, '_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<(), D::Error> {
        parser.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for ValueSeed<'_, '_, '_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(r#"an object such as {"key":"a","value":"b"}"#)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        let ValueSeed(reader, place) = self;
        reader.open_line = None;
        let outer = reader.contents.has_value.take();
        loop {
            let place =
                if place == Place::Line && reader.contents.headers == 0 { Place::Array } else { place };
            if list.next_element_seed(ValueSeed(reader, place))?.is_none() {
                reader.contents.end_list(outer);
                return Ok(());
            }
        }
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        let ValueSeed(reader, place) = self;
        let line = reader.position.line.get();
        let mut fields = Fields::default();
        reader.open_line = Some(line);
        while let Some(name) = map.next_key::<String>()? {
            let value = reader.field(&mut map, &name, &fields, line)?;
            fields.push(name, value).map_err(|problem| reader.stop(problem.at(line)))?;
        }
        reader.open_line = None;
        let entry = fields.into_entry(place, &mut reader.contents).map_err(|problem| problem.at(line));
        entry.and_then(|entry| reader.accept(entry, place, line)).map_err(|error| reader.stop(error))
    }
}

/// A string or null in the field of this name. Anything else is refused at its first byte.
struct Data<'a>(&'a str);

impl<'de> DeserializeSeed<'de> for Data<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<Value, D::Error> {
        parser.deserialize_any(self)
    }
}

impl Visitor<'_> for Data<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{}\" to be a string, in quotes", self.0)
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_str<E>(self, text: &str) -> Result<Value, E> {
        Ok(text.into())
    }
}
