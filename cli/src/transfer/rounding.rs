//! Notices lease ids that jq or JavaScript has rounded, as they do every integer above 2^53.
//!
//! About one real id in 500 looks rounded, so the file's other numbers decide.

use oxetcd_api::LeaseId;
use serde_json::Value;

/// From here on, a double stands for several integers.
const INEXACT: f64 = (1u64 << 53) as f64;

/// The evidence of one file.
#[derive(Debug, Default)]
pub(super) struct Rounding {
    has_round_lease: bool,
    has_exact_number: bool,
    is_certain: bool,
}

impl Rounding {
    /// Whether the lease ids that look rounded really were rounded, judging by the file's other numbers.
    pub(super) fn is_rounded(&self) -> bool {
        self.has_round_lease && (self.is_certain || !self.has_exact_number)
    }

    /// Looks at the ids in a response's header.
    pub(super) fn header(&mut self, header: &Value) {
        let ids = ["cluster_id", "member_id"].map(|name| integer(&header[name]).and_then(looks_rounded));
        self.has_exact_number |= ids.contains(&Some(false));
        self.is_certain |= ids == [Some(true); 2];
    }

    /// A decimal lease id, and whether it looks rounded. `None` if it is no id.
    pub(super) fn lease(&mut self, value: &Value) -> Option<(LeaseId, bool)> {
        let exact = integer(value).and_then(|id| LeaseId::try_from(id).ok());
        let (id, is_round) = match exact {
            Some(id) => (id, looks_rounded(id.into())),
            None => {
                let whole = |float: &f64| float.fract() == 0.0 && float.abs() <= LeaseId::MAX as f64;
                let float = value.as_f64().filter(whole)?;
                self.is_certain |= float.abs() >= INEXACT;
                (float as LeaseId, (float.abs() >= INEXACT).then_some(true))
            }
        };
        self.has_round_lease |= is_round == Some(true);
        self.has_exact_number |= is_round == Some(false);
        Some((id, is_round == Some(true)))
    }
}

/// The JSON gateway writes integers as strings.
fn integer(value: &Value) -> Option<i128> {
    value.as_number().map_or_else(|| value.as_str()?.parse().ok(), serde_json::Number::as_i128)
}

/// Whether a double is printed like this, in full or with the fewest digits. `None` if the number is too
/// small to tell.
fn looks_rounded(number: i128) -> Option<bool> {
    let float = number as f64;
    (float.abs() >= INEXACT).then(|| float as i128 == number || float.to_string() == number.to_string())
}
