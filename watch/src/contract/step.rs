//! The steps of the suite, and their strategies.

use super::model::Change;
use bytes::Bytes;
use oxetcd_api::testing::proptest::prelude::*;

pub(super) const STREAMS: usize = 3;
const KEYS: [&str; 5] = ["a", "b", "c", "d", "e"];
const RANGES: [Range; 7] =
    [("a", ""), ("c", ""), ("a", "c"), ("b", "e"), ("b", "\0"), ("\0", "\0"), ("d", "\0")];

/// `key` and `range_end`.
pub(super) type Range = (&'static str, &'static str);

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
    Write(Vec<Change>),
    /// A write that the hub is not told of, as in a snapshot.
    UnpublishedWrite(Vec<Change>),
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
    /// Sets whether the history's index is used, whether the hub is short of memory, and the revisions in a read.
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
    prop::collection::vec(change, 1..4).prop_map(|all| {
        let is_first = |at: &usize| all[..*at].iter().all(|(key, _)| *key != all[*at].0);
        (0..all.len()).filter(is_first).map(|at| all[at].clone()).collect()
    })
}

pub(super) fn steps() -> impl Strategy<Value = Vec<Step>> {
    let (stream, range) = (|| 0..STREAMS, || prop::sample::select(RANGES.to_vec()));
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
        3 => stream().prop_map(|stream| Step::Progress { stream }),
        2 => stream().prop_map(|stream| Step::Tick { stream }),
        1 => stream().prop_map(|stream| Step::Close { stream }),
        1 => Just(Step::Reset),
        2 => (any::<bool>(), any::<bool>(), prop_oneof![1 => Just(1000), 3 => 1..4i64])
            .prop_map(|(indexed, tight, read_revisions)| Step::Configure { indexed, tight, read_revisions }),
        1 => any::<bool>().prop_map(Step::FailReads),
    ];
    prop::collection::vec(step, 1..120)
}
