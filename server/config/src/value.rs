//! Parses flag values by their type.

use crate::{
    flag::Kind,
    gates::{FeatureGates, GateError},
    url::{Url, join, parse_urls},
};
use oxetcd_gotext::duration::GoDuration;
use oxetcd_gotext::{
    duration::{self as go, DurationError},
    number::{NumberError, parse_bool, parse_int, parse_uint, parse_uint32},
    url::MemberUrlError,
};
use std::{collections::BTreeSet, fmt};

/// Why a flag's value does not parse. The messages are what etcd prints after
/// `invalid value "x" for flag -y:`.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ValueError {
    /// An invalid boolean or 64-bit integer.
    #[error("{}", if .0.is_out_of_range() { "value out of range" } else { "parse error" })]
    Number(#[from] NumberError),
    /// An invalid 32-bit integer, for which etcd prints the parser's message.
    #[error("{0}")]
    Uint32(#[source] NumberError),
    /// An invalid duration.
    #[error("parse error")]
    Duration(#[from] DurationError),
    /// An invalid URL.
    #[error("{0}")]
    Url(#[from] MemberUrlError),
    /// `null` is listed as an origin.
    #[error("any web page can take the origin null; serve the page over HTTP, and list that origin")]
    NullOrigin,
    /// The value is not one of the flag's choices.
    #[error("invalid value")]
    UnknownChoice,
    /// This item of a list is not one of the flag's choices.
    #[error("invalid value {0:?}")]
    UnknownItem(String),
    /// Invalid feature gates.
    #[error("{0}")]
    Gate(#[from] GateError),
}

/// The value of a flag.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "each is named after its kind")]
pub enum Value {
    Bool(bool),
    Int(i64),
    Uint(u64),
    Duration(GoDuration),
    Text(String),
    List(Vec<String>),
    Urls(Vec<Url>),
    Gates(Box<FeatureGates>),
}

impl Value {
    /// Parses `text` as a value of `kind`; `current` is the flag's value so far.
    pub(super) fn parse(kind: Kind, text: &str, current: Option<&Value>) -> Result<Value, ValueError> {
        let bytes = text.as_bytes();
        Ok(match kind {
            Kind::Bool => Value::Bool(parse_bool(bytes)?),
            Kind::Int => Value::Int(parse_int(bytes, 0)?),
            Kind::Uint => Value::Uint(parse_uint(bytes, 0)?),
            Kind::Uint32 => Value::Uint(parse_uint32(bytes, 0).map_err(ValueError::Uint32)?.into()),
            Kind::Duration => Value::Duration(GoDuration(go::GoDuration::from_bytes(bytes)?.0)),
            Kind::Text | Kind::Ignored => Value::Text(text.to_owned()),
            Kind::List => Value::List(split(text).collect()),
            Kind::Set => Value::List(split(text).collect::<BTreeSet<_>>().into_iter().collect()),
            Kind::Urls => urls(text, current)?,
            Kind::Origins if text.is_empty() && current.is_none() => Value::List(Vec::new()),
            Kind::Origins if text == "*" => Value::List(vec!["*".to_owned()]),
            Kind::Origins => {
                let origins = text.split(',').map(origin).collect::<Result<BTreeSet<_>, _>>()?;
                Value::List(origins.into_iter().collect())
            }
            Kind::Choice(choices) if choices.contains(&text) => Value::Text(text.to_owned()),
            Kind::Choice(_) => return Err(ValueError::UnknownChoice),
            // The empty string is valid only as the default.
            Kind::Choices(_) if text.is_empty() && current.is_none() => Value::Text(String::new()),
            Kind::Choices(choices) => chosen(choices, text)?,
            Kind::Gates => gates(text, current)?,
        })
    }
}

fn split(text: &str) -> impl Iterator<Item = String> + '_ {
    // As in etcd, the empty string is an empty list, but an empty item between commas is kept.
    text.split(',').filter(move |_| !text.is_empty()).map(str::to_owned)
}

/// Parses an origin as etcd takes it, or as a browser sends it: without the default port, or with the scheme of
/// an extension or an app. The slash that an address bar adds is dropped.
fn origin(text: &str) -> Result<String, ValueError> {
    let error = match text.parse::<Url>() {
        Ok(url) => return Ok(url.to_string()),
        Err(error) => error,
    };
    let text = text.trim().to_ascii_lowercase();
    let text = text.strip_suffix('/').unwrap_or(&text);
    // An origin is compared as a whole, so one with a path or a wildcard would never match.
    let is_authority = |rest: &str| !rest.is_empty() && !rest.contains(['/', '?', '#', '@', '*', ' ']);
    let default_port = match text.split_once("://") {
        Some(("http", rest)) if is_authority(rest) => 80,
        Some(("https", rest)) if is_authority(rest) => 443,
        Some((scheme, rest)) if is_authority(rest) && !scheme.is_empty() => {
            return Ok(text.to_owned());
        }
        _ if text == "null" => return Err(ValueError::NullOrigin),
        _ => return Err(error.into()),
    };
    let url = text.parse::<Url>().or_else(|_| format!("{text}:{default_port}").parse());
    url.map(|url| url.to_string()).map_err(|_| error.into())
}

/// The empty string leaves the URLs unchanged: etcd treats it as unset.
fn urls(text: &str, current: Option<&Value>) -> Result<Value, ValueError> {
    match (text, current) {
        ("", Some(current)) => Ok(current.clone()),
        ("", None) => Ok(Value::Urls(Vec::new())),
        _ => Ok(Value::Urls(parse_urls(text)?)),
    }
}

fn chosen(choices: &[&str], text: &str) -> Result<Value, ValueError> {
    match text.split(',').find(|part| !choices.contains(part)) {
        Some(part) => Err(ValueError::UnknownItem(part.to_owned())),
        None => Ok(Value::Text(text.to_owned())),
    }
}

fn gates(text: &str, current: Option<&Value>) -> Result<Value, ValueError> {
    let mut gates = match current {
        Some(Value::Gates(gates)) => FeatureGates::clone(gates),
        _ => FeatureGates::default(),
    };
    gates.set(text)?;
    Ok(Value::Gates(Box::new(gates)))
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Bool(value) => value.fmt(f),
            Value::Int(value) => value.fmt(f),
            Value::Uint(value) => value.fmt(f),
            Value::Duration(value) => value.fmt(f),
            Value::Text(value) => value.fmt(f),
            Value::List(values) => f.write_str(&values.join(",")),
            Value::Urls(urls) => f.write_str(&join(urls)),
            Value::Gates(gates) => gates.fmt(f),
        }
    }
}
