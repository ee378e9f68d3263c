//! The format version stored in a data file.

/// Format versions: without and with long values split into pieces. Newer ones are rejected.
pub(crate) const FORMAT: &[u8] = b"1";
pub(crate) const FORMAT_WITH_PIECES: &[u8] = b"2";
/// Database that holds the version.
pub(crate) const FORMAT_TABLE: &str = "oxetcd";
pub(crate) const FORMAT_KEY: &[u8] = b"format";
/// Key of the number under which the file was created, in the same database. Earlier releases ignore it.
pub(crate) const GENERATION_KEY: &[u8] = b"generation";
