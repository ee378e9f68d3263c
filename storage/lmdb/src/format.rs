//! The format version stored in a data file.

/// Versions of what we put into the file: without long values in pieces, and with. A newer one is refused.
pub(crate) const FORMAT: &[u8] = b"1";
pub(crate) const FORMAT_WITH_PIECES: &[u8] = b"2";
/// Database that holds the version.
pub(crate) const FORMAT_TABLE: &str = "oxetcd";
pub(crate) const FORMAT_KEY: &[u8] = b"format";
