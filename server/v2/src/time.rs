//! Timestamps, as nanoseconds since the Unix epoch, and their RFC 3339 form as Go writes it.

use jiff::Timestamp;
use serde::{Deserialize, Deserializer, Serializer, de::Error};

const NANOS: i64 = 1_000_000_000;
/// Go's zero time, which means "unset".
const ZERO: &str = "0001-01-01T00:00:00Z";

/// Formats nanoseconds since the Unix epoch as RFC 3339 in UTC, without trailing zeros in the fraction.
pub fn format(nanos: i64) -> String {
    Timestamp::from_nanosecond(nanos.into()).expect("64 bits of nanoseconds span only 585 years").to_string()
}

/// Parses an RFC 3339 timestamp; `None` if it is invalid or does not fit 64 bits of nanoseconds.
pub(crate) fn parse(text: &str) -> Option<i64> {
    text.parse::<Timestamp>().ok()?.as_nanosecond().try_into().ok()
}

/// Seconds from `now` to `expires`, rounded up.
pub(crate) fn remaining(expires: i64, now: i64) -> i64 {
    let left = expires.saturating_sub(now);
    left / NANOS + i64::from(left % NANOS > 0)
}

/// Serde adapter for an optional timestamp, with Go's zero time for `None`.
pub(crate) mod optional {
    use super::*;

    pub(crate) fn serialize<S: Serializer>(nanos: &Option<i64>, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&nanos.map_or_else(|| ZERO.to_owned(), format))
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Option<i64>, D::Error> {
        match Option::<String>::deserialize(from)? {
            None => Ok(None),
            Some(text) if text.starts_with("0001-01-01T") => Ok(None),
            Some(text) => {
                parse(&text).map(Some).ok_or_else(|| D::Error::custom("invalid RFC 3339 timestamp"))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn formats_and_parses_known_times() {
        assert_eq!(format(0), "1970-01-01T00:00:00Z");
        assert_eq!(format(1_709_210_096_120_000_000), "2024-02-29T12:34:56.12Z");
        assert_eq!(parse("2024-02-29T14:34:56.12+02:00"), Some(1_709_210_096_120_000_000));
        assert_eq!(parse("yesterday"), None);
        assert_eq!(parse("2023-02-29T00:00:00Z"), None);
        assert_eq!(parse("2263-01-01T00:00:00Z"), None);
        assert_eq!(format(-1), "1969-12-31T23:59:59.999999999Z");
    }

    proptest! {
        #[test]
        fn timestamps_round_trip(nanos in any::<i64>()) {
            prop_assert_eq!(parse(&format(nanos)), Some(nanos));
        }

        #[test]
        fn any_text_does_not_panic(text in ".{0,40}", of in "[0-9TZ:.+-]{0,40}") {
            let _ = (parse(&text), parse(&of));
        }
    }
}
