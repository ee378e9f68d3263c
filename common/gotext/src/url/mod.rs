//! URLs as Go's `net/url` parses and escapes them.
//!
//! [`Url::parse`] validates as Go does, and [`Url::parse_member`] adds etcd's rules for listen and advertise
//! URLs. [`Parts`] only splits, for addresses whose scheme is optional.
//!
//! ```
//! use oxetcd_gotext::url::Url;
//!
//! let url = Url::parse("HTTPS://alice@[::1]:2379/health")?;
//! assert_eq!((url.scheme(), url.userinfo(), url.path()), ("https", Some("alice"), "/health"));
//! assert_eq!(url.host_and_port(), Some(("::1", "2379")));
//! # Ok::<(), oxetcd_gotext::url::ParseError>(())
//! ```

mod clean;
mod error;
mod escape;
mod parts;
mod validate;

pub use clean::clean_path;
pub use error::{MemberUrlError, ParseError, SyntaxError};
pub use escape::{escape_path, escape_query, unescape_path, unescape_query};
pub use parts::{Parts, split_host_port};

use percent_encoding::percent_decode_str;
use std::{borrow::Cow, fmt};

/// A valid URL or relative reference. Its components are not percent-decoded.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Url {
    // First, so that URLs sort by their text.
    text: String,
    scheme: String,
    userinfo: Option<String>,
    host: String,
    path: String,
}

impl Url {
    /// Parses a URL or a relative reference.
    ///
    /// # Errors
    /// When Go's `url.Parse` fails, with its message.
    pub fn parse(text: &str) -> Result<Url, ParseError> {
        let (reference, fragment) = text.split_once('#').unwrap_or((text, ""));
        let mut url = Url::parse_reference(reference)
            .map_err(|source| ParseError { url: reference.to_owned(), source })?;
        validate::escapes(fragment).map_err(|source| ParseError { url: text.to_owned(), source })?;
        url.text = format!("{}{}", url.scheme, &text[url.scheme.len()..]);
        Ok(url)
    }

    /// Parses the URL of a member or a listener, ignoring surrounding white space.
    ///
    /// # Errors
    /// Unless it is `http(s)://host:port` without a path, or has the scheme `unix` or `unixs`. The messages
    /// are etcd's.
    pub fn parse_member(text: &str) -> Result<Url, MemberUrlError> {
        let text = text.trim();
        let url = Url::parse(text)?;
        match url.scheme() {
            "unix" | "unixs" => Ok(url),
            "http" | "https" if url.host_and_port().is_none() => {
                Err(MemberUrlError::MissingPort { url: text.to_owned() })
            }
            "http" | "https" if !url.path.is_empty() => Err(MemberUrlError::HasPath { url: text.to_owned() }),
            "http" | "https" => Ok(url),
            _ => Err(MemberUrlError::UnsupportedScheme { url: text.to_owned() }),
        }
    }

    /// Parses what precedes the fragment. The caller sets `text`.
    fn parse_reference(text: &str) -> Result<Url, SyntaxError> {
        if text.contains(|character: char| character.is_ascii_control()) {
            return Err(SyntaxError::ControlCharacter);
        }
        let (scheme, rest) = match text.split_once(':') {
            Some(("", _)) => return Err(SyntaxError::MissingScheme),
            Some((scheme, rest)) if validate::is_scheme(scheme) => (scheme.to_ascii_lowercase(), rest),
            _ => (String::new(), text),
        };
        let rest = rest.split_once('?').map_or(rest, |(rest, _query)| rest);
        let (userinfo, host, path) = match rest.strip_prefix("//") {
            Some(rest) if !scheme.is_empty() || !rest.starts_with('/') => {
                let parts = Parts::after_scheme(None, rest);
                validate::host(parts.host, &scheme)?;
                parts.userinfo.map(validate::userinfo).transpose()?;
                (parts.userinfo, parts.host, parts.tail)
            }
            // Opaque, like `urn:a:b`.
            _ if !scheme.is_empty() && !rest.starts_with('/') => (None, "", ""),
            _ if rest.split('/').next().is_some_and(|segment| segment.contains(':')) => {
                return Err(SyntaxError::ColonInFirstSegment);
            }
            _ => (None, "", rest),
        };
        validate::escapes(path)?;
        Ok(Url {
            text: String::new(),
            scheme,
            userinfo: userinfo.map(str::to_owned),
            host: host.to_owned(),
            path: path.to_owned(),
        })
    }

    /// The URL as it was given, with the scheme in lower case.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// The scheme in lower case; empty in a relative reference.
    pub fn scheme(&self) -> &str {
        &self.scheme
    }

    /// `user` or `user:password`.
    pub fn userinfo(&self) -> Option<&str> {
        self.userinfo.as_deref()
    }

    /// The host including its port, if it has one; empty without an authority.
    pub fn host(&self) -> &str {
        &self.host
    }

    /// [`Url::host`], percent-decoded. Invalid UTF-8 is replaced.
    pub fn decoded_host(&self) -> Cow<'_, str> {
        percent_decode_str(&self.host).decode_utf8_lossy()
    }

    /// The host name, without brackets, and the port; `None` without a port.
    pub fn host_and_port(&self) -> Option<(&str, &str)> {
        split_host_port(&self.host)
    }

    /// The path, without query and fragment; empty in an opaque URL.
    pub fn path(&self) -> &str {
        &self.path
    }
}

impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests;
