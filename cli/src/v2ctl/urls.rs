//! Forms as Go's `net/url` writes them.

use oxetcd_gotext::url::escape_query;

/// Names and values as a form or a query: sorted by name, as Go does.
pub(super) fn form(pairs: &[(&str, String)]) -> String {
    let mut pairs: Vec<_> = pairs.iter().collect();
    pairs.sort_by_key(|(name, _)| *name);

    let pairs = pairs.iter().map(|(name, text)| format!("{name}={}", escape_query(text)));
    pairs.collect::<Vec<_>>().join("&")
}

#[cfg(test)]
mod tests {
    use super::form;
    use oxetcd_gotext::url::clean_path;

    #[test]
    fn paths_are_made_canonical() {
        for (given, expected) in
            [("", "/"), ("a", "/a"), ("/a//b/", "/a/b/"), ("a/../b/./c", "/b/c"), ("//", "/")]
        {
            assert_eq!(clean_path(given), expected, "{given}");
        }
    }

    #[test]
    fn escapes_as_go_does() {
        assert_eq!(
            form(&[("value", "a b&c=ü/~".to_owned()), ("ttl", "5".to_owned())]),
            "ttl=5&value=a+b%26c%3D%C3%BC%2F~"
        );
    }
}
