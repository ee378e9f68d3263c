//! The few fields that the API server does not store for a new object, but adds whenever it reads it.

use crate::tree::Tree;

pub(crate) fn apply(object: &mut Tree) {
    match object.text_of("apiVersion").zip(object.text_of("kind")) {
        Some(("apps/v1", "StatefulSet")) => {
            if let Some(Tree::List(claims)) = object.find(&["spec", "volumeClaimTemplates"]) {
                for claim in claims {
                    default(claim, &[], "apiVersion", Tree::text(b"v1"));
                    default(claim, &[], "kind", Tree::text(b"PersistentVolumeClaim"));
                }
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
