//! Interprets one JSON object of a file. Its fields tell which program wrote it.

use super::{FORMAT, MAX_TTL_S, Problem, Record, VERSION};
use base64::{
    Engine as _, alphabet,
    engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig},
};
use bytes::Bytes;
use oxetcd_api::LeaseId;
use serde_json::Value;

const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);
/// The fields that only etcd's own JSON of a key has.
const REVISIONS: [&str; 3] = ["create_revision", "mod_revision", "version"];

/// Where an object stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Place {
    /// At the top level, or in an array after an export's header.
    Line,
    /// In any other array at the top level.
    Array,
    /// In the `kvs` of a range response.
    Kvs,
}

pub(super) enum Entry {
    /// The first line of an export.
    Header { prefix: Bytes },
    /// The last line of an export.
    End { count: Option<i64> },
    /// A key of an export.
    Key(Record),
    /// What is left of `etcdctl get -w json` without its `kvs`.
    Response { more: bool },
    /// A key of `etcdctl get -w json`, which omits empty values.
    EtcdKey(Record),
    /// A key of `consul kv export`.
    ConsulKey { record: Record, has_flags: bool },
}

/// An object's fields. Those that are understood are taken out; any other is an error.
#[derive(Default)]
pub(super) struct Fields(Vec<(String, Value)>);

impl Fields {
    pub(super) fn push(&mut self, name: String, value: Value) -> Result<(), Problem> {
        /// More than any entry has.
        const MAX_FIELDS: usize = 16;
        if self.has(&name) {
            return Err(Problem::RepeatedField(name));
        }
        if self.0.len() == MAX_FIELDS {
            return Err(Problem::UnknownField(name));
        }
        self.0.push((name, value));
        Ok(())
    }

    pub(super) fn into_entry(mut self, place: Place) -> Result<Entry, Problem> {
        let entry = if self.has("format") {
            // Later releases may add fields to the header.
            return self.header();
        } else if self.0.iter().any(|(name, value)| name == "end" && value == true) {
            self.discard(&["end"]);
            Entry::End { count: self.integer("count")? }
        } else if self.has("header") || self.has("kvs") {
            self.discard(&["header", "kvs", "count"]);
            Entry::Response { more: self.take("more").is_some_and(|more| more == true) }
        } else if place == Place::Kvs || REVISIONS[..2].iter().any(|name| self.has(name)) {
            self.etcd_key()?
        } else if self.has("flags") {
            self.consul_key()?
        } else if place == Place::Array && self.has("value") {
            return Err(Problem::AmbiguousArray);
        } else {
            return self.key();
        };
        self.finish().map(|()| entry)
    }

    fn header(mut self) -> Result<Entry, Problem> {
        let format = self.take("format").unwrap_or_default();
        if format != FORMAT {
            return Err(Problem::Format(format));
        }
        match self.integer("version")?.ok_or(Problem::Missing("version"))? {
            version if u64::try_from(version) == Ok(VERSION) => {}
            version => return Err(Problem::Version(version)),
        }
        Ok(Entry::Header { prefix: self.text_or_base64("prefix", "prefix_base64")?.unwrap_or_default() })
    }

    fn key(mut self) -> Result<Entry, Problem> {
        let (key, value) =
            (self.text_or_base64("key", "key_base64")?, self.text_or_base64("value", "value_base64")?);
        let not_hex = || Problem::Type { field: "lease", expected: "a string of hexadecimal digits" };
        let lease = match self.take("lease") {
            None => 0,
            Some(Value::String(hex)) => parse_lease(&hex).ok_or_else(not_hex)?,
            Some(_) => return Err(not_hex()),
        };
        let ttl_s = self.integer("ttl")?;
        if ttl_s.is_some_and(|ttl_s| !(-1..=MAX_TTL_S).contains(&ttl_s)) {
            return Err(Problem::Type { field: "ttl", expected: "between 0 and 9000000000 seconds" });
        }
        if ttl_s.is_some() && lease == 0 {
            return Err(Problem::Missing("lease"));
        }
        // A misspelt field is a better report than a missing one.
        self.finish()?;
        let (key, value) = (key.ok_or(Problem::Missing("key"))?, value.ok_or(Problem::Missing("value"))?);
        Ok(Entry::Key(Record { key, value, lease, ttl_s: ttl_s.map(|ttl_s| ttl_s.max(0)), line: 0 }))
    }

    fn etcd_key(&mut self) -> Result<Entry, Problem> {
        self.discard(&REVISIONS);
        Ok(Entry::EtcdKey(Record {
            key: self.base64("key")?.ok_or(Problem::Missing("key"))?,
            value: self.base64("value")?.unwrap_or_default(),
            lease: self.integer("lease")?.unwrap_or(0),
            ..Record::default()
        }))
    }

    fn consul_key(&mut self) -> Result<Entry, Problem> {
        self.discard(&["namespace", "partition"]);
        if !self.has("value") {
            return Err(Problem::Missing("value"));
        }
        let key = self.text("key")?.ok_or(Problem::Missing("key"))?.into();
        let record = Record { key, value: self.base64("value")?.unwrap_or_default(), ..Record::default() };
        Ok(Entry::ConsulKey { record, has_flags: self.take("flags").is_some_and(|flags| flags != 0) })
    }

    fn has(&self, name: &str) -> bool {
        self.0.iter().any(|(found, _)| found == name)
    }

    /// Removes a field. Null counts as absent.
    fn take(&mut self, name: &str) -> Option<Value> {
        let at = self.0.iter().position(|(found, _)| found == name)?;
        Some(self.0.remove(at).1).filter(|value| !value.is_null())
    }

    fn discard(&mut self, names: &[&str]) {
        self.0.retain(|(name, _)| !names.contains(&name.as_str()));
    }

    fn finish(self) -> Result<(), Problem> {
        self.0.into_iter().next().map_or(Ok(()), |(name, _)| Err(Problem::UnknownField(name)))
    }

    fn text(&mut self, field: &'static str) -> Result<Option<String>, Problem> {
        match self.take(field) {
            None => Ok(None),
            Some(Value::String(text)) => Ok(Some(text)),
            Some(_) => Err(Problem::Type { field, expected: "a string, in quotes" }),
        }
    }

    fn base64(&mut self, field: &'static str) -> Result<Option<Bytes>, Problem> {
        let decode =
            |text| BASE64.decode(text).map(Bytes::from).map_err(|source| Problem::Base64 { field, source });
        self.text(field)?.map(decode).transpose()
    }

    fn text_or_base64(&mut self, text: &'static str, base64: &'static str) -> Result<Option<Bytes>, Problem> {
        match (self.text(text)?, self.base64(base64)?) {
            (Some(_), Some(_)) => Err(Problem::BothEncodings(text)),
            (text, bytes) => Ok(text.map(Bytes::from).or(bytes)),
        }
    }

    /// The JSON gateway writes integers as strings, and data frames as floats, of which only small ones are exact.
    fn integer(&mut self, field: &'static str) -> Result<Option<i64>, Problem> {
        let whole = |float: f64| (float.fract() == 0.0 && float.abs() < 1e15).then_some(float as i64);
        let parse = |value: Value| {
            value.as_i64().or_else(|| whole(value.as_f64()?)).or_else(|| value.as_str()?.parse().ok())
        };
        self.take(field)
            .map(|value| parse(value).ok_or(Problem::Type { field, expected: "an integer" }))
            .transpose()
    }
}

/// A negative id has a sign, or is in two's complement.
fn parse_lease(hex: &str) -> Option<LeaseId> {
    i64::from_str_radix(hex, 16).or_else(|_| u64::from_str_radix(hex, 16).map(u64::cast_signed)).ok()
}
