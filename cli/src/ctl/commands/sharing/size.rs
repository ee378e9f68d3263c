//! Sizes as people write them: `200MiB`, `1.5 GB`, or a whole number of bytes.

use bytesize::ByteSize;

/// A size in bytes.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Size {
    Exact(u64),
    /// A size such as `1.1GiB`, without its fraction of a byte.
    RoundedDown(u64),
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum SizeError {
    #[error("expected a size such as 200MiB")]
    Malformed,
    #[error("a number with a decimal point needs a unit, as in 1.5GiB")]
    FractionWithoutUnit,
    #[error("that is less than one byte")]
    BelowOneByte,
    #[error("that is more than 64 bits can count")]
    TooLarge,
}

pub(super) fn parse(text: &str) -> Result<Size, SizeError> {
    let bytes_in =
        |text: &str| text.parse::<ByteSize>().map(|size| size.as_u64()).or(Err(SizeError::Malformed));
    // The library drops a fraction of a byte, and saturates.
    let bytes = bytes_in(text)?;
    if bytes == u64::MAX {
        return Err(SizeError::TooLarge);
    }
    let Some((_, rest)) = text.split_once('.') else { return Ok(Size::Exact(bytes)) };
    let unit = rest.trim_start_matches(|character: char| character.is_ascii_digit());
    let unit_bytes = bytes_in(&format!("1{unit}"))?;
    // `500.000` may be meant as half a million, and `1.5` may have lost its unit.
    if unit_bytes == 1 {
        return Err(SizeError::FractionWithoutUnit);
    }
    match is_whole(&rest[..rest.len() - unit.len()], unit_bytes) {
        true => Ok(Size::Exact(bytes)),
        false if bytes == 0 => Err(SizeError::BelowOneByte),
        false => Ok(Size::RoundedDown(bytes)),
    }
}

/// Whether the fraction of `unit_bytes` with these decimal `digits` is a whole number. It multiplies digit by
/// digit, so that no number of digits overflows.
fn is_whole(digits: &str, unit_bytes: u64) -> bool {
    let mut carry = 0;
    for digit in digits.bytes().rev() {
        let product = u64::from(digit - b'0') * unit_bytes + carry;
        if !product.is_multiple_of(10) {
            return false;
        }
        carry = product / 10;
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_is_exact_or_says_that_it_is_not() {
        for (text, expected) in [
            ("200", Ok(Size::Exact(200))),
            ("1.5 GiB", Ok(Size::Exact(3 << 29))),
            ("0.0MB", Ok(Size::Exact(0))),
            ("1.001kB", Ok(Size::Exact(1001))),
            ("1.1KiB", Ok(Size::RoundedDown(1126))),
            ("0.0001kB", Err(SizeError::BelowOneByte)),
            ("1.5", Err(SizeError::FractionWithoutUnit)),
            ("1.5B", Err(SizeError::FractionWithoutUnit)),
            ("500.000", Err(SizeError::FractionWithoutUnit)),
            ("99EiB", Err(SizeError::TooLarge)),
            ("99999999999999999999999", Err(SizeError::TooLarge)),
            ("1,5GB", Err(SizeError::Malformed)),
        ] {
            assert_eq!(parse(text), expected, "{text}");
        }
    }
}
