//! The paths of users and roles in the v2 tree.
//!
//! They are below `/2`, and clients' keys are below `/1`. The tree resolves `..` in a path, so a login name
//! such as `../../1/key` would make a client's key count as the record of a user. The only way to put a name
//! into a [`Path`] is therefore through [`Name`].

/// The name of a user or a role: exactly one segment of a path.
#[derive(Clone, Copy, Debug)]
pub(super) struct Name<'a>(&'a str);

impl<'a> Name<'a> {
    /// Returns `None` for text that no user or role can have as its name.
    pub(super) fn parse(text: &'a str) -> Option<Self> {
        let is_segment = !matches!(text, "" | "." | "..") && !text.contains('/');
        is_segment.then_some(Name(text))
    }
}

/// A directory or a record of v2 authentication.
#[derive(Clone, Copy, Debug)]
pub(super) enum Path<'a> {
    /// The directory that holds all the others.
    Root,
    /// The record that says whether authentication is enabled.
    Enabled,
    Users,
    Roles,
    User(Name<'a>),
    Role(Name<'a>),
}

impl std::fmt::Display for Path<'_> {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Path::Root => formatter.write_str("/2"),
            Path::Enabled => formatter.write_str("/2/enabled"),
            Path::Users => formatter.write_str("/2/users"),
            Path::Roles => formatter.write_str("/2/roles"),
            Path::User(Name(name)) => write!(formatter, "/2/users/{name}"),
            Path::Role(Name(name)) => write!(formatter, "/2/roles/{name}"),
        }
    }
}
