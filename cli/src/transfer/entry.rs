//! Interprets one JSON object of a file. Its fields tell which program wrote it.

use super::{
    Base64, Contents, FORMAT, MAX_TTL_S, Problem, Record, VERSION,
    encoding::{Decoder, LENIENT},
};
use base64::Engine as _;
use bytes::Bytes;
use oxetcd_api::LeaseId;
use serde_json::Value;

/// The fields that hold keys and values.
pub(super) const DATA_FIELDS: [&str; 6] =
    ["key", "key_base64", "value", "value_base64", "prefix", "prefix_base64"];
/// The other fields of all formats, beside [`REVISIONS`].
const OTHER_FIELDS: [&str; 12] = [
    "format",
    "revision",
    "end",
    "count",
    "lease",
    "ttl",
    "header",
    "kvs",
    "more",
    "flags",
    "namespace",
    "partition",
];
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
    /// A response of `etcdctl get -w json`, without its `kvs`.
    Response { more: bool, has_header: bool },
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

    /// The first name that no format has, among these fields and `next`.
    pub(super) fn first_unknown(&self, next: &str) -> Option<String> {
        let known = [&DATA_FIELDS[..], &OTHER_FIELDS, &REVISIONS].concat();
        let mut names = self.0.iter().map(|(name, _)| name.as_str()).chain([next]);
        names.find(|name| !known.contains(name)).map(str::to_owned)
    }

    pub(super) fn into_entry(mut self, place: Place, contents: &mut Contents) -> Result<Entry, Problem> {
        let stated = contents.decoder.stated;
        let entry = if self.has("format") {
            // Later releases may add fields to the header.
            return self.header();
        } else if self.0.iter().any(|(name, value)| name == "end" && value == true) {
            self.discard(&["end"]);
            Entry::End { count: self.integer("count")? }
        } else if self.has("header") || self.has("kvs") {
            let header = self.take("header").inspect(|header| contents.rounding.header(header));
            self.discard(&["kvs", "count"]);
            let more = self.take("more").is_some_and(|more| more == true);
            Entry::Response { more, has_header: header.is_some() }
        } else if place == Place::Kvs
            || REVISIONS[..2].iter().any(|name| self.has(name))
            || stated.is_some_and(|stated| self.is_trimmed_etcd_key(stated))
        {
            self.etcd_key(contents)?
        } else if self.has("flags") {
            self.consul_key(&mut contents.decoder)?
        } else if place == Place::Array && self.has("value") && stated.is_none() {
            return Err(self.first_unknown("value").map_or(Problem::AmbiguousArray, Problem::UnknownField));
        } else {
            return self.key(&mut contents.decoder);
        };
        self.finish().map(|()| entry)
    }

    /// Whether this is what jq has left of a key of `get -w json`, given the encoding that the user has
    /// stated.
    fn is_trimmed_etcd_key(&self, stated: Base64) -> bool {
        let is_pair = self.0.iter().all(|(name, value)| name == "key" || name == "value" || value.is_null());
        let has_decimal_lease = self.0.iter().any(|(name, value)| name == "lease" && value.is_number());
        self.has("version") || has_decimal_lease || stated.values && is_pair
    }

    fn header(mut self) -> Result<Entry, Problem> {
        let format = self.take("format").unwrap_or_default();
        if format != FORMAT {
            return Err(Problem::Format(format.as_str().map_or_else(|| format.to_string(), str::to_owned)));
        }
        match self.integer("version")?.ok_or(Problem::Missing("version"))? {
            version if u64::try_from(version) == Ok(VERSION) => {}
            version => return Err(Problem::Version(version)),
        }
        let prefix = self.either("prefix", "prefix_base64", |text| Ok(text.into()))?;
        Ok(Entry::Header { prefix: prefix.unwrap_or_default() })
    }

    fn key(mut self, decoder: &mut Decoder) -> Result<Entry, Problem> {
        let key = self.either("key", "key_base64", |text| decoder.key(text, Base64::NONE))?;
        let value = self.either("value", "value_base64", |text| decoder.value(text, Base64::NONE))?;
        let unsettled = |problem| Problem::Unsettled(Box::new(problem));
        if self.has("version") {
            return Err(unsettled(Problem::UnknownField("version".to_owned())));
        }
        let not_hex = || Problem::Type { field: "lease", expected: "a string of hexadecimal digits" };
        let lease = match self.take("lease") {
            None => 0,
            Some(Value::String(hex)) => parse_lease(&hex).ok_or_else(not_hex)?,
            Some(_) => return Err(unsettled(not_hex())),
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
        let key = key.ok_or(Problem::Missing("key"))?;
        let value = value.ok_or_else(|| unsettled(Problem::Missing("value")))?;
        Ok(Entry::Key(Record {
            key,
            value,
            lease,
            ttl_s: ttl_s.map(|ttl_s| ttl_s.max(0)),
            ..Record::default()
        }))
    }

    fn etcd_key(&mut self, Contents { decoder, rounding, .. }: &mut Contents) -> Result<Entry, Problem> {
        self.discard(&REVISIONS);
        let lease = self.take("lease").map_or(Some((0, false)), |lease| rounding.lease(&lease));
        let (lease, lease_looks_rounded) =
            lease.ok_or(Problem::Type { field: "lease", expected: "an integer" })?;
        Ok(Entry::EtcdKey(Record {
            key: decoder.key(self.text("key").ok_or(Problem::Missing("key"))?, Base64::BOTH)?,
            value: decoder.value(self.text("value").unwrap_or_default(), Base64::BOTH)?,
            lease,
            lease_looks_rounded,
            ..Record::default()
        }))
    }

    fn consul_key(&mut self, decoder: &mut Decoder) -> Result<Entry, Problem> {
        self.discard(&["namespace", "partition"]);
        if !self.has("value") {
            return Err(Problem::Missing("value"));
        }
        let record = Record {
            key: decoder.key(self.text("key").ok_or(Problem::Missing("key"))?, Base64::VALUES)?,
            value: decoder.value(self.text("value").unwrap_or_default(), Base64::VALUES)?,
            ..Record::default()
        };
        let has_flags = self.take("flags").is_some_and(|flags| flags != 0.0 && flags != "0");
        Ok(Entry::ConsulKey { record, has_flags })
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

    /// One of [`DATA_FIELDS`], which are strings or null.
    fn text(&mut self, field: &str) -> Option<String> {
        if let Some(Value::String(text)) = self.take(field) { Some(text) } else { None }
    }

    /// The field `plain`, through `decode`, or else the field `base64`.
    fn either(
        &mut self,
        plain: &'static str,
        base64: &'static str,
        decode: impl FnOnce(String) -> Result<Bytes, Problem>,
    ) -> Result<Option<Bytes>, Problem> {
        match (self.text(plain), self.text(base64)) {
            (Some(_), Some(_)) => Err(Problem::BothEncodings(plain)),
            (Some(text), None) => decode(text).map(Some),
            (None, Some(text)) => match LENIENT.decode(text) {
                Ok(bytes) => Ok(Some(bytes.into())),
                Err(source) => Err(Problem::Base64 { field: base64, source }),
            },
            (None, None) => Ok(None),
        }
    }

    /// The JSON gateway writes integers as strings, and data frames as floats, of which only small ones are
    /// exact.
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
