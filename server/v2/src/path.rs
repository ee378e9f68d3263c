//! Paths as Go's `path` package cleans them.

/// The shortest absolute path that means the same: no empty elements, no `.`, no `..`, no slash at the end.
pub fn clean(path: &str) -> String {
    let mut parts: Vec<&str> = Vec::new();
    for part in path.split('/') {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()),
            part => parts.push(part),
        }
    }
    format!("/{}", parts.join("/"))
}

/// Splits a clean path into its directory and last element.
pub(crate) fn split(path: &str) -> (&str, &str) {
    let (dir, name) = path.rsplit_once('/').unwrap_or(("", path));
    (if dir.is_empty() { "/" } else { dir }, name)
}

/// The path of `name` in `dir`.
pub(crate) fn join(dir: &str, name: &str) -> String {
    if dir == "/" { format!("/{name}") } else { format!("{dir}/{name}") }
}

/// Each element of a clean path, as the path prefix that ends with it and its name.
pub(crate) fn steps(path: &str) -> impl Iterator<Item = (&str, &str)> {
    let mut from = 1;
    std::iter::from_fn(move || {
        let rest = path.get(from..).filter(|rest| !rest.is_empty())?;
        let end = from + rest.find('/').unwrap_or(rest.len());
        let step = (&path[..end], &path[from..end]);
        from = end + 1;
        Some(step)
    })
}

/// Whether an element of `key` below `watched` is hidden.
pub(crate) fn hidden_below(watched: &str, key: &str) -> bool {
    match key.get(watched.len()..) {
        Some(rest) => clean(rest).contains("/_"),
        // A watcher below a deleted directory is notified.
        None => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_cleaned() {
        let cases = [("", "/"), ("//a//b/", "/a/b"), ("/a/../../b", "/b"), ("/./a/.", "/a"), ("/..", "/")];
        for (path, cleaned) in cases {
            assert_eq!(clean(path), cleaned, "{path}");
        }
    }

    #[test]
    fn a_path_is_walked_name_by_name() {
        assert_eq!(steps("/a/bc").collect::<Vec<_>>(), [("/a", "a"), ("/a/bc", "bc")]);
        assert_eq!(steps("/").count(), 0);
    }

    #[test]
    fn hidden_paths_are_relative_to_the_base() {
        assert!(hidden_below("/", "/a/_b"));
        assert!(hidden_below("/a", "/a/_b/c"));
        assert!(!hidden_below("/a/_b", "/a/_b/c"));
        assert!(!hidden_below("/a/b", "/a"));
    }
}
