//! Values of the configuration file, converted by the kind of their setting.

use crate::{
    flag::{Flag, Kind},
    value::{Value, ValueError},
    yaml::{Budget, Scalar, Type, Yaml, YamlError, YamlNode},
};
use oxetcd_gotext::duration::GoDuration;
use std::rc::Rc;

/// Why a YAML value does not convert to its setting's type.
#[derive(Debug, thiserror::Error)]
pub(super) enum ConvertError {
    #[error("expected {expected}, found {found}")]
    Mismatch { found: String, expected: &'static str },
    #[error("invalid value {text:?}: {source}; expected {}", .kind.form())]
    Invalid { kind: Kind, text: String, source: Box<ValueError> },
    #[error(transparent)]
    Yaml(#[from] YamlError),
}

/// Converts `node` to a value of `flag`; `None` if it is empty, which means the default.
pub(super) fn convert(
    flag: &Flag,
    node: &YamlNode,
    budget: &mut Budget,
) -> Result<Option<Value>, ConvertError> {
    let mismatch = || mismatch(node, expected(flag));
    let scalar = match &node.yaml {
        Yaml::Null => return Ok(None),
        Yaml::List(items) if flag.list_in_file => return list(flag, items, budget),
        Yaml::Scalar(scalar) => scalar,
        Yaml::List(_) | Yaml::Map(_) => return Err(mismatch()),
    };
    budget.charge(&scalar.text)?;
    let value = match (flag.kind, scalar.kind) {
        (Kind::Bool, Type::Bool(value)) => Some(Value::Bool(value)),
        (Kind::Bool, _) => None,
        // etcd accepts only nanoseconds.
        (Kind::Duration, Type::Text) => {
            GoDuration::from_bytes(scalar.text.as_bytes()).ok().map(Value::Duration)
        }
        (Kind::Int | Kind::Uint | Kind::Uint32 | Kind::Duration, _) => number(flag.kind, scalar),
        // Tools that rewrite YAML turn `proxy: off` into `proxy: false`.
        (Kind::Choice(choices), Type::Bool(false)) if choices.contains(&"off") => {
            Some(Value::Text("off".to_owned()))
        }
        // `data-dir: false` is more likely a mistake than a path; `name: n` and `proxy: off` are not.
        (_, Type::Bool(_)) if scalar.text.to_ascii_lowercase().parse::<bool>().is_ok() => None,
        // Only string settings can be set to the empty string.
        _ if scalar.text.is_empty() && flag.kind != Kind::Text => return Ok(None),
        // The `-allowed-` settings were single names before they became lists.
        _ if flag.name.contains("-allowed-") => Some(Value::List(vec![scalar.text.clone()])),
        _ if flag.list_in_file => None,
        // etcd 3.7 does not validate `v2-deprecation` in a file.
        (Kind::Choices(_), _) => Some(Value::Text(scalar.text.clone())),
        _ => Some(parse(flag.kind, &scalar.text)?),
    };
    value.map(Some).ok_or_else(mismatch)
}

/// A list of Go's `url.URL` structs, as in `ListenClientUrls: [{Scheme: https, Host: "10.0.0.1:2379"}]`.
pub(super) fn url_structs(node: &YamlNode, budget: &mut Budget) -> Result<Value, ConvertError> {
    const WANTED: &str = "a list of mappings with Scheme and Host";
    let mut urls = Vec::new();
    let Yaml::List(items) = &node.yaml else { return Err(mismatch(node, WANTED)) };
    for item in items {
        let Yaml::Map(entries) = &item.yaml else { return Err(mismatch(item, WANTED)) };
        entries.iter().try_for_each(|entry| budget.charge(&entry.key))?;
        let field = |name: &str| {
            let entry = entries.iter().rfind(|entry| entry.key.eq_ignore_ascii_case(name));
            match entry.map(|entry| &entry.node.yaml) {
                Some(Yaml::Scalar(scalar)) => scalar.text.as_str(),
                _ => "",
            }
        };
        let url = format!("{}://{}{}", field("Scheme"), field("Host"), field("Path"));
        budget.charge(&url)?;
        urls.push(url);
    }
    parse(Kind::Urls, &urls.join(","))
}

/// Whether a value is Go's zero value, which changes nothing.
pub(super) fn is_zero(node: &YamlNode) -> bool {
    match &node.yaml {
        Yaml::Null => true,
        Yaml::Scalar(scalar) => {
            scalar.text.is_empty() || matches!(scalar.kind, Type::Bool(false) | Type::Int(0))
        }
        Yaml::List(items) => items.is_empty(),
        Yaml::Map(entries) => entries.is_empty(),
    }
}

/// Names the kind of a value, without its content.
pub(super) fn kind_name(yaml: &Yaml) -> &'static str {
    match yaml {
        Yaml::Null => "null",
        Yaml::Scalar(Scalar { kind: Type::Int(_) | Type::Float(_), .. }) => "a number",
        Yaml::Scalar(Scalar { kind: Type::Bool(_), .. }) => "a boolean",
        Yaml::Scalar(_) => "a string",
        Yaml::List(_) => "a list",
        Yaml::Map(_) => "a mapping",
    }
}

pub(super) fn mismatch(node: &YamlNode, expected: &'static str) -> ConvertError {
    let given = match &node.yaml {
        Yaml::Scalar(Scalar { text, kind: Type::Int(_) | Type::Float(_) }) => format!("the number {text}"),
        Yaml::Scalar(Scalar { text, kind: Type::Bool(_) }) => text.clone(),
        Yaml::Scalar(Scalar { text, .. }) => format!("{text:?}"),
        other => kind_name(other).to_owned(),
    };
    ConvertError::Mismatch { found: given, expected }
}

fn expected(flag: &Flag) -> &'static str {
    match flag.kind {
        Kind::Bool => "true or false",
        Kind::Int => "an integer",
        Kind::Uint | Kind::Uint32 => "a non-negative integer",
        Kind::Duration => "a duration such as 40s, or an integer of nanoseconds",
        _ if flag.list_in_file => "a list",
        _ => "a quoted string",
    }
}

fn parse(kind: Kind, text: &str) -> Result<Value, ConvertError> {
    Value::parse(kind, text, None).map_err(|error| ConvertError::Invalid {
        kind,
        text: text.to_owned(),
        source: error.into(),
    })
}

fn number(kind: Kind, scalar: &Scalar) -> Option<Value> {
    let number: i128 = match scalar.kind {
        Type::Int(number) => number,
        // etcd passes a float through JSON, where 8e9 has no exponent and so is an integer.
        Type::Float(number) => number.to_string().parse().ok()?,
        _ => return None,
    };
    Some(match kind {
        Kind::Uint => Value::Uint(number.try_into().ok()?),
        Kind::Uint32 => Value::Uint(u32::try_from(number).ok()?.into()),
        Kind::Duration => Value::Duration(GoDuration(number.try_into().ok()?)),
        _ => Value::Int(number.try_into().ok()?),
    })
}

fn list(flag: &Flag, items: &[Rc<YamlNode>], budget: &mut Budget) -> Result<Option<Value>, ConvertError> {
    let mut list = Vec::new();
    for item in items {
        let text = match &item.yaml {
            Yaml::Null => "",
            Yaml::Scalar(scalar) => &scalar.text,
            Yaml::List(_) | Yaml::Map(_) => return Err(mismatch(item, "a string")),
        };
        budget.charge(text)?;
        list.push(text.to_owned());
    }
    if flag.kind == Kind::Set {
        list.sort_unstable();
        list.dedup();
    }
    Ok((!list.is_empty()).then_some(Value::List(list)))
}
