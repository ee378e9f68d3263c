//! Settings of etcd 3.5 and 3.6: migrates them to their current names, and rejects the unsupported ones.
//!
//! Conflicts between an old and a new name have the messages of etcd 3.6. etcd 3.7 ignores old variables and
//! keys, so members run with both names: that is no conflict while the values agree.

use crate::{
    error::{ConfigError, UNARY_DURATION},
    flag::Flag,
    listen::serves_v2,
    member::MemberConfig,
    settings::Settings,
    table::all,
    table::{DISCOVERY, ENABLE_V2V3, LEGACY, PROXY, Successor},
    value::Value,
};
use oxetcd_gotext::duration::GoDuration;
use oxetcd_logging::{Level, Notice};

/// Where the settings came from, so that warnings can spell names as the operator does.
#[derive(Clone, Copy)]
pub(super) enum Source<'a> {
    /// The command line, then the environment.
    Flags {
        on_command_line: &'a Settings,
    },
    File,
}

/// Applies every old setting that was given, with one warning each.
pub(super) fn migrate(
    settings: &mut Settings,
    source: Source<'_>,
    notices: &mut Vec<Notice>,
) -> Result<(), ConfigError> {
    for legacy in LEGACY {
        let old = &legacy.flag;
        let Some(value) = settings.given(old).cloned() else { continue };
        let is_argument =
            matches!(source, Source::Flags { on_command_line } if on_command_line.given(old).is_some());
        let is_redundant = !is_argument && agrees(settings, legacy.successor, &value);
        let spelt = |flag: &Flag| match source {
            Source::File => flag.file_key().unwrap_or(flag.name).to_owned(),
            Source::Flags { .. } if is_argument => format!("--{}", flag.name),
            Source::Flags { .. } => flag.env(),
        };
        notices.push(match legacy.successor {
            _ if is_redundant => inert(&spelt(old), "its successor is set to the same value"),
            Successor::Flag(new) => {
                rename(settings, old, new, value)?;
                deprecated(&spelt(old), &spelt(new)).with("flag", format!("--{}", new.name))
            }
            Successor::Gate(gate) => {
                set_gate(settings, old, gate, &value)?;
                deprecated(&spelt(old), &format!("{gate}={value} in {}", spelt(&all::FEATURE_GATES.flag)))
                    .with("flag", format!("--feature-gates={gate}={value}"))
            }
            Successor::None if needs_missing_feature(settings, old, &value) => {
                return Err(unsupported(old, value.to_string()));
            }
            Successor::None => inert(&spelt(old), old.help),
        });
    }
    if settings.get(&all::DISCOVERY_FALLBACK) == "proxy" {
        notices.push(inert("--discovery-fallback=proxy", "there is no v2 proxy"));
    }
    Ok(())
}

/// The warning about a setting that works under an old name.
pub(super) fn deprecated(old: &str, new: &str) -> Notice {
    Notice::new(Level::Warn, format!("{old} is deprecated; use {new}"))
}

/// The warning about an old setting that changes nothing.
pub(super) fn inert(old: &str, why: &str) -> Notice {
    Notice::new(Level::Warn, format!("{old} has no effect and can be removed")).with("reason", why)
}

fn unsupported(flag: &Flag, value: String) -> ConfigError {
    ConfigError::UnsupportedFlag { flag: flag.name, value, reason: flag.help }
}

/// Whether the successor is explicitly set to `value`.
fn agrees(settings: &Settings, successor: Successor, value: &Value) -> bool {
    match successor {
        Successor::Flag(new) => settings.given(new) == Some(value),
        Successor::Gate(gate) => {
            let gates = settings.get(&all::FEATURE_GATES);
            gates.is_named(gate) && *value == Value::Bool(gates.enabled(gate))
        }
        Successor::None => false,
    }
}

fn rename(settings: &mut Settings, old: &Flag, new: &'static Flag, value: Value) -> Result<(), ConfigError> {
    const ZERO: Value = Value::Duration(GoDuration(0));
    match (settings.given(new), new.name) {
        (_, UNARY_DURATION) if value == ZERO => {}
        (None, _) | (Some(&ZERO), UNARY_DURATION) => settings.put(new, value),
        (Some(_), UNARY_DURATION) => return Err(ConfigError::BothUnaryDurations),
        (Some(_), _) => return Err(ConfigError::BothFlags { old: old.name, new: new.name }),
    }
    Ok(())
}

fn set_gate(
    settings: &mut Settings,
    old: &Flag,
    gate: &'static str,
    value: &Value,
) -> Result<(), ConfigError> {
    let gates = settings.get(&all::FEATURE_GATES);
    if gates.is_named(gate) {
        let old = old.name;
        let value = value.to_string();
        let on = gates.enabled(gate);
        return Err(ConfigError::FlagAndGate { old, value, gate, on });
    }
    settings.set(&all::FEATURE_GATES.flag, &format!("{gate}={value}")).expect("a known gate, and a boolean");
    Ok(())
}

fn needs_missing_feature(settings: &Settings, old: &Flag, value: &Value) -> bool {
    let text = value.to_string();
    old.name == PROXY.flag.name && text != "off"
        || old.name == ENABLE_V2V3.flag.name && !text.is_empty() && serves_v2(settings)
}

/// etcd reads `--discovery` only to bootstrap, so old members keep the flag for years. A new member would
/// silently form a cluster of its own.
pub(super) fn check_v2_discovery(settings: &Settings, member: &MemberConfig) -> Result<(), ConfigError> {
    match settings.given(&DISCOVERY.flag).map(Value::to_string) {
        Some(url) if !url.is_empty() && !member.has_wal() => Err(unsupported(&DISCOVERY.flag, url)),
        _ => Ok(()),
    }
}

/// etcd 3.7 refuses the flag `--v2-deprecation=not-yet`, and so do we for a new member that does not ask for
/// the v2 API.
pub(super) fn check_v2_stage(on_command_line: &Settings, settings: &Settings) -> Result<(), ConfigError> {
    let is_refused = on_command_line.get(&all::V2_DEPRECATION) == "not-yet"
        && !settings.is_given(&all::ENABLE_V2)
        && !MemberConfig::of(settings).has_wal();
    if is_refused {
        return Err(ConfigError::V2StageNotYet);
    }
    Ok(())
}
