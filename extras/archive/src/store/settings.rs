//! Checks the providers' environment variables before `object_store` uses them.
//!
//! `object_store` panics at a value that is not valid in a header or a URL. A value from a file or a
//! Kubernetes Secret often ends in a line break, so values are trimmed. A value that is still invalid is
//! refused by its name. Messages never quote a value, which may be a secret.

use std::{env, str::FromStr};

/// An environment variable that cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("the environment variable {name} {problem}")]
pub(super) struct InvalidSetting {
    name: String,
    problem: &'static str,
}

/// The trimmed value of a variable. An empty one counts as unset.
pub(super) fn variable(name: &str) -> Option<String> {
    Some(env::var(name).ok()?.trim().to_owned()).filter(|value| !value.is_empty())
}

/// The trimmed values of the variables that start with `prefix` and that the provider knows as a `Key`.
pub(super) fn from_env<Key: FromStr>(prefix: &str) -> Result<Vec<(Key, String)>, InvalidSetting> {
    let mut settings = Vec::new();
    for (name, value) in env::vars_os() {
        let Some(name) = name.to_str().filter(|name| name.starts_with(prefix)) else { continue };
        let Ok(key) = name.to_ascii_lowercase().parse() else { continue };
        let value = value.to_str().ok_or("is not valid UTF-8").and_then(|value| checked(name, value));
        let value = value.map_err(|problem| InvalidSetting { name: name.to_owned(), problem })?;
        settings.push((key, value.to_owned()));
    }
    Ok(settings)
}

/// Returns the trimmed value of the variable `name`, or what is wrong with it.
fn checked<'a>(name: &str, value: &'a str) -> Result<&'a str, &'static str> {
    let value = value.trim();
    // These hold a JSON document and a PEM file.
    let may_have_lines = name.ends_with("SERVICE_ACCOUNT_KEY") || name.ends_with("CERTIFICATE");
    let is_part_of_url = name.contains("ENDPOINT") || name.ends_with("REGION");
    let is_aws_url = name.starts_with("AWS_") && name.contains("ENDPOINT");
    if !may_have_lines && value.contains(char::is_control) {
        Err("has a line break or another control character in its value")
    } else if is_part_of_url && value.contains(char::is_whitespace) {
        Err("has a space in its value")
    } else if is_aws_url
        && !value.is_empty()
        && !url::Url::parse(value).is_ok_and(|url| url.scheme().starts_with("http"))
    {
        Err("must be a URL that begins with http:// or https://")
    } else {
        Ok(value)
    }
}
