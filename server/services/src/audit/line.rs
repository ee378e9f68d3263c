//! A record as a line of JSON.
//!
//! This runs tens of thousands of times a second and competes with requests for CPU. So the common case (an
//! IPv4 address, plain text, the same second as in the previous line) avoids `fmt`.

use super::{Outcome, Record, details};
use oxetcd_api::internal::decoded_size;
use oxetcd_logging::time_stamp;
use oxetcd_transport::server::Remote;
use std::{
    io::Write,
    net::SocketAddr,
    time::{Duration, SystemTime, UNIX_EPOCH},
};
use tonic::Code;

/// Longer names are truncated to this many bytes.
const NAME_MAX_BYTES: usize = 4 << 10;

/// Formats lines, and caches the timestamp of the current second.
#[derive(Default)]
pub(super) struct Lines {
    pub(super) text: Vec<u8>,
    second: u64,
    /// The timestamp of that second, up to and including the decimal point.
    stamp: String,
}

impl Lines {
    /// Appends the line of `record`, whose request is `request`.
    pub(super) fn push(&mut self, record: &Record, request: &[u8]) {
        self.text.extend_from_slice(b"{\"time\":\"");
        self.time(record.ended);
        let lines = &mut self.text;
        lines.extend_from_slice(b"\",\"remote\":\"");
        remote(lines, record.remote);
        lines.push(b'"');
        if let Some(user) = record.user.as_ref().and_then(|seen| seen.user()) {
            name(lines, "user", user.as_bytes());
        }
        if let Some(certificate) = record.user.as_ref().and_then(|seen| seen.certificate()) {
            name(lines, "certificate", certificate.as_bytes());
        }
        name(lines, "method", record.path.trim_start_matches('/').as_bytes());
        let Outcome { request_bytes, response_bytes, revision, succeeded } = record.outcome;
        let written = record.user.as_ref().and_then(|seen| seen.written());
        let branches = written.map_or(succeeded.as_slice(), |written| &written.branches);
        if record.code == Code::Ok || decoded_size::is_describable(&record.path, request) {
            details::push(lines, &record.path, request, branches);
        } else {
            lines.extend_from_slice(b",\"too_large\":true");
        }
        if let Some(succeeded) = branches.first().filter(|_| record.path.ends_with("/Txn")) {
            let _ = write!(lines, ",\"succeeded\":{succeeded}");
        }
        number(lines, "deleted", written.map_or(0, |written| written.deleted));
        // The line of a compaction has the revision of its request.
        if !record.path.ends_with("/Compact") {
            number(lines, "revision", revision);
        }
        number(lines, "request_bytes", request_bytes as i64);
        number(lines, "response_bytes", response_bytes as i64);
        if let Some(lease) = record.user.as_ref().and_then(|seen| seen.granted_lease().get()) {
            id(lines, "granted_lease", lease.cast_unsigned());
        }
        if let Some(http) = &record.http {
            for (field, value) in http.names.0.lock().iter() {
                name(lines, field, value.as_bytes());
            }
            number(lines, "status", http.status.map_or(0, |status| status.as_u16().into()));
        }
        lines.extend_from_slice(b",\"result\":\"");
        match record.code {
            Code::Ok => lines.extend_from_slice(b"Ok"),
            // Writing to memory does not fail.
            code => _ = write!(lines, "{code:?}"),
        }
        lines.extend_from_slice(b"\",\"took_us\":");
        digits(lines, u64::try_from(record.took.as_micros()).unwrap_or(u64::MAX), 1);
        lines.extend_from_slice(b"}\n");
    }

    fn time(&mut self, time: SystemTime) {
        let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
        if self.second != since.as_secs() || self.stamp.is_empty() {
            self.second = since.as_secs();
            self.stamp = time_stamp(UNIX_EPOCH + Duration::from_secs(self.second));
            self.stamp.truncate(self.stamp.find('.').map_or(0, |point| point + 1));
        }
        self.text.extend_from_slice(self.stamp.as_bytes());
        digits(&mut self.text, since.subsec_micros().into(), 6);
        self.text.push(b'Z');
    }
}

fn remote(lines: &mut Vec<u8>, remote: Remote) {
    match remote {
        Remote::Tcp(SocketAddr::V4(address)) => {
            for (octet, end) in address.ip().octets().into_iter().zip(*b"...:") {
                digits(lines, octet.into(), 1);
                lines.push(end);
            }
            digits(lines, address.port().into(), 1);
        }
        other => _ = write!(lines, "{other}"),
    }
}

/// Appends a number, zero-padded to `at_least` digits.
fn digits(lines: &mut Vec<u8>, mut number: u64, at_least: usize) {
    let mut text = [b'0'; 20];
    let mut begin = text.len();
    while number > 0 || text.len() - begin < at_least {
        begin -= 1;
        text[begin] = b'0' + (number % 10) as u8;
        number /= 10;
    }
    lines.extend_from_slice(&text[begin..]);
}

/// Appends a field with a name, which may be any bytes: invalid UTF-8 is written in base64, as
/// `<field>_base64`.
pub(super) fn name(lines: &mut Vec<u8>, field: &str, value: &[u8]) {
    let kept = &value[..value.len().min(NAME_MAX_BYTES)];
    let is_plain = kept.iter().all(|byte| matches!(byte, b' '..=b'~') && !matches!(byte, b'"' | b'\\'));
    match std::str::from_utf8(kept) {
        Ok(text) => {
            key(lines, &[field]);
            if is_plain {
                lines.push(b'"');
                lines.extend_from_slice(kept);
                lines.push(b'"');
            } else {
                let _ = serde_json::to_writer(&mut *lines, text);
            }
        }
        Err(_) => {
            key(lines, &[field, "_base64"]);
            lines.push(b'"');
            base64(lines, kept);
            lines.push(b'"');
        }
    }
    if kept.len() < value.len() {
        let _ = write!(lines, ",\"{field}_bytes\":{}", value.len());
    }
}

fn key(lines: &mut Vec<u8>, parts: &[&str]) {
    lines.extend_from_slice(b",\"");
    for part in parts {
        lines.extend_from_slice(part.as_bytes());
    }
    lines.extend_from_slice(b"\":");
}

fn base64(lines: &mut Vec<u8>, bytes: &[u8]) {
    use base64::{Engine as _, engine::general_purpose::STANDARD};
    let begin = lines.len();
    lines.resize(begin + bytes.len().div_ceil(3) * 4, 0);
    // The buffer was sized for the encoding, padding included.
    let written = STANDARD.encode_slice(bytes, &mut lines[begin..]).unwrap_or(0);
    lines.truncate(begin + written);
}

/// Appends a field with a number; 0 is left out.
pub(super) fn number(lines: &mut Vec<u8>, field: &str, value: i64) {
    if value != 0 {
        key(lines, &[field]);
        if value < 0 {
            lines.push(b'-');
        }
        digits(lines, value.unsigned_abs(), 1);
    }
}

/// Appends a field with an id, in hexadecimal as tools write it; 0 is left out.
pub(super) fn id(lines: &mut Vec<u8>, field: &str, value: u64) {
    if value != 0 {
        let _ = write!(lines, ",\"{field}\":\"{value:x}\"");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        /// The fast paths produce the same text as `fmt`.
        #[test]
        fn fast_formatting_matches_fmt(
            times in prop::collection::vec(0u64..4_000_000_000_000_000, 1..5),
            address in any::<[u8; 4]>(),
            port in any::<u16>(),
            took in any::<u32>(),
            user in ".{0,20}",
        ) {
            let mut lines = Lines::default();
            for micros in times {
                let ended = UNIX_EPOCH + Duration::from_micros(micros);
                let remote = Remote::Tcp((address, port).into());
                let seen = oxetcd_node::UserSlot::default();
                seen.note(&user);
                seen.granted_lease().get_or_init(|| 0xab);
                let record = Record {
                    ended,
                    remote,
                    user: Some(seen),
                    path: "/a/B".into(),
                    code: Code::Ok,
                    took: Duration::from_micros(took.into()),
                    outcome: Default::default(),
                    http: None,
                };
                lines.text.clear();
                lines.push(&record, &[]);
                let line: serde_json::Value = serde_json::from_slice(&lines.text).expect("JSON");
                let expected = serde_json::json!({
                    "time": time_stamp(ended), "remote": remote.to_string(), "user": user,
                    "method": "a/B", "granted_lease": "ab", "result": "Ok", "took_us": took
                });
                prop_assert_eq!(line, expected);
            }
        }
    }
}
