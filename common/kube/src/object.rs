//! A decoded object.

use crate::{defaults, schema::Coverage, tree::Tree, yaml};

/// The placeholder for a Secret's data.
const HIDDEN: &str = "(hidden)";
/// Annotations in which tools keep a copy of the object, and so of a Secret's data.
const COPIES: [&str; 3] = [
    "kubectl.kubernetes.io/last-applied-configuration",
    "kapp.k14s.io/original",
    "objectset.rio.cattle.io/applied",
];

/// A Kubernetes object, in the API version in which it is stored; only a CustomResourceDefinition is
/// converted, to `v1`.
#[derive(Clone, Debug)]
pub struct Object {
    tree: Tree,
    coverage: Coverage,
}

impl Object {
    /// `None` if the tree lacks an API version or a kind.
    pub(crate) fn new(mut tree: Tree, coverage: Coverage) -> Option<Self> {
        defaults::apply(&mut tree);
        Some(Object { tree, coverage })
            .filter(|object| !object.api_version().is_empty() && !object.kind().is_empty())
    }

    /// Its `apiVersion`, as stored: it may hold control characters.
    pub fn api_version(&self) -> &str {
        self.tree.text_of("apiVersion").unwrap_or_default()
    }

    /// Its `kind`, as stored: it may hold control characters.
    pub fn kind(&self) -> &str {
        self.tree.text_of("kind").unwrap_or_default()
    }

    /// A sentence for the reader, if fields are shown by number.
    pub fn note(&self) -> Option<&'static str> {
        match self.coverage {
            Coverage::Complete => None,
            Coverage::UnknownFields => Some("Fields that this release does not know are shown by number."),
            Coverage::UnknownKind => {
                Some("This release does not know this kind; its fields are shown by number.")
            }
        }
    }

    /// Sets `metadata.resourceVersion`, which is not stored: it is the key's modification revision.
    pub fn set_resource_version(&mut self, mod_revision: i64) {
        if let Some(metadata) = self.tree.find(&["metadata"]) {
            metadata.set("resourceVersion", Tree::Text(mod_revision.to_string()));
        }
    }

    /// The object as a YAML document, with sorted fields.
    pub fn to_yaml(&self) -> String {
        yaml::document(&self.tree)
    }

    /// For a Secret, a copy without its data. The names of the data remain.
    pub fn redacted(&self) -> Option<Object> {
        if self.kind() != "Secret" {
            return None;
        }
        let mut copy = self.clone();
        let Tree::Map(entries) = &mut copy.tree else { return None };
        for (name, value) in entries {
            match (name.as_str(), value) {
                ("apiVersion" | "kind" | "type" | "immutable", _) => {}
                ("metadata", metadata) => {
                    for name in COPIES {
                        if let Some(value) = metadata.find(&["annotations", name]) {
                            hide(value);
                        }
                    }
                }
                (_, Tree::Map(data)) => {
                    for (_, value) in data.iter_mut() {
                        hide(value);
                    }
                }
                (_, other) => hide(other),
            }
        }
        Some(copy)
    }
}

fn hide(value: &mut Tree) {
    *value = Tree::Text(HIDDEN.to_owned());
}
