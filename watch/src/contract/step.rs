//! The steps of the suite, and their strategies.

use super::model::Change;
use bytes::Bytes;
use oxetcd_api::testing::{Brief, proptest::prelude::*, wide};
use std::fmt;

pub(super) const STREAMS: usize = 3;
const KEYS: [&str; 5] = ["a", "b", "c", "d", "e"];
const RANGES: [(&str, &str); 7] =
    [("a", ""), ("c", ""), ("a", "c"), ("b", "e"), ("b", "\0"), ("\0", "\0"), ("d", "\0")];

/// `key` and `range_end`.
#[derive(Clone)]
pub(super) struct Range(pub(super) Bytes, pub(super) Bytes);

impl fmt::Debug for Range {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (Brief(&self.0), Brief(&self.1)).fmt(f)
    }
}

/// Changes that print long keys and values briefly.
#[derive(Clone)]
pub(super) struct Changes(pub(super) Vec<Change>);

impl fmt::Debug for Changes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list()
            .entries(self.0.iter().map(|(key, value)| (Brief(key), value.as_ref().map(Brief))))
            .finish()
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Flag {
    NoPut,
    NoDelete,
    Progress,
    PrevKv,
    Fragment,
}

/// `back` is a number of revisions before the current one.
#[derive(Clone, Debug)]
pub(super) enum Step {
    Write(Changes),
    /// Puts `keys` keys in each of `revisions` revisions, so that the main or sub revision exceeds one byte.
    Preload {
        revisions: usize,
        keys: usize,
    },
    /// A write that the hub is not told of, as in a snapshot.
    UnpublishedWrite(Changes),
    Compact {
        back: i64,
    },
    /// Reads the history itself.
    Read {
        range: Range,
        back: i64,
        span: i64,
        max_revisions: usize,
        max_bytes: usize,
    },
    Watch {
        stream: usize,
        range: Range,
        back: Option<i64>,
        flags: Vec<Flag>,
    },
    Cancel {
        stream: usize,
        watcher: i64,
    },
    Take {
        stream: usize,
        max: usize,
    },
    CatchUp {
        rounds: usize,
    },
    /// One round of catching up, during whose first read a write is published.
    CatchUpBesideWrite(Changes),
    Progress {
        stream: usize,
    },
    Tick {
        stream: usize,
    },
    Close {
        stream: usize,
    },
    Reset,
    /// Sets whether the history's index is used, whether the hub is short of memory, and the revisions in a
    /// read.
    Configure {
        indexed: bool,
        tight: bool,
        read_revisions: i64,
    },
    FailReads(bool),
}

/// The changes of one transaction: up to three of five keys, each once.
pub fn changes() -> impl Strategy<Value = Vec<Change>> {
    let value = prop::option::weighted(0.7, (0..9u8).prop_map(|number| Bytes::from(format!("v{number}"))));
    let change = (prop::sample::select(KEYS.to_vec()).prop_map(Bytes::from), value);
    prop::collection::vec(change, 1..4).prop_map(distinct)
}

/// As [`changes`], with some binary keys, keys that are prefixes of each other, and empty, binary and large
/// values.
pub fn wide_changes() -> impl Strategy<Value = Vec<Change>> {
    let unusual = (
        prop::option::weighted(0.2, wide::unusual_key()),
        prop::option::weighted(0.2, wide::unusual_value()),
    );
    (changes(), prop::collection::vec(unusual, 3)).prop_map(|(usual, unusual)| {
        let mixed = usual.into_iter().zip(unusual).map(|((key, value), (other_key, other_value))| {
            (other_key.unwrap_or(key), value.map(|value| other_value.unwrap_or(value)))
        });
        distinct(mixed.collect())
    })
}

fn distinct(all: Vec<Change>) -> Vec<Change> {
    let is_first = |at: &usize| all[..*at].iter().all(|(key, _)| *key != all[*at].0);
    (0..all.len()).filter(is_first).map(|at| all[at].clone()).collect()
}

/// A range that is not empty.
fn range() -> BoxedStrategy<Range> {
    let usual = prop::sample::select(RANGES.to_vec()).prop_map(|(key, end)| Range(key.into(), end.into()));
    let single = wide::unusual_key().prop_map(|key| Range(key, Bytes::new()));
    let span = (wide::unusual_key(), wide::unusual_key())
        .prop_map(|(key, end)| if key < end { Range(key, end) } else { Range(key, "\0".into()) });
    prop_oneof![8 => usual, 1 => single, 1 => span].boxed()
}

pub(super) fn steps() -> impl Strategy<Value = Vec<Step>> {
    let stream = || 0..STREAMS;
    let changes = || wide_changes().prop_map(Changes);
    let all_flags = vec![Flag::NoPut, Flag::NoDelete, Flag::Progress, Flag::PrevKv, Flag::Fragment];
    let flags = prop::collection::vec(prop::sample::select(all_flags), 0..5);
    let step = prop_oneof![
        18 => changes().prop_map(Step::Write),
        2 => changes().prop_map(Step::UnpublishedWrite),
        4 => (range(), 0..12i64, 0..12i64, 1..5usize, 1..100usize).prop_map(
            |(range, back, span, max_revisions, max_bytes)| Step::Read { range, back, span, max_revisions, max_bytes }
        ),
        1 => (0..12i64).prop_map(|back| Step::Compact { back }),
        8 => (stream(), range(), prop::option::of(-3..12i64), flags)
            .prop_map(|(stream, range, back, flags)| Step::Watch { stream, range, back, flags }),
        2 => (stream(), 0..8i64).prop_map(|(stream, watcher)| Step::Cancel { stream, watcher }),
        8 => (stream(), 1..6usize).prop_map(|(stream, max)| Step::Take { stream, max }),
        6 => (1..4usize).prop_map(|rounds| Step::CatchUp { rounds }),
        4 => changes().prop_map(Step::CatchUpBesideWrite),
        3 => stream().prop_map(|stream| Step::Progress { stream }),
        2 => stream().prop_map(|stream| Step::Tick { stream }),
        1 => stream().prop_map(|stream| Step::Close { stream }),
        1 => Just(Step::Reset),
        2 => (any::<bool>(), any::<bool>(), prop_oneof![1 => Just(1000), 3 => 1..4i64])
            .prop_map(|(indexed, tight, read_revisions)| Step::Configure { indexed, tight, read_revisions }),
        1 => any::<bool>().prop_map(Step::FailReads),
    ];
    let preload = prop_oneof![
        37 => Just(None),
        2 => Just(Some(Step::Preload { revisions: 256, keys: 1 })),
        1 => Just(Some(Step::Preload { revisions: 1, keys: 260 })),
    ];
    (preload, prop::collection::vec(step, 1..120))
        .prop_map(|(preload, steps)| preload.into_iter().chain(steps).collect())
}
