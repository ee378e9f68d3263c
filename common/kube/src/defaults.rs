//! The few changes that the API server makes whenever it reads an object, even one that it has just stored.

use crate::tree::Tree;

pub(crate) fn apply(object: &mut Tree) {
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
