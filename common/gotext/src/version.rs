//! The version numbers that members report and store, such as `3.7`, `3.7.1` or `3.6.0-rc.1`.
//!
//! These functions ignore the parts that they do not return, so they do not validate a version that a user
//! has typed.

/// The major and minor number, on which compatibility depends.
pub fn major_minor(version: &str) -> Option<(u64, u64)> {
    let mut parts = version.split('.');
    Some((parts.next()?.parse().ok()?, parts.next()?.parse().ok()?))
}

/// The patch number, without any pre-release or build suffix.
pub fn patch(version: &str) -> Option<u64> {
    version.splitn(3, '.').nth(2)?.split(['-', '+']).next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_may_lack_a_patch_or_have_a_suffix() {
        for (version, expected) in [
            ("3.7", (Some((3, 7)), None)),
            ("3.5.30", (Some((3, 5)), Some(30))),
            ("3.6.0-rc.1", (Some((3, 6)), Some(0))),
            ("3.6.2+build.5", (Some((3, 6)), Some(2))),
            ("3", (None, None)),
            ("not_decided", (None, None)),
            ("", (None, None)),
        ] {
            assert_eq!((major_minor(version), patch(version)), expected, "{version}");
        }
    }
}
