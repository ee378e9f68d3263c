//! A decoded object.

use crate::{schema::Coverage, tree::Tree, yaml};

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
        apply_defaults(&mut tree);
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

// The few changes that the API server makes whenever it reads an object, even one that it has just stored.

fn apply_defaults(object: &mut Tree) {
    match object.text_of("apiVersion").zip(object.text_of("kind")) {
        Some(("apps/v1", "StatefulSet")) => {
            for claim in object.items(&["spec", "volumeClaimTemplates"]) {
                default(claim, &[], "apiVersion", Tree::text(b"v1"));
                default(claim, &[], "kind", Tree::text(b"PersistentVolumeClaim"));
            }
        }
        Some(("batch/v1", "Job")) => {
            if let Some(labels) = object.find(&["spec", "template", "metadata", "labels"]).cloned() {
                default(object, &["metadata"], "labels", labels);
            }
        }
        Some(("v1", "PersistentVolumeClaim")) => {
            default(object, &["status"], "phase", Tree::text(b"Pending"))
        }
        Some(("apiextensions.k8s.io/v1beta1", "CustomResourceDefinition")) => convert_crd(object),
        _ => {}
    }
}

/// Adds an entry to the map at `path`, unless it has one of that name.
fn default(tree: &mut Tree, path: &[&str], name: &str, value: Tree) {
    if let Some(map) = tree.find(path)
        && map.find(&[name]).is_none()
    {
        map.set(name, value);
    }
}

/// Fields of `spec` that are the same for all versions, and their names in a version.
const PER_VERSION: [(&str, &str); 4] = [
    ("validation", "schema"),
    ("subresources", "subresources"),
    ("additionalPrinterColumns", "additionalPrinterColumns"),
    ("selectableFields", "selectableFields"),
];
/// Limits on copying the `PER_VERSION` fields into each version. Beyond them, the definition is left as it is
/// stored.
const MAX_VERSIONS: usize = 16;
const MAX_COPIED_BYTES: usize = 16 << 20;

/// Converts a CustomResourceDefinition to `v1`. It is stored as `v1beta1`, which no API server serves any
/// more.
fn convert_crd(crd: &mut Tree) {
    let versions = crd.items(&["spec", "versions"]).len();
    let shared_bytes: usize =
        PER_VERSION.iter().filter_map(|(old, _)| Some(crd.find(&["spec", old])?.bytes())).sum();
    if !(1..=MAX_VERSIONS).contains(&versions) || (versions - 1) * shared_bytes > MAX_COPIED_BYTES {
        return;
    }
    crd.set("apiVersion", Tree::text(b"apiextensions.k8s.io/v1"));
    let Some(spec) = crd.find(&["spec"]) else { return };
    spec.take("version");
    if spec.find(&["preserveUnknownFields"]).is_some_and(|value| value.is_zero()) {
        spec.take("preserveUnknownFields");
    }
    if let Some(conversion) = spec.find(&["conversion"]) {
        let moved = [
            ("webhookClientConfig", "clientConfig"),
            ("conversionReviewVersions", "conversionReviewVersions"),
        ];
        let webhook: Vec<_> =
            moved.iter().filter_map(|(old, new)| Some(((*new).to_owned(), conversion.take(old)?))).collect();
        if !webhook.is_empty() {
            conversion.set("webhook", Tree::map(webhook));
        }
    }
    let shared: Vec<_> = PER_VERSION.iter().filter_map(|(old, new)| Some((*new, spec.take(old)?))).collect();
    for version in spec.items(&["versions"]) {
        for (name, value) in &shared {
            version.set(name, value.clone());
        }
        for column in version.items(&["additionalPrinterColumns"]) {
            if let Some(path) = column.take("JSONPath") {
                column.set("jsonPath", path);
            }
        }
    }
}
