//! Host name verification.

use super::{Certificate, error::HostnameError};
use std::net::IpAddr;

impl Certificate {
    /// Whether the certificate has no alternative names, and its common name matches `host`.
    pub(crate) fn matches_by_common_name(&self, host: &str) -> bool {
        let is_match = match host.parse::<IpAddr>() {
            Ok(_) => self.common_name == host,
            Err(_) => matches(&self.common_name, host),
        };
        is_match && self.extensions.alt_names.encoded.is_empty()
    }

    /// Checks a DNS name, or an IP address with or without brackets, against the alternative names of that
    /// kind.
    ///
    /// # Errors
    /// When none matches. The common name does not count.
    pub(crate) fn verify_hostname(&self, host: &str) -> Result<(), HostnameError> {
        let names = &self.extensions.alt_names;
        let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
        if let Ok(address) = bare.parse::<IpAddr>() {
            let valid = names.addresses.iter().map(IpAddr::to_canonical);
            return match valid.clone().any(|valid| valid == address.to_canonical()) {
                true => Ok(()),
                false if names.addresses.is_empty() => Err(HostnameError::NoAddresses(address)),
                false => {
                    let valid = valid.map(|valid| valid.to_string()).collect();
                    Err(HostnameError::Mismatch { valid, wanted: bare.to_owned() })
                }
            };
        }
        if names.dns.iter().any(|pattern| matches(pattern, host)) {
            Ok(())
        } else if names.encoded.is_empty() && matches(&self.common_name, host) {
            Err(HostnameError::CommonNameOnly)
        } else if names.dns.is_empty() {
            Err(HostnameError::NoNames(host.to_owned()))
        } else {
            Err(HostnameError::Mismatch { valid: names.dns.clone(), wanted: host.to_owned() })
        }
    }
}

/// Between valid host names, a leading `*` stands for one label and the host may end with a dot. Others must
/// be equal.
pub(crate) fn matches(pattern: &str, host: &str) -> bool {
    let relative = host.strip_suffix('.').unwrap_or(host);
    let parent = pattern.strip_prefix("*.");
    if !is_hostname(relative) || !is_hostname(parent.unwrap_or(pattern)) {
        return !matches!(host, "" | ".") && pattern.eq_ignore_ascii_case(host);
    }
    match parent {
        Some(parent) => relative.split_once('.').is_some_and(|(_, rest)| rest.eq_ignore_ascii_case(parent)),
        None => pattern.eq_ignore_ascii_case(relative),
    }
}

fn is_hostname(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
    name.split('.').all(|label| !label.is_empty() && !label.starts_with('-') && label.bytes().all(is_allowed))
}

#[cfg(test)]
mod tests {
    use super::matches;

    #[test]
    fn wildcard_matches_one_label() {
        for (pattern, name, expected) in [
            ("a.example", "A.example.", true),
            ("*.example", "a.example", true),
            ("*.example", "*.example", true),
            ("*.example", "a.b.example", false),
            ("*.example", "example", false),
            ("*.example", ".example", false),
            ("*.example", "a b.example", false),
            ("*.example", "-a.example", false),
            ("a.example.", "a.example", false),
            ("a.example.", "a.example.", true),
            ("*", "example", false),
            ("a*.example", "ab.example", false),
            ("", "", false),
        ] {
            assert_eq!(matches(pattern, name), expected, "{pattern} {name}");
        }
    }
}
