//! The keys and values of pods. A value follows from its pod's number and version, so every record can be
//! checked.

use anyhow::{Context, Result, bail, ensure};
use clap::ValueEnum;
use fastrand::Rng;
use oxetcd_api::mvccpb::{Event, KeyValue};
use std::{iter::repeat_with, sync::LazyLock};

pub(super) const PREFIX: &str = "/registry/pods/";
pub(super) const MEAN_BYTES: usize = (MIN_BYTES + MAX_BYTES) / 2;
const MIN_BYTES: usize = 10_000;
const MAX_BYTES: usize = 20_000;
/// Bytes that differ in each version: ids, addresses and times.
const UNIQUE_BYTES: usize = 400;
const PER_NAMESPACE: usize = 500;
const LETTERS: &[u8] = b"abcdefghijklmnopqrstuvwxyz-./:{}";
/// Makes LZ4 shrink a value to about a quarter, as it does a real pod.
const NEW_WORD_PERCENT: u8 = 55;

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Values {
    /// Text that compresses to about a quarter, as a real pod does.
    Text,
    /// Random bytes, as with Kubernetes' encryption at rest.
    Encrypted,
}

/// Unlike real pods, templates share no text, so they cannot judge a compression dictionary.
static TEMPLATES: LazyLock<Vec<Vec<u8>>> = LazyLock::new(|| (0..1024).map(template).collect());

/// New words, mixed with repeats of the earlier text.
fn template(seed: u64) -> Vec<u8> {
    let mut text = Vec::new();
    let mut random = Rng::with_seed(seed);
    while text.len() < MAX_BYTES {
        if text.len() < 200 || random.u8(..100) < NEW_WORD_PERCENT {
            let length = random.usize(6..18);
            text.extend(repeat_with(|| LETTERS[random.usize(..LETTERS.len())]).take(length));
        } else {
            let from = random.usize(..text.len() - 160);
            text.extend_from_within(from..from + random.usize(40..160));
        }
    }
    text
}

/// Keys sort by the pod's number.
pub(super) fn key(pod: usize) -> String {
    format!("{PREFIX}namespace-{:05}/workload-{pod:09}", pod / PER_NAMESPACE)
}

pub(super) fn value(values: Values, pod: usize, version: i64) -> Vec<u8> {
    let length = MIN_BYTES + pod * 7919 % (MAX_BYTES - MIN_BYTES);
    let mut text = TEMPLATES[pod % TEMPLATES.len()][..length].to_vec();
    let mut random = Rng::with_seed(((pod as u64) << 32) + version as u64);
    match values {
        Values::Text => text[length - UNIQUE_BYTES..].fill_with(|| LETTERS[random.usize(..16)]),
        Values::Encrypted => random.fill(&mut text),
    }
    text
}

/// Checks that `record` is an intact version of `pod`.
pub(super) fn check_record(values: Values, pod: usize, record: &KeyValue) -> Result<()> {
    ensure!(record.key == key(pod), "found {:?} in place of pod {pod}", record.key);
    let version = record.version;
    ensure!(record.value == value(values, pod, version), "version {version} of pod {pod} has a wrong value");
    Ok(())
}

/// Checks that `event` is the update at `revision`, with the version before it.
pub(super) fn check_event(values: Values, revision: i64, event: &Event) -> Result<()> {
    ensure!(event.revision() == revision, "event {} came in place of {revision}", event.revision());
    let (Some(new), Some(old), true) = (&event.kv, &event.prev_kv, event.is_put()) else {
        bail!("event {revision} is no update with a previous version");
    };
    ensure!(
        old.version + 1 == new.version,
        "event {revision} has version {} after {}",
        new.version,
        old.version
    );
    let pod = String::from_utf8_lossy(&new.key).rsplit('-').next().and_then(|number| number.parse().ok());
    let pod = pod.with_context(|| format!("event {revision} is for {:?}", new.key))?;
    check_record(values, pod, new)
        .and_then(|()| check_record(values, pod, old))
        .with_context(|| format!("event {revision}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(pod: usize, version: i64) -> KeyValue {
        let key = key(pod).into();
        let value = value(Values::Encrypted, pod, version).into();
        KeyValue { key, value, version, mod_revision: 9, ..KeyValue::default() }
    }

    #[test]
    fn pods_sort_by_number_and_have_the_mean_size() {
        assert!((0..2000).map(key).is_sorted());
        let bytes: usize = (0..2000).map(|pod| value(Values::Text, pod, 1).len()).sum();
        assert!((bytes / 2000).abs_diff(MEAN_BYTES) < MEAN_BYTES / 100);
    }

    #[test]
    fn only_the_next_intact_event_passes() {
        let passes = |revision, new, prev_kv| {
            check_event(Values::Encrypted, revision, &Event { kv: Some(new), prev_kv, ..Event::default() })
                .is_ok()
        };
        let stale = |version| KeyValue { value: value(Values::Encrypted, 7, 1).into(), ..record(7, version) };
        assert!(passes(9, record(7, 3), Some(record(7, 2))));
        assert!(!passes(8, record(7, 3), Some(record(7, 2))), "a gap");
        assert!(!passes(10, record(7, 3), Some(record(7, 2))), "a repeat");
        assert!(!passes(9, stale(3), Some(record(7, 2))), "a wrong value");
        for previous in [None, Some(record(7, 1)), Some(record(8, 2)), Some(stale(2))] {
            assert!(!passes(9, record(7, 3), previous));
        }
    }
}
