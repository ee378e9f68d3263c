//! What a file held beside its keys, and what the user should be told of it.

use super::{InputError, Problem, SETTLE, encoding::Decoder, rounding::Rounding};

#[derive(Debug, Default)]
pub(crate) struct Contents {
    pub(crate) keys: u64,
    pub(super) headers: u64,
    pub(super) ends: u64,
    /// The sum of the counts in last lines.
    pub(super) announced: Option<i64>,
    pub(super) flagged_keys: u64,
    /// Keys of `get -w json`, and those of them that have a value.
    pub(super) response_keys: u64,
    pub(super) response_values: u64,
    pub(super) is_limited: bool,
    /// It has pieces of etcd's or Consul's output, so a program has rewritten it.
    pub(super) is_trimmed: bool,
    pub(super) decoder: Decoder,
    pub(super) rounding: Rounding,
}

impl Contents {
    /// Whether the file may be the output of `get --keys-only`.
    pub(crate) fn lacks_values(&self) -> bool {
        self.response_keys > 0 && self.response_values == 0
    }

    /// Whether the ids that look rounded are not those of their keys' leases.
    pub(crate) fn has_rounded_leases(&self) -> bool {
        self.rounding.is_rounded()
    }

    /// What only the whole file shows to be wrong.
    pub(super) fn check(&self, last_line: u64) -> Result<(), InputError> {
        if self.headers > self.ends {
            return Err(Problem::Truncated.at(last_line));
        }
        match self.decoder.decoded_twice() {
            Some(fields) if self.is_trimmed => Err(InputError::MaybeDecoded(fields)),
            _ => Ok(()),
        }
    }

    /// What the user should know, although the file is valid.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let (keys, flagged) = (self.keys, self.flagged_keys);
        let edited = self.announced.filter(|announced| u64::try_from(*announced) != Ok(keys));
        // An export's header vouches for its text, which may well be base64.
        let left_encoded = self.decoder.left_encoded().filter(|_| self.headers == 0);
        let garbling = &self.decoder.garbling;
        let is_garbled = garbling.is_garbled() || garbling.has_replacement && self.headers == 0;
        let decoded_twice = self.decoder.decoded_twice();
        let typed_in = self.decoder.typed_in().filter(|_| decoded_twice.is_none());
        let warnings = [
            is_garbled.then(|| {
                "the text looks garbled, as after PowerShell's `>` or jq's @base64d of binary values; it is read as it is".to_owned()
            }),
            left_encoded
                .map(|fields| format!("the {fields} look like base64, but are read as text; {SETTLE}")),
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
            self.lacks_values().then(|| "all values are empty, as after `get --keys-only`".to_owned()),
            (flagged > 0)
                .then(|| format!("etcd has no place for Consul's flags; keys that lose theirs: {flagged}")),
        ];
        warnings.into_iter().flatten().collect()
    }
}
