//! Feature gates: switches for single features, by stage.

use crate::flag::Effect;
use oxetcd_gotext::number::{NumberError, parse_bool};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

/// Why the value of `--feature-gates` is invalid. The messages are etcd's.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum GateError {
    /// This gate has no `=`.
    #[error("missing bool value for {0}")]
    MissingValue(String),
    /// A gate's value is not a boolean.
    #[error("invalid value of {setting}, err: {source}")]
    InvalidValue {
        /// `Name=value`.
        setting: String,
        /// Why the value does not parse.
        source: NumberError,
    },
    /// There is no gate of this name.
    #[error("unrecognized feature gate: {0}")]
    Unknown(String),
}

/// A feature's maturity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// Off by default in etcd. Here the corruption checks are on.
    Alpha,
    /// On by default.
    Beta,
}

impl Stage {
    /// The name in metrics and help.
    pub const fn name(self) -> &'static str {
        match self {
            Stage::Alpha => "ALPHA",
            Stage::Beta => "BETA",
        }
    }
}

/// A feature gate.
#[derive(Clone, Copy, Debug)]
pub struct Gate {
    /// Its name.
    pub name: &'static str,
    /// Its stage.
    pub stage: Stage,
    /// Whether it is enabled by default.
    pub default: bool,
    /// Its description.
    pub help: &'static str,
    /// Whether it has an effect.
    pub effect: Effect,
}

const fn gate(name: &'static str, stage: Stage, help: &'static str) -> Gate {
    Gate { name, stage, default: matches!(stage, Stage::Beta), help, effect: Effect::Works }
}

impl Gate {
    const fn on(self) -> Self {
        Gate { default: true, ..self }
    }

    const fn without_effect(self, why: &'static str) -> Self {
        Gate { effect: Effect::Never(why), ..self }
    }
}

const ALL_ALPHA: &str = "AllAlpha";
const ALL_BETA: &str = "AllBeta";

/// All gates, sorted by name. The first two set all gates of their stage.
pub const GATES: &[Gate] = &[
    gate(ALL_ALPHA, Stage::Alpha, "All gates of stage ALPHA that are not set by name."),
    Gate {
        default: false,
        ..gate(ALL_BETA, Stage::Beta, "All gates of stage BETA that are not set by name.")
    },
    gate("CompactHashCheck", Stage::Alpha, "Compare hashes of compacted data between the members.").on(),
    gate("FastLeaseKeepAlive", Stage::Beta, "Renew leases without waiting for entries to be applied.")
        .without_effect("a renewal waits for applying only if its own lease requires that"),
    gate("InitialCorruptCheck", Stage::Alpha, "Compare data with the other members before serving.").on(),
    gate(
        "LeaseCheckpoint",
        Stage::Alpha,
        "Checkpoint the remaining TTLs of leases. Checkpoints are written unless you set LeaseCheckpoint=false \
         explicitly; the default is reported as false only to match etcd.",
    ),
    gate("LeaseCheckpointPersist", Stage::Alpha, "Persist lease checkpoints across restarts.")
        .without_effect("lease checkpoints are always persisted"),
    gate(
        "NonBlockingDefrag",
        Stage::Beta,
        "Serve requests during defragmentation, as etcd 3.8 will. Not a feature gate of etcd.",
    )
    .without_effect("defragmentation never blocks requests"),
    gate("PriorityRequest", Stage::Alpha, "Admit lease revocations, compactions and alarms under overload.")
        .without_effect("these requests are always admitted"),
    gate(
        "RedirectClients",
        Stage::Beta,
        "Send clients to their next endpoint while this member has no leader or is stalled. Not a feature gate of etcd.",
    ),
    gate(
        "SetMemberLocalAddr",
        Stage::Alpha,
        "Use the IP address of --initial-advertise-peer-urls as the source address of peer connections.",
    ),
    gate(
        "SlowDiskHandover",
        Stage::Beta,
        "Transfer leadership to a much faster voter while this member's disk is slow. Not a feature gate of etcd.",
    ),
    gate(
        "StopGRPCServiceOnDefrag",
        Stage::Alpha,
        "Report the gRPC service as not serving during defragmentation.",
    )
    .without_effect("defragmentation is online, so the member keeps serving"),
    gate(
        "TxnModeWriteWithSharedBuffer",
        Stage::Beta,
        "Use a shared buffer for the reads of write transactions.",
    )
    .without_effect("reads always share the write buffer, without copying it"),
];

/// Which gates were set, and to what.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FeatureGates {
    gates: BTreeMap<&'static str, bool>,
    /// The gates that were set by name, not by their stage.
    named: BTreeSet<&'static str>,
}

impl FeatureGates {
    /// Applies `Name=true,Other=false` on top of the current settings, which an error leaves unchanged.
    pub(super) fn set(&mut self, text: &str) -> Result<(), GateError> {
        let mut wanted = BTreeMap::new();
        for part in text.split(',').filter(|part| !part.is_empty()) {
            let Some((name, value)) = part.split_once('=') else {
                return Err(GateError::MissingValue(part.trim().to_owned()));
            };
            let name = name.trim();
            let value = value.trim();
            let on = parse_bool(value.as_bytes())
                .map_err(|source| GateError::InvalidValue { setting: format!("{name}={value}"), source })?;
            wanted.insert(name, on);
        }
        let mut next = self.clone();
        for (name, on) in wanted {
            let gate = GATES.iter().find(|gate| gate.name == name);
            let gate = gate.ok_or_else(|| GateError::Unknown(name.to_owned()))?;
            next.gates.insert(gate.name, on);
            next.named.insert(gate.name);
        }
        next.apply_stage_gates();
        *self = next;
        Ok(())
    }

    /// Applies `AllAlpha` and `AllBeta` to the gates of their stage that have no value yet.
    fn apply_stage_gates(&mut self) {
        for (all, stage) in [(ALL_ALPHA, Stage::Alpha), (ALL_BETA, Stage::Beta)] {
            let Some(on) = self.gates.get(all).copied() else { continue };
            for gate in GATES.iter().filter(|gate| gate.stage == stage) {
                self.gates.entry(gate.name).or_insert(on);
            }
        }
    }

    /// Whether a gate is enabled; false for an unknown name.
    pub fn enabled(&self, name: &str) -> bool {
        let default = || GATES.iter().any(|gate| gate.name == name && gate.default);
        self.gates.get(name).copied().unwrap_or_else(default)
    }

    /// Whether a leader logs the remaining TTLs of leases: unless `LeaseCheckpoint` is switched off by name.
    pub fn lease_checkpoints(&self) -> bool {
        !self.is_named("LeaseCheckpoint") || self.enabled("LeaseCheckpoint")
    }

    /// Whether a gate was switched on by its own name, rather than by default.
    pub fn is_requested(&self, name: &str) -> bool {
        self.is_named(name) && self.enabled(name)
    }

    /// Counts `CompactHashCheck` as set by name if its interval was set. The gate's value does not change.
    pub(super) fn with_compact_check_time(mut self, is_set: bool) -> Self {
        if is_set {
            self.named.insert("CompactHashCheck");
        }
        self
    }

    /// Whether a gate was set by its own name.
    pub(super) fn is_named(&self, name: &str) -> bool {
        self.named.contains(name)
    }

    /// Every gate with its state.
    pub fn list(&self) -> impl Iterator<Item = (&'static Gate, bool)> + '_ {
        GATES.iter().map(|gate| (gate, self.enabled(gate.name)))
    }
}

impl fmt::Display for FeatureGates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts: Vec<String> = self.gates.iter().map(|(name, on)| format!("{name}={on}")).collect();
        f.write_str(&parts.join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(texts: &[&str], expected: Result<&[(&str, bool)], &str>) {
        let mut gates = FeatureGates::default();
        let outcome = texts.iter().try_for_each(|text| gates.set(text)).map_err(|error| error.to_string());
        match expected {
            Ok(states) => {
                assert_eq!(outcome, Ok(()), "{texts:?}");
                for (name, on) in states {
                    assert_eq!(gates.enabled(name), *on, "{name} after {texts:?}");
                }
            }
            Err(error) => assert_eq!(outcome, Err(error.to_owned()), "{texts:?}"),
        }
    }

    #[test]
    fn gates_have_the_defaults_of_their_stage() {
        check(&[], Ok(&[("LeaseCheckpoint", false), ("FastLeaseKeepAlive", true), ("Nope", false)]));
        check(&[], Ok(&[("CompactHashCheck", true), ("InitialCorruptCheck", true)]));
    }

    #[test]
    fn gates_are_set_by_name_and_by_stage() {
        check(&["LeaseCheckpoint=true"], Ok(&[("LeaseCheckpoint", true), ("PriorityRequest", false)]));
        check(
            &["AllAlpha=true,LeaseCheckpoint=false"],
            Ok(&[("LeaseCheckpoint", false), ("PriorityRequest", true), ("FastLeaseKeepAlive", true)]),
        );
        check(&["NonBlockingDefrag=true"], Ok(&[("NonBlockingDefrag", true)]));
        check(&["AllBeta=false"], Ok(&[("FastLeaseKeepAlive", false)]));
        check(&["AllAlpha=false"], Ok(&[("CompactHashCheck", false), ("InitialCorruptCheck", false)]));
        check(
            &[" LeaseCheckpoint = 1 ,", "CompactHashCheck=T"],
            Ok(&[("LeaseCheckpoint", true), ("CompactHashCheck", true)]),
        );
    }

    #[test]
    fn invalid_gates_fail_with_etcd_messages() {
        check(&["Foo=true"], Err("unrecognized feature gate: Foo"));
        check(&["AllBeta"], Err("missing bool value for AllBeta"));
        check(
            &["AllBeta=x"],
            Err("invalid value of AllBeta=x, err: strconv.ParseBool: parsing \"x\": invalid syntax"),
        );
    }
}
