//! Reads a YAML file of named sections, such as etcdctl's contexts, with the parser of the configuration
//! file.

use crate::{
    file_error::{FileError, Problem},
    yaml::{self, Budget, Entry, Located, Yaml, YamlNode},
};
use std::collections::BTreeMap;

/// The settings of one section, by key. A single value is a list of one.
pub type Section = BTreeMap<String, Vec<String>>;

/// Parses the content of `file` into its sections, by name.
///
/// # Errors
/// When the content is not a mapping of mappings, a key is repeated, or a value is empty or nested.
pub fn parse_sections(content: &[u8], file: &str) -> Result<BTreeMap<String, Section>, FileError> {
    let text =
        oxetcd_gotext::text::decode(content).map_err(|error| FileError::new(file, "", None, error.into()))?;
    sections(&text).map_err(|Located { line, error }| FileError::new(file, &text, line, error))
}

fn sections(text: &str) -> Result<BTreeMap<String, Section>, Located<Problem>> {
    let mut budget = Budget::for_text(text);
    let mut sections = BTreeMap::new();
    let document = yaml::parse(text, &mut budget)
        .map_err(|Located { line, error }| Located { line, error: error.into() })?;
    let Some(document) = document else { return Ok(sections) };
    if document.has_successor {
        return Err(Located { line: None, error: Problem::Shape("expected one YAML document".into()) });
    }
    for section in entries(&document.root, "expected names, each with its settings below it")? {
        let expected = format!("{}: expected indented lines of `key: value`", section.key);
        let mut settings = Section::new();
        for setting in entries(&section.node, &expected)? {
            settings.insert(setting.key.to_string(), values(setting, &mut budget)?);
        }
        sections.insert(section.key.to_string(), settings);
    }
    Ok(sections)
}

fn entries<'a>(node: &'a YamlNode, expected: &str) -> Result<&'a [Entry], Located<Problem>> {
    let Yaml::Map(entries) = &node.yaml else { return Err(invalid(node.line, expected.to_owned())) };
    match entries.iter().find(|entry| entry.is_repeated) {
        Some(entry) => Err(invalid(entry.line, format!("{} is given twice", entry.key))),
        None => Ok(entries),
    }
}

fn values(setting: &Entry, budget: &mut Budget) -> Result<Vec<String>, Located<Problem>> {
    let items = match &setting.node.yaml {
        Yaml::List(items) if !items.is_empty() => items,
        _ => std::slice::from_ref(&setting.node),
    };
    let mut values = Vec::new();
    for item in items {
        let text = match &item.yaml {
            Yaml::Scalar(scalar) if !scalar.text.is_empty() => &scalar.text,
            // Without a space after the colon, the value is part of the key. It may be a password.
            _ if setting.key.contains(':') => {
                return Err(invalid(setting.line, "expected a space after the key's colon".to_owned()));
            }
            Yaml::Map(_) => return Err(invalid(setting.line, format!("{}: nested too deeply", setting.key))),
            _ => return Err(invalid(setting.line, format!("{}: expected a value", setting.key))),
        };
        budget.charge(text).map_err(|error| invalid(setting.line, error.to_string()))?;
        values.push(text.clone());
    }
    Ok(values)
}

fn invalid(line: u64, message: String) -> Located<Problem> {
    Located { line: Some(line), error: Problem::Shape(message) }
}
