//! The tree that every encoding is decoded to, and the limits on its size.

use crate::Error;
use base64::{Engine as _, engine::general_purpose::STANDARD};

/// The deepest nesting, as in serde_json.
const MAX_DEPTH: usize = 128;
/// About the memory of a node, without its text.
const NODE_BYTES: usize = 64;

/// A value of JSON's data model.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Tree {
    Null,
    Bool(bool),
    /// As it is written.
    Number(String),
    Text(String),
    List(Vec<Tree>),
    /// Sorted by name, without duplicates: build it with [`Tree::map`].
    Map(Vec<(String, Tree)>),
}

impl Tree {
    /// Of entries with the same name, the last counts. Field numbers sort first, by value.
    pub(crate) fn map(mut entries: Vec<(String, Tree)>) -> Tree {
        fn order(name: &str) -> (u64, &str) {
            (name.parse().unwrap_or(u64::MAX), name)
        }
        entries.reverse();
        entries.sort_by(|(a, _), (b, _)| order(a).cmp(&order(b)));
        entries.dedup_by(|(a, _), (b, _)| a == b);
        entries.shrink_to_fit();
        Tree::Map(entries)
    }

    pub(crate) fn number(number: impl ToString) -> Tree {
        Tree::Number(number.to_string())
    }

    pub(crate) fn float(number: f64) -> Tree {
        match number {
            f64::INFINITY => Tree::number(".inf"),
            f64::NEG_INFINITY => Tree::number("-.inf"),
            _ if number.is_nan() => Tree::number(".nan"),
            _ if number == 0.0 || (1e-9..1e21).contains(&number.abs()) => Tree::number(number),
            _ => Tree::decimal(&format!("{number:e}")),
        }
    }

    /// Converts a JSON number. With an exponent, YAML 1.1 requires a decimal point and an exponent sign, so
    /// both are added.
    pub(crate) fn decimal(text: &str) -> Tree {
        let Some((digits, exponent)) = text.split_once(['e', 'E']) else { return Tree::number(text) };
        let point = if digits.contains('.') { "" } else { ".0" };
        let sign = if exponent.starts_with(['-', '+']) { "" } else { "+" };
        Tree::Number(format!("{digits}{point}e{sign}{exponent}"))
    }

    /// Invalid UTF-8 is replaced, as the API server does in JSON.
    pub(crate) fn text(bytes: &[u8]) -> Tree {
        Tree::Text(String::from_utf8_lossy(bytes).into_owned())
    }

    pub(crate) fn base64(bytes: &[u8]) -> Tree {
        Tree::Text(STANDARD.encode(bytes))
    }

    pub(crate) fn is_zero(&self) -> bool {
        match self {
            Tree::Null => true,
            Tree::Bool(value) => !value,
            Tree::Number(number) => number == "0",
            Tree::Text(text) => text.is_empty(),
            Tree::List(items) => items.is_empty(),
            Tree::Map(entries) => entries.is_empty(),
        }
    }

    /// About the memory that it takes.
    pub(crate) fn bytes(&self) -> usize {
        NODE_BYTES
            + match self {
                Tree::Null | Tree::Bool(_) => 0,
                Tree::Number(text) | Tree::Text(text) => text.len(),
                Tree::List(items) => items.iter().map(Tree::bytes).sum(),
                Tree::Map(entries) => entries.iter().map(|(name, value)| name.len() + value.bytes()).sum(),
            }
    }

    /// The entry `name` of a map, if it is text.
    pub(crate) fn text_of(&self, name: &str) -> Option<&str> {
        let Tree::Map(entries) = self else { return None };
        entries.iter().find_map(|entry| match entry {
            (key, Tree::Text(text)) if key == name => Some(text.as_str()),
            _ => None,
        })
    }

    /// The node below these nested maps.
    pub(crate) fn find(&mut self, path: &[&str]) -> Option<&mut Tree> {
        path.iter().try_fold(self, |tree, name| match tree {
            Tree::Map(entries) => entries.iter_mut().find(|(key, _)| key == name).map(|(_, value)| value),
            _ => None,
        })
    }

    /// The items of the list at `path`, if there is one.
    pub(crate) fn items(&mut self, path: &[&str]) -> &mut [Tree] {
        if let Some(Tree::List(items)) = self.find(path) { items } else { &mut [] }
    }

    /// Removes an entry of a map.
    pub(crate) fn take(&mut self, name: &str) -> Option<Tree> {
        let Tree::Map(entries) = self else { return None };
        Some(entries.remove(entries.iter().position(|(key, _)| key == name)?).1)
    }

    /// Adds or replaces an entry, if this is a map.
    pub(crate) fn set(&mut self, name: &str, value: Tree) {
        if let Tree::Map(entries) = self {
            entries.push((name.to_owned(), value));
            *self = Tree::map(std::mem::take(entries));
        }
    }
}

/// The bytes that the nodes of one tree may still take, in memory and as indentation. Two bytes of input can
/// be a node, which without this limit would multiply a request's size by hundreds.
pub(crate) struct Budget(usize);

impl Budget {
    pub(crate) fn for_input(input: &[u8]) -> Self {
        Budget(input.len().saturating_mul(16).saturating_add(8 << 20))
    }

    /// Accounts for one node.
    pub(crate) fn charge(&mut self, depth: usize) -> Result<(), Error> {
        let left = self.0.checked_sub(NODE_BYTES + 2 * depth).filter(|_| depth <= MAX_DEPTH);
        self.0 = left.ok_or(Error::TooComplex)?;
        Ok(())
    }
}
