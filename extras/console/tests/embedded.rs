//! The embedded files against the folder they come from.

use http::Method;
use std::{fs, path::Path};

/// Checks that every file below `folder` is served as it is, and returns their number.
fn served_files(folder: &Path, route: &str) -> usize {
    let mut total = 0;
    for entry in fs::read_dir(folder).unwrap().map(Result::unwrap) {
        let route = format!("{route}/{}", entry.file_name().display());
        if entry.path().is_dir() {
            total += served_files(&entry.path(), &route);
        } else {
            let body = oxetcd_console::respond(&Method::GET, &route, None).unwrap().into_body();
            assert!(body == fs::read_to_string(entry.path()).unwrap(), "src/files.rs lacks {route}");
            total += 1;
        }
    }
    total
}

#[test]
fn all_files_are_served() {
    let total = served_files(&Path::new(env!("CARGO_MANIFEST_DIR")).join("web"), "/console");
    assert_ne!(total, 0);
}
