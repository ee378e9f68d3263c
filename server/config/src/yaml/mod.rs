//! YAML as etcd reads it (go-yaml v2, then JSON), as a tree with line numbers.
//!
//! The syntax is libyaml's, of which go-yaml is a port. Anchors and merge keys are resolved here. Merging
//! follows go-yaml v2, not the YAML specification: `<<` overrides the keys that precede it.

mod cert_auth;
mod scalar;
mod syntax;

pub(super) use cert_auth::line_of_cert_auth;
pub(super) use scalar::{Scalar, Type};

use libyaml_safer::EventData;
use std::{collections::HashMap, rc::Rc};
use syntax::Events;

/// Maximum nesting depth, with aliases expanded. It bounds the recursion of building and dropping a tree.
const MAX_DEPTH: usize = 128;

/// A value, and the line on which it starts.
#[derive(Debug)]
pub(super) struct YamlNode {
    pub(super) line: u64,
    pub(super) yaml: Yaml,
    depth: usize,
}

/// A value. Aliases share the node of their anchor.
#[derive(Debug)]
pub(super) enum Yaml {
    Null,
    Scalar(Scalar),
    List(Vec<Rc<YamlNode>>),
    /// Each key once, in byte order: the order in which etcd applies keys that differ only in case.
    Map(Vec<Entry>),
}

/// A key with its value.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) key: Rc<str>,
    pub(super) line: u64,
    pub(super) node: Rc<YamlNode>,
    /// The value defines an anchor.
    pub(super) has_anchor: bool,
    /// Whether the entry overrides an explicit key of the same mapping.
    pub(super) is_repeated: bool,
    is_merged: bool,
}

/// The first document of a file.
#[derive(Debug)]
pub(super) struct Document {
    pub(super) root: Rc<YamlNode>,
    /// Another document follows; it is not read.
    pub(super) has_successor: bool,
}

/// Why a text is not valid YAML.
#[derive(Debug, thiserror::Error)]
pub(super) enum YamlError {
    #[error("{}{}", .0.problem(), syntax::context(.0))]
    Syntax(#[source] libyaml_safer::Error),
    #[error("a tag is followed by a comma instead of a value")]
    TagBeforeComma,
    /// The alias is not named, because it may be a password that begins with an asterisk.
    #[error("an alias refers to an undefined or enclosing anchor; quote a value that begins with *")]
    UnknownAnchor,
    #[error("a key is empty, a list or a mapping")]
    InvalidKey,
    #[error("the merge key << takes a mapping or a list of mappings")]
    InvalidMerge,
    #[error("{text:?} is not a !!{tag}")]
    TagMismatch { tag: String, text: String },
    #[error("values are nested more than {MAX_DEPTH} deep")]
    TooDeep,
    #[error("document contains excessive aliasing")]
    ExcessiveAliasing,
}

/// An error, and its line if that is known.
#[derive(Debug)]
pub(super) struct Located<E> {
    pub(super) line: Option<u64>,
    pub(super) error: E,
}

impl YamlError {
    fn at(self, line: u64) -> Located<YamlError> {
        Located { line: Some(line), error: self }
    }
}

/// Limits the expansion of aliases and merge keys, in proportion to the file's size.
#[derive(Debug)]
pub(super) struct Budget {
    left_bytes: usize,
}

impl Budget {
    pub(super) fn for_text(text: &str) -> Self {
        Budget { left_bytes: 16 * text.len() + (64 << 10) }
    }

    /// Accounts for one copy of a key or a list item.
    pub(super) fn charge(&mut self, text: &str) -> Result<(), YamlError> {
        self.left_bytes = self.left_bytes.checked_sub(text.len() + 24).ok_or(YamlError::ExcessiveAliasing)?;
        Ok(())
    }
}

/// Reads the first document; `None` if there is none.
pub(super) fn parse(text: &str, budget: &mut Budget) -> Result<Option<Document>, Located<YamlError>> {
    let mut composer = Composer { events: Events::new(text)?, anchors: HashMap::new(), defined: 0, budget };
    if !composer.events.next_document()? {
        return Ok(None);
    }
    let root = composer.node(0)?;
    // An over-indented first line ends the document early, and the error for that appears only here.
    let has_successor = composer.events.next_document()?;
    Ok(root.map(|root| Document { root, has_successor }))
}

struct Composer<'a> {
    events: Events<'a>,
    /// `None` while the anchor's value is being read.
    anchors: HashMap<String, Option<Rc<YamlNode>>>,
    /// Anchors so far, with repetitions.
    defined: usize,
    budget: &'a mut Budget,
}

impl Composer<'_> {
    /// The next value; `None` at the end of the enclosing list or mapping.
    fn node(&mut self, level: usize) -> Result<Option<Rc<YamlNode>>, Located<YamlError>> {
        let (event, line) = self.events.next()?;
        if level > MAX_DEPTH {
            return Err(YamlError::TooDeep.at(line));
        }
        if let EventData::Scalar { anchor: Some(anchor), .. }
        | EventData::SequenceStart { anchor: Some(anchor), .. }
        | EventData::MappingStart { anchor: Some(anchor), .. } = &event
        {
            self.anchors.insert(anchor.clone(), None);
            self.defined += 1;
        }
        let (anchor, yaml) = match event {
            EventData::Alias { anchor } => {
                let node = self.anchors.get(&anchor).cloned().flatten();
                return node.map(Some).ok_or_else(|| YamlError::UnknownAnchor.at(line));
            }
            EventData::Scalar { anchor, tag, value, plain_implicit, .. } => {
                let yaml = scalar::resolve(value, tag.as_deref(), plain_implicit);
                (anchor, yaml.map_err(|error| error.at(line))?)
            }
            EventData::SequenceStart { anchor, .. } => {
                let items = std::iter::from_fn(|| self.node(level + 1).transpose());
                (anchor, Yaml::List(items.collect::<Result<_, _>>()?))
            }
            EventData::MappingStart { anchor, .. } => (anchor, Yaml::Map(self.entries(level + 1)?)),
            _ => return Ok(None),
        };
        let below = match &yaml {
            Yaml::List(items) => items.iter().map(|item| item.depth).max(),
            Yaml::Map(entries) => entries.iter().map(|entry| entry.node.depth).max(),
            Yaml::Null | Yaml::Scalar(_) => None,
        };
        let node = Rc::new(YamlNode { line, yaml, depth: below.map_or(0, |depth| depth + 1) });
        if node.depth > MAX_DEPTH {
            return Err(YamlError::TooDeep.at(line));
        }
        if let Some(anchor) = anchor {
            // A nested anchor of the same name was defined later, and takes precedence.
            self.anchors.entry(anchor).or_default().get_or_insert_with(|| node.clone());
        }
        Ok(Some(node))
    }

    fn entries(&mut self, level: usize) -> Result<Vec<Entry>, Located<YamlError>> {
        let mut entries = Vec::new();
        while let Some(key) = self.node(level)? {
            let line = key.line;
            let defined = self.defined;
            let Yaml::Scalar(key) = &key.yaml else { return Err(YamlError::InvalidKey.at(line)) };
            let Some(node) = self.node(level)? else { break };
            if key.kind == Type::Merge {
                self.merge(&node, &mut entries).map_err(|error| error.at(line))?;
                continue;
            }
            self.budget.charge(&key.text).map_err(|error| error.at(line))?;
            let key = key.text.as_str().into();
            let has_anchor = self.defined > defined;
            entries.push(Entry { key, line, node, has_anchor, is_repeated: false, is_merged: false });
        }
        // The sort is stable, so the last of equal keys is the last in the file.
        entries.sort_by(|a, b| a.key.cmp(&b.key));
        entries.dedup_by(|later, kept| {
            let same = later.key == kept.key;
            if same {
                *kept = Entry { is_repeated: kept.is_repeated || !kept.is_merged, ..later.clone() };
            }
            same
        });
        entries.shrink_to_fit();
        Ok(entries)
    }

    fn merge(&mut self, value: &Rc<YamlNode>, entries: &mut Vec<Entry>) -> Result<(), YamlError> {
        let sources = match &value.yaml {
            Yaml::List(sources) => sources,
            _ => std::slice::from_ref(value),
        };
        // Of a list, the first mapping wins.
        for source in sources.iter().rev() {
            self.budget.charge("")?;
            let Yaml::Map(merged) = &source.yaml else { return Err(YamlError::InvalidMerge) };
            for entry in merged {
                self.budget.charge(&entry.key)?;
                entries.push(Entry { is_merged: true, is_repeated: false, ..entry.clone() });
            }
        }
        Ok(())
    }
}
