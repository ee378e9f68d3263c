//! Formats one log line with zap's field order, as JSON or in tab-separated columns.

use crate::{Format, Level, Notice, notice::TERMINAL_PREFIX, time::local_stamp};
use serde::Serialize;
use serde_json::{
    Serializer,
    ser::{CompactFormatter, Formatter},
};
use std::{io, time::SystemTime};

/// A builder of one log line.
#[derive(Debug)]
pub(super) struct Line {
    format: Format,
    fields: Vec<u8>,
}

impl Line {
    pub(super) fn new(format: Format) -> Self {
        Line { format, fields: Vec::new() }
    }

    /// Adds a field, unless it is only for the terminal's format.
    pub(super) fn field(&mut self, name: &str, value: &(impl Serialize + ?Sized)) {
        if name.starts_with(TERMINAL_PREFIX) {
            return;
        }
        let Format::Json = self.format else {
            if !self.fields.is_empty() {
                self.fields.extend_from_slice(b", ");
            }
            write(&mut self.fields, name, Spaced);
            self.fields.extend_from_slice(b": ");
            return write(&mut self.fields, value, Spaced);
        };
        self.fields.push(b',');
        write(&mut self.fields, name, CompactFormatter);
        self.fields.push(b':');
        write(&mut self.fields, value, CompactFormatter);
    }

    /// The complete line, with its newline.
    pub(super) fn finish(self, level: Level, caller: &str, message: &str) -> Vec<u8> {
        let stamp = local_stamp(SystemTime::now());
        let mut line = Vec::with_capacity(self.fields.len() + message.len() + caller.len() + 96);
        if self.format == Format::Console {
            for part in [&stamp, level.name(), caller] {
                line.extend_from_slice(part.as_bytes());
                line.push(b'\t');
            }
            // A multi-line message must not look like several log lines.
            line.extend(message.bytes().map(|byte| if byte == b'\n' { b' ' } else { byte }));
            if !self.fields.is_empty() {
                line.extend_from_slice(b"\t{");
                line.extend_from_slice(&self.fields);
                line.push(b'}');
            }
            line.push(b'\n');
            return line;
        }
        for (start, part) in [
            (&b"{\"level\":"[..], level.name()),
            (b",\"ts\":", &stamp),
            (b",\"caller\":", caller),
            (b",\"msg\":", message),
        ] {
            line.extend_from_slice(start);
            write(&mut line, part, CompactFormatter);
        }
        line.extend_from_slice(&self.fields);
        line.extend_from_slice(b"}\n");
        line
    }
}

fn write(out: &mut Vec<u8>, value: &(impl Serialize + ?Sized), formatter: impl Formatter) {
    let start = out.len();
    if let Err(error) = value.serialize(&mut Serializer::with_formatter(&mut *out, formatter)) {
        out.truncate(start);
        write(out, &format!("serialisation failed: {error}"), CompactFormatter);
    }
}

/// JSON with a space after each comma and colon, as zap's console encoder writes it.
struct Spaced;

impl Formatter for Spaced {
    fn begin_array_value<W: ?Sized + io::Write>(&mut self, writer: &mut W, first: bool) -> io::Result<()> {
        if first { Ok(()) } else { writer.write_all(b", ") }
    }

    fn begin_object_key<W: ?Sized + io::Write>(&mut self, writer: &mut W, first: bool) -> io::Result<()> {
        if first { Ok(()) } else { writer.write_all(b", ") }
    }

    fn begin_object_value<W: ?Sized + io::Write>(&mut self, writer: &mut W) -> io::Result<()> {
        writer.write_all(b": ")
    }
}

/// The `caller` field, such as `net/serve.rs:12`: directory, file and line.
pub(super) fn caller(file: Option<&str>, line: Option<u32>) -> String {
    let path = file.unwrap_or("unknown");
    let mut parts = path.rsplit(['/', '\\']);
    let name = parts.next().unwrap_or(path);
    let directory = parts.find(|part| *part != "src");
    match directory.filter(|directory| !directory.is_empty()) {
        Some(directory) => format!("{directory}/{name}:{}", line.unwrap_or(0)),
        None => format!("{name}:{}", line.unwrap_or(0)),
    }
}

impl Notice {
    /// The log line, with its newline, for a caller at `line` of `file`.
    pub fn line_from(&self, file: Option<&str>, line: Option<u32>, format: Format) -> Vec<u8> {
        let mut built = Line::new(format);
        for (name, value) in &self.fields {
            built.field(name, value);
        }
        built.finish(self.level, &caller(file, line), &self.message)
    }

    pub(super) fn to_line(&self, format: Format) -> String {
        String::from_utf8_lossy(&self.line_from(Some(file!()), Some(line!()), format)).into_owned()
    }
}
