//! Facts about an imported file as a whole, and the errors and warnings that follow from them.

use super::{InputError, Problem, SETTLE, encoding::Decoder, rounding::Rounding};

/// Advice for a file of mixed encodings. `--base64` applies to a whole file, so it would also decode the
/// plain lines.
const APART: &str = "import those lines on their own, and";

#[derive(Debug, Default)]
pub(crate) struct Contents {
    pub(crate) keys: u64,
    pub(super) headers: u64,
    pub(super) ends: u64,
    /// The total number of keys that the exports' closing lines declare.
    pub(super) announced: Option<i64>,
    pub(super) flagged_keys: u64,
    /// Whether a key of `get -w json` in the open list, or else outside all lists, has a value. `None` before
    /// the first key.
    pub(super) has_value: Option<bool>,
    pub(super) has_list_without_values: bool,
    /// The file is the output of a `get --limit` that left keys out.
    pub(crate) is_limited: bool,
    /// The file contains a fragment of etcd's or Consul's output, so a program has rewritten it.
    pub(super) is_trimmed: bool,
    pub(super) decoder: Decoder,
    pub(super) rounding: Rounding,
}

impl Contents {
    /// Whether the file may hold the output of a `get --keys-only`.
    pub(crate) fn lacks_values(&self) -> bool {
        self.has_list_without_values || self.has_value == Some(false)
    }

    /// Ends a list, such as the `kvs` of one response: records whether it lacked values, and resets
    /// `has_value` to `outer`.
    pub(super) fn end_list(&mut self, outer: Option<bool>) {
        self.has_list_without_values = self.lacks_values();
        self.has_value = outer;
    }

    /// Whether the file's lease ids were rounded, so that those which look rounded cannot be trusted.
    pub(crate) fn has_rounded_leases(&self) -> bool {
        self.rounding.is_rounded()
    }

    /// Checks for errors that show only once the whole file has been read.
    pub(super) fn check(&self, last_line: u64) -> Result<(), InputError> {
        if self.headers > self.ends {
            return Err(Problem::Truncated.at(last_line));
        }
        match self.decoder.decoded_twice() {
            Some(fields) if self.is_trimmed => Err(InputError::MaybeDecoded(fields)),
            _ => Ok(()),
        }
    }

    /// Warnings about a file that is valid.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let keys = self.keys;
        let flagged = self.flagged_keys;
        let edited = self.announced.filter(|announced| u64::try_from(*announced) != Ok(keys));
        // An export with the right count vouches for its text, which may well be base64, in any order of its
        // lines.
        let is_vouched = self.headers > 0 && self.announced.is_some() && edited.is_none();
        let left_encoded = match (self.decoder.left_encoded(), &self.decoder.encoded_key) {
            _ if is_vouched => None,
            (Some(fields), _) if self.headers == 0 => {
                Some(format!("the {fields} look like base64, but are read as text;"))
            }
            (Some(fields), _) => Some(format!(
                "the {fields} outside the export look like base64, but are read as text; {APART}"
            )),
            (None, key) => key
                .as_ref()
                .map(|key| format!("keys such as \"{key}\" look like base64, but are read as text; {APART}")),
        };
        let is_garbled = self.decoder.has_replacement && self.headers == 0;
        let decoded_twice = self.decoder.decoded_twice();
        let typed_in = self.decoder.typed_in().filter(|_| decoded_twice.is_none());
        let warnings = [
            is_garbled.then(|| {
                "the text may be garbled, as after jq's @base64d of binary values; it is read as it is".to_owned()
            }),
            left_encoded.map(|doubt| format!("{doubt} {SETTLE}")),
            decoded_twice.map(|fields| format!("the {fields} look like text, but are decoded as base64; {SETTLE}")),
            typed_in.map(|text| {
                format!("\"{text}\" looks like text, but is decoded as base64; encode it if you typed it in, or else {SETTLE}")
            }),
            self.has_rounded_leases().then(|| {
                "the file's lease ids are rounded, as by jq or JavaScript, and are not used".to_owned()
            }),
            edited.map(|count| {
                format!("the file was edited: its last line counts {count} keys, but it has {keys}")
            }),
            self.is_limited.then(|| "the file is incomplete: it was written by `get --limit`".to_owned()),
            (flagged > 0)
                .then(|| format!("etcd has no place for Consul's flags; keys that lose theirs: {flagged}")),
        ];
        warnings.into_iter().flatten().collect()
    }
}
