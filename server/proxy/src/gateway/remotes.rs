//! Selects the member for each connection.
//!
//! As RFC 2782 specifies for SRV records, the reachable members with the lowest priority value are used: at
//! random by weight if any has one, and otherwise round robin.

use crate::StartError;
use oxetcd_gotext::url::Parts;
use parking_lot::Mutex;
use rand::RngExt;

/// The endpoint of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remote {
    /// The host name or IP address.
    pub host: String,
    /// The client port.
    pub port: u16,
    /// A member is used only while none with a lower value is reachable.
    pub priority: u16,
    /// Its relative share of connections among members of the same priority.
    pub weight: u16,
}

impl Remote {
    /// Parses `host:port`, or a URL with both.
    pub(crate) fn parse(endpoint: &str) -> Result<Remote, StartError> {
        let invalid = || StartError::InvalidEndpoint { endpoint: endpoint.to_owned() };
        let parts = Parts::split(endpoint);
        let (host, port) = parts.host.rsplit_once(':').ok_or_else(invalid)?;
        let port = port.parse().map_err(|_| invalid())?;
        let host = host.trim_start_matches('[').trim_end_matches(']');
        if host.is_empty() {
            return Err(invalid());
        }
        // A URL escapes the `%` before the zone of an IPv6 address.
        let host = if parts.scheme.is_some() { host.replacen("%25", "%", 1) } else { host.to_owned() };
        Ok(Remote { host, port, priority: 0, weight: 0 })
    }

    /// `host:port`.
    pub(crate) fn address(&self) -> String {
        if self.host.contains(':') {
            format!("[{}]:{}", self.host, self.port)
        } else {
            format!("{}:{}", self.host, self.port)
        }
    }
}

/// All members, each active or deactivated.
pub(crate) struct Remotes(Mutex<State>);

struct State {
    remotes: Vec<(Remote, bool)>,
    turn: usize,
}

impl Remotes {
    pub(crate) fn new(remotes: Vec<Remote>) -> Self {
        let remotes = remotes.into_iter().map(|remote| (remote, true)).collect();
        Remotes(Mutex::new(State { remotes, turn: 0 }))
    }

    /// The member that gets the next connection; `None` when none is active.
    pub(crate) fn pick(&self) -> Option<Remote> {
        let mut state = self.0.lock();
        let active = || state.remotes.iter().filter(|(_, active)| *active).map(|(remote, _)| remote);
        let best = active().map(|remote| remote.priority).min()?;
        let candidates: Vec<Remote> = active().filter(|remote| remote.priority == best).cloned().collect();
        let total: u32 = candidates.iter().map(|remote| u32::from(remote.weight)).sum();
        if total > 0 {
            // The inclusive range leaves a small chance for a weight of zero.
            let mut drawn = rand::rng().random_range(0..=total);
            let mut last = None;
            for remote in candidates {
                let weight = u32::from(remote.weight);
                last = Some(remote);
                if drawn <= weight {
                    break;
                }
                drawn -= weight;
            }
            return last;
        }
        state.turn = state.turn.wrapping_add(1);
        candidates.get(state.turn % candidates.len()).cloned()
    }

    pub(crate) fn set_active(&self, remote: &Remote, active: bool) {
        for (known, state) in &mut self.0.lock().remotes {
            if known == remote {
                *state = active;
            }
        }
    }

    pub(crate) fn all(&self) -> Vec<Remote> {
        self.0.lock().remotes.iter().map(|(remote, _)| remote.clone()).collect()
    }

    pub(crate) fn inactive(&self) -> Vec<Remote> {
        let state = self.0.lock();
        state.remotes.iter().filter(|(_, active)| !active).map(|(remote, _)| remote.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashMap;

    fn remote(host: &str, priority: u16, weight: u16) -> Remote {
        Remote { host: host.to_owned(), port: 1, priority, weight }
    }

    fn picks(remotes: &Remotes, count: usize) -> HashMap<String, usize> {
        let mut picked = HashMap::new();
        for _ in 0..count {
            *picked.entry(remotes.pick().map_or("none".to_owned(), |remote| remote.host)).or_insert(0) += 1;
        }
        picked
    }

    #[test]
    fn endpoints_are_parsed_in_all_forms() {
        for (text, address) in [
            ("a:1", Some("a:1")),
            ("http://a:1", Some("a:1")),
            ("https://[::1]:2/path", Some("[::1]:2")),
            ("http://[fe80::5%25eth0]:2", Some("[fe80::5%eth0]:2")),
            ("a", None),
            ("a:x", None),
            (":1", None),
            ("", None),
        ] {
            assert_eq!(Remote::parse(text).ok().map(|remote| remote.address()).as_deref(), address, "{text}");
        }
    }

    #[test]
    fn members_without_weight_are_used_round_robin() {
        let remotes = Remotes::new(vec![remote("a", 0, 0), remote("b", 0, 0), remote("c", 1, 0)]);
        assert_eq!(picks(&remotes, 10), HashMap::from([("a".to_owned(), 5), ("b".to_owned(), 5)]));
        remotes.set_active(&remote("a", 0, 0), false);
        assert_eq!(picks(&remotes, 2), HashMap::from([("b".to_owned(), 2)]));
        remotes.set_active(&remote("b", 0, 0), false);
        assert_eq!(
            picks(&remotes, 2),
            HashMap::from([("c".to_owned(), 2)]),
            "falls back to the next priority"
        );
        assert_eq!(remotes.inactive().len(), 2);
        remotes.set_active(&remote("c", 1, 0), false);
        assert_eq!(remotes.pick(), None);
        remotes.set_active(&remote("b", 0, 0), true);
        assert_eq!(picks(&remotes, 2), HashMap::from([("b".to_owned(), 2)]));
    }

    #[test]
    fn weights_bias_the_selection() {
        let remotes =
            Remotes::new(vec![remote("heavy", 0, 900), remote("light", 0, 100), remote("none", 0, 0)]);
        let picked = picks(&remotes, 2000);
        assert!(picked["heavy"] > picked["light"] && picked["light"] > 0, "{picked:?}");
    }
}
