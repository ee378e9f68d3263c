//! A target without unit tests has `test = false`, which saves a compilation. A test that it gains later
//! would never run.

use super::sources::{self, Sources};

/// Finds test modules in the targets whose root files are `untested`.
pub(super) fn check<'a>(untested: impl Iterator<Item = &'a String>, sources: &Sources) -> Vec<String> {
    let files = untested.flat_map(|root| {
        let modules = sources::modules(root, sources).into_iter().filter_map(|(_, file)| file);
        modules.chain(sources.get_key_value(root))
    });
    files
        .filter(|(_, source)| {
            ["#[cfg(test)]", "#[test]", "#[tokio::test"].iter().any(|mark| source.text.contains(mark))
        })
        .map(|(file, _)| {
            format!("{file}: its tests never run: remove `test = false` from the crate's Cargo.toml")
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_tests_of_an_untested_target_are_reported() {
        let files = [
            ("a/src/main.rs", "fn main() {}"),
            ("a/src/lib.rs", "mod inner;"),
            ("a/src/inner.rs", "#[cfg(test)] mod tests;"),
        ];
        let sources = sources::parse(files.map(|(file, text)| (file.to_owned(), text.to_owned()))).unwrap();
        let violations = |root: &str| check([root.to_owned()].iter(), &sources);
        assert!(violations("a/src/main.rs").is_empty());
        assert!(matches!(&violations("a/src/lib.rs")[..], [one] if one.starts_with("a/src/inner.rs:")));
    }
}
