//! Writes an export: a header, one line for each key, and a last line by which a truncated file is noticed.

use super::{FORMAT, LIMITS_PREFIX, VERSION, is_reserved};
use crate::{
    go::quote::quote,
    print::{Output, padded_hex},
    progress,
};
use base64::{display::Base64Display, engine::general_purpose::STANDARD};
use indicatif::ProgressBar;
use oxetcd_api::mvccpb::KeyValue;

/// `bytes` as text, if they are UTF-8 without control characters other than tabs and line ends.
pub(crate) fn as_text(bytes: &[u8]) -> Option<&str> {
    str::from_utf8(bytes)
        .ok()
        .filter(|text| !text.contains(|c: char| c.is_control() && !matches!(c, '\t' | '\r' | '\n')))
}

/// An export in progress. If it is dropped before [`Writer::finish`], `import` refuses the output.
pub(crate) struct Writer<'a> {
    out: &'a Output,
    prefix: &'a [u8],
    count: u64,
    has_skipped_limits: bool,
    bar: ProgressBar,
}

impl<'a> Writer<'a> {
    /// Writes the header. `total` is the expected number of keys.
    pub(crate) fn begin(out: &'a Output, revision: i64, prefix: &'a [u8], total: i64) -> Self {
        out.write(format!(r#"{{"format":"{FORMAT}","version":{VERSION},"revision":{revision},"#).as_bytes());
        field(out, "prefix", prefix);
        out.write(b"}\n");
        // A bar would garble lines that go to the same terminal.
        let bar = match out.is_terminal() {
            true => ProgressBar::hidden(),
            false => progress::phase("Exporting", total.unsigned_abs()),
        };
        Writer { out, prefix, count: 0, has_skipped_limits: false, bar }
    }

    /// Writes a key. `ttl_s` is used if it has a lease; it is not positive if that has ended, and `None` if
    /// unknown.
    pub(crate) fn key(&mut self, kv: &KeyValue, ttl_s: Option<i64>) {
        if is_reserved(&kv.key, self.prefix) {
            self.has_skipped_limits = true;
            return;
        }
        self.out.write(b"{");
        field(self.out, "key", &kv.key);
        self.out.write(b",");
        field(self.out, "value", &kv.value);
        if kv.lease != 0 {
            self.out.write(format!(r#","lease":"{}""#, padded_hex(kv.lease)).as_bytes());
            if let Some(ttl_s) = ttl_s {
                self.out.write(format!(r#","ttl":{}"#, ttl_s.max(0)).as_bytes());
            }
        }
        self.out.write(b"}\n");
        self.count += 1;
        self.bar.inc(1);
    }

    pub(crate) fn finish(self) {
        self.out.line(format_args!(r#"{{"end":true,"count":{}}}"#, self.count));
        self.out.flush();
        self.bar.finish_and_clear();
        if self.has_skipped_limits {
            errln!(
                "Warning: the cluster's limits are left out; to export them, name the prefix {LIMITS_PREFIX}"
            );
        } else if self.count == 0 {
            errln!("Warning: no key has the prefix {}", quote(self.prefix));
        }
    }
}

fn field(out: &Output, name: &str, bytes: &[u8]) {
    out.write(json_field(name, bytes).as_bytes());
}

/// A JSON field `name` with `bytes` as text, or else a field `name_base64`.
pub(crate) fn json_field(name: &str, bytes: &[u8]) -> String {
    match as_text(bytes) {
        Some(text) => format!(r#""{name}":{}"#, serde_json::to_string(text).expect("a string is valid JSON")),
        None => format!(r#""{name}_base64":"{}""#, Base64Display::new(bytes, &STANDARD)),
    }
}
