//! Finds `client-cert-auth` wherever it stands: in a wrong or repeated section, or in a later document.

use super::syntax::Events;
use libyaml_safer::EventData;

/// The line of the first key that enables `client-cert-auth` in any spelling, except for peers.
pub(in super::super) fn line_of_client_cert_auth(text: &str) -> Option<u64> {
    let mut events = Events::new(text).ok()?;
    // For each open mapping, whether it is exempt. One with an anchor may be merged into the peers' section.
    let mut exempt: Vec<bool> = Vec::new();
    // The scalar of the previous event, which is the key if this event is its value.
    let mut previous = String::new();
    loop {
        let (event, line) = events.next().ok()?;
        let key = std::mem::take(&mut previous).to_ascii_lowercase().replace(['-', '_'], "");
        let is_exempt = exempt.last() == Some(&true) || key.contains("peer");
        match event {
            EventData::StreamEnd => return None,
            EventData::MappingStart { anchor, .. } => exempt.push(is_exempt || anchor.is_some()),
            EventData::MappingEnd => drop(exempt.pop()),
            EventData::Scalar { value, .. } => {
                let is_on = ["true", "yes", "y", "on", "1"].contains(&&*value.to_ascii_lowercase());
                if is_on && !is_exempt && key.ends_with("clientcertauth") {
                    return Some(line);
                }
                previous = value;
            }
            _ => {}
        }
    }
}
