//! Finds `client-cert-auth` wherever it stands: in a wrong or repeated section, or in a later document.

use super::syntax::Events;
use crate::port::Port;
use libyaml_safer::EventData;

/// The line of the first key that enables `client-cert-auth` for `port`, in any spelling.
pub(in super::super) fn line_of_cert_auth(text: &str, port: Port) -> Option<u64> {
    let mut events = Events::new(text).ok()?;
    // For each open mapping, the port that it is about. One with an anchor may be merged into either section.
    let mut owners: Vec<Option<Port>> = Vec::new();
    // The scalar of the previous event, which is the key if this event is its value.
    let mut previous = String::new();
    loop {
        let (event, line) = events.next().ok()?;
        let key = std::mem::take(&mut previous).to_ascii_lowercase().replace(['-', '_'], "");
        let outer = owners.last().copied().unwrap_or(Some(Port::Client));
        let owner = if key.contains("peer") { outer.and(Some(Port::Peer)) } else { outer };
        match event {
            EventData::StreamEnd => return None,
            EventData::MappingStart { anchor: Some(_), .. } => owners.push(None),
            EventData::MappingStart { .. } => owners.push(owner),
            EventData::MappingEnd => drop(owners.pop()),
            EventData::Scalar { value, .. } => {
                let is_on = ["true", "yes", "y", "on", "1"].contains(&&*value.to_ascii_lowercase());
                if is_on && owner == Some(port) && key.ends_with("clientcertauth") {
                    return Some(line);
                }
                previous = value;
            }
            _ => {}
        }
    }
}
