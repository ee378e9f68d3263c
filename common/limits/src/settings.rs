//! The syntax of `OXETCD_LIMITS`.

use std::num::NonZeroU64;

/// An item that is not understood.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct BadItem<'a>(pub(crate) &'a str);

/// Returns a value for each of `limits`, which are names in camel case with their small values, and then for
/// each of `timers`. `None` stands for the default.
pub(crate) fn parse<'a>(
    text: &'a str,
    limits: &[(&str, u64)],
    timers: &[&str],
) -> Result<Vec<Option<u64>>, BadItem<'a>> {
    let mut caps = vec![None; limits.len() + timers.len()];
    for item in text.split(',').filter(|item| !item.is_empty()) {
        if let Some((name, value)) = item.split_once('=') {
            let name = name.replace('_', "");
            let at = limits
                .iter()
                .map(|(known, _)| known)
                .chain(timers)
                .position(|known| known.eq_ignore_ascii_case(&name))
                .ok_or(BadItem(item))?;
            caps[at] = match value {
                "default" => None,
                _ => Some(value.parse::<NonZeroU64>().map_err(|_| BadItem(item))?.get()),
            };
        } else if item == "small" {
            for (cap, (_, small)) in caps.iter_mut().zip(limits) {
                *cap = Some(*small);
            }
        } else {
            let seed = item.parse().map_err(|_| BadItem(item))?;
            for (cap, (name, small)) in caps.iter_mut().zip(limits) {
                *cap = draw(seed, name, *small);
            }
        }
    }
    Ok(caps)
}

/// Draws up to 16 times the small value, or once in eight times the default. A new limit does not change the
/// draws of the others.
fn draw(seed: u64, name: &str, small: u64) -> Option<u64> {
    let mix = |hash: u64, byte| (hash.rotate_left(29) ^ u64::from(byte)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let choice = name.bytes().fold(seed, mix) >> 61;
    [1, 1, 1, 2, 3, 5, 16].get(choice as usize).map(|factor| small * factor)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    const LIMITS: &[(&str, u64)] = &[("BatchBytes", 10), ("BatchEntries", 2)];

    #[test]
    fn later_items_override_earlier_ones() {
        assert_eq!(parse("", LIMITS, &[]), Ok(vec![None, None]));
        assert_eq!(parse("batch_bytes=7", LIMITS, &[]), Ok(vec![Some(7), None]));
        assert_eq!(parse("small,batch_bytes=default", LIMITS, &[]), Ok(vec![None, Some(2)]));
    }

    #[test]
    fn timers_are_set_only_by_name() {
        for (text, expected) in
            [("small", None), ("7", None), ("wait_ms=5", Some(5)), ("wait_ms=5,small,7", Some(5))]
        {
            assert_eq!(parse(text, LIMITS, &["WaitMs"]).map(|caps| caps[2]), Ok(expected), "{text}");
        }
    }

    #[test]
    fn mistakes_are_refused() {
        for item in ["tiny", "-1", "turn=1", "batch_bytes=0", "batch_bytes="] {
            assert_eq!(parse(item, LIMITS, &[]), Err(BadItem(item)));
        }
    }

    #[test]
    fn seeds_draw_every_combination() {
        let drawn: BTreeSet<_> = (0..1000).map(|seed| parse(&seed.to_string(), LIMITS, &[]).ok()).collect();
        assert_eq!(drawn.len(), 6 * 6);
    }
}
