//! The few changes that the API server makes whenever it reads an object, even one that it has just stored.

use crate::{crd, tree::Tree};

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
        Some(("apiextensions.k8s.io/v1beta1", "CustomResourceDefinition")) => crd::convert(object),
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
