//! The two time formats of a validity period.

use super::der::{Reader, ascii};
use jiff::civil::DateTime;

const UNIX_EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);
pub(super) const UTC_TIME: u8 = 0x17;
pub(super) const GENERALIZED_TIME: u8 = 0x18;

/// Reads a time, in seconds since 1970. Offsets from UTC, and a UTCTime without seconds, are accepted as in
/// Go.
pub(super) fn read(reader: &mut Reader<'_>) -> Option<i64> {
    let (tag, text) = reader.any()?;
    let text = ascii(text)?;
    let (local, zone) = text.split_at(text.find(['Z', '+', '-'])?);
    let (year, month, day, hour, minute, second) = match (tag, &pairs(local)?[..]) {
        (UTC_TIME, &[year, month, day, hour, minute]) => (full_year(year), month, day, hour, minute, 0),
        (UTC_TIME, &[year, month, day, hour, minute, second]) => {
            (full_year(year), month, day, hour, minute, second)
        }
        (GENERALIZED_TIME, &[century, year, month, day, hour, minute, second]) => {
            (century * 100 + year, month, day, hour, minute, second)
        }
        _ => return None,
    };
    let small = |number: i64| i8::try_from(number).ok();
    let year = year.try_into().ok()?;
    let month = small(month)?;
    let day = small(day)?;
    let local = DateTime::new(year, month, day, small(hour)?, small(minute)?, small(second)?, 0).ok()?;
    // Civil arithmetic: jiff's `Timestamp` ends before 9999-12-31T23:59:59Z, which RFC 5280 uses for "no
    // expiry".
    Some(local.duration_since(UNIX_EPOCH).as_secs() - offset_minutes(zone)? * 60)
}

fn full_year(year: i64) -> i64 {
    year + if year < 50 { 2000 } else { 1900 }
}

/// Splits digits into two-digit numbers.
fn pairs(digits: &str) -> Option<Vec<i64>> {
    let number = |pair: &[u8]| match *pair {
        [tens @ b'0'..=b'9', ones @ b'0'..=b'9'] => Some(i64::from((tens - b'0') * 10 + (ones - b'0'))),
        _ => None,
    };
    digits.as_bytes().chunks(2).map(number).collect()
}

fn offset_minutes(zone: &str) -> Option<i64> {
    let (sign, digits) = zone.split_at(1);
    match (sign, &pairs(digits)?[..]) {
        ("Z", []) => Some(0),
        (_, [0, 0]) => None,
        ("+", &[hours @ 0..=24, minutes @ 0..60]) => Some(hours * 60 + minutes),
        ("-", &[hours @ 0..=24, minutes @ 0..60]) => Some(-hours * 60 - minutes),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_valid_times_and_rejects_invalid_ones() {
        for (tag, text, expected) in [
            (UTC_TIME, "700101000001Z", Some(1)),
            (UTC_TIME, "7001010100+0100", Some(0)),
            (GENERALIZED_TIME, "20240229123456Z", Some(1_709_210_096)),
            (GENERALIZED_TIME, "99991231235959Z", Some(253_402_300_799)),
            (GENERALIZED_TIME, "00000101000000Z", Some(-62_167_219_200)),
            (GENERALIZED_TIME, "21000229000000Z", None),
            (GENERALIZED_TIME, "20161231235960Z", None),
            (GENERALIZED_TIME, "20240101240000Z", None),
        ] {
            let der = [&[tag, text.len() as u8], text.as_bytes()].concat();
            assert_eq!(read(&mut Reader(&der)), expected, "{text}");
        }
    }
}
