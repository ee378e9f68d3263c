//! Request parameters, from the query and a form body. The body takes precedence.

use oxetcd_gotext::url::{SyntaxError, unescape_query};
use std::collections::HashMap;

/// Parameters by name, each with its first value.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Form(HashMap<String, String>);

impl Form {
    /// Parses URL-encoded parts; earlier ones take precedence.
    ///
    /// # Errors
    /// If a percent-escape is invalid.
    pub(super) fn parse(parts: &[&str]) -> Result<Self, SyntaxError> {
        let mut form = Form::default();
        for pair in parts.iter().flat_map(|part| part.split(['&', ';'])).filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            let name = unescape_query(name)?;
            let value = unescape_query(value)?;
            form.0.entry(name).or_insert(value);
        }
        Ok(form)
    }

    /// A parameter, if it was given.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// An unsigned number: 0 if absent, `None` if invalid.
    pub(super) fn number(&self, name: &str) -> Option<u64> {
        let Some(value) = self.get(name) else { return Some(0) };
        value.bytes().all(|byte| byte.is_ascii_digit()).then(|| value.parse().ok()).flatten()
    }

    /// A boolean: false if absent, `None` if invalid.
    pub(super) fn flag(&self, name: &str) -> Option<bool> {
        match self.get(name) {
            None | Some("0" | "f" | "F" | "false" | "FALSE" | "False") => Some(false),
            Some("1" | "t" | "T" | "true" | "TRUE" | "True") => Some(true),
            Some(_) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn body_overrides_query_and_first_value_wins() {
        let form = Form::parse(&["value=a+b%21&dir", "value=c&ttl=5&ttl=6&quorum=t&wait=x&n=%2B1"]);
        let form = form.unwrap_or_default();
        assert_eq!(form.get("value"), Some("a b!"));
        assert_eq!((form.get("dir"), form.number("ttl"), form.number("none")), (Some(""), Some(5), Some(0)));
        assert_eq!((form.flag("quorum"), form.flag("wait"), form.flag("dir")), (Some(true), None, None));
        assert_eq!((form.number("n"), form.number("value")), (None, None));
    }

    #[test]
    fn invalid_escapes_get_gos_message() {
        for (form, escape) in [("a=%zz", "%zz"), ("a=b%", "%"), ("%+1=b", "%+1")] {
            let error = Form::parse(&[form]).err().map(|error| error.to_string());
            assert_eq!(error, Some(format!("invalid URL escape {escape:?}")));
        }
    }
}
