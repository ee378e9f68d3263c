//! Random histories, checked against a model.

use super::Subject;
use crate::{Batch, Checkpoint, Durability, Engine, Op, Table};
use bytes::Bytes;
use oxetcd_api::testing::{
    Mismatch, check_steps,
    proptest::{collection::vec, option, prelude::*, sample::select},
};
use std::{collections::BTreeMap, fmt, ops::ControlFlow, path::Path};

/// The expected contents of an engine: one sorted map per table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Model {
    tables: [BTreeMap<Bytes, Bytes>; Table::ALL.len()],
}

impl Model {
    /// Empty tables.
    pub fn new() -> Self {
        Self::default()
    }

    /// The records of a table.
    pub fn table(&self, table: Table) -> &BTreeMap<Bytes, Bytes> {
        &self.tables[table.index()]
    }

    /// Applies `batch` as a commit would.
    pub fn apply(&mut self, batch: &Batch) {
        for Op { table, key, value } in batch.ops() {
            let map = &mut self.tables[table.index()];
            match value {
                Some(value) => map.insert(key.clone(), value.clone()),
                None => map.remove(key),
            };
        }
    }

    /// Reads all records of `engine`.
    ///
    /// # Panics
    /// When a scan fails.
    pub fn read(engine: &dyn Engine) -> Self {
        Self::read_with(|table, visit| engine.scan(table, b"", None, visit))
            .unwrap_or_else(|error| panic!("{error}"))
    }

    /// Reads all records of `checkpoint`.
    ///
    /// # Panics
    /// When a scan fails.
    pub fn read_checkpoint(checkpoint: &dyn Checkpoint) -> Self {
        Self::read_with(|table, visit| checkpoint.scan(table, b"", visit))
            .unwrap_or_else(|error| panic!("{error}"))
    }

    fn read_with(scan: impl Fn(Table, &mut crate::Visit<'_>) -> crate::Result<()>) -> Checked<Self> {
        let mut model = Model::new();
        for table in Table::ALL {
            let mut records = Vec::new();
            scan(table, &mut |key, value| {
                records.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
                ControlFlow::Continue(())
            })
            .map_err(|source| Violation::Scan { table, source })?;
            if let Some(pair) = records.windows(2).find(|pair| pair[0].0 >= pair[1].0) {
                return Err(Violation::OutOfOrder {
                    table,
                    first: brief(&pair[0].0),
                    second: brief(&pair[1].0),
                });
            }
            model.tables[table.index()] = records.into_iter().collect();
        }
        Ok(model)
    }

    fn compare(&self, wanted: &Model) -> Checked {
        let compare = |table| same(&format!("table {table:?}"), self.table(table), wanted.table(table));
        Table::ALL.into_iter().try_for_each(compare)
    }

    /// Like `assert_eq!`, but prints only the first record that differs.
    #[track_caller]
    pub(super) fn assert_is(&self, wanted: &Model, what: &str) {
        if let Err(difference) = self.compare(wanted) {
            panic!("{what}: {difference}");
        }
    }
}

type Checked<T = ()> = Result<T, Violation>;

fn failed(call: &'static str) -> impl Fn(crate::Error) -> Violation {
    move |source| Violation::Call { call, source }
}

/// An operation on an engine.
#[derive(Clone)]
enum Event {
    Commit(Batch, Durability),
    Reopen,
    Defragment,
    /// Takes a checkpoint, replacing the previous one.
    Checkpoint,
    Get(Table, Vec<Bytes>),
    /// A scan that stops after so many records.
    Scan(Table, Bytes, Option<Bytes>, usize),
}

impl fmt::Debug for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Event::Commit(batch, durability) => {
                write!(f, "commit ({durability:?})")?;
                for Op { table, key, value } in batch.ops() {
                    match value {
                        Some(value) => {
                            write!(f, "\n        put {table:?} {} {}", literal(key), literal(value))?
                        }
                        None => write!(f, "\n        delete {table:?} {}", literal(key))?,
                    }
                }
                Ok(())
            }
            Event::Reopen => f.write_str("reopen"),
            Event::Defragment => f.write_str("defragment"),
            Event::Checkpoint => f.write_str("take a checkpoint"),
            Event::Get(table, keys) => {
                let keys: Vec<_> = keys.iter().map(|key| literal(key)).collect();
                write!(f, "get {table:?} [{}]", keys.join(", "))
            }
            Event::Scan(table, from, to, limit) => {
                let to = to.as_deref().map(literal).unwrap_or_default();
                write!(f, "scan {table:?} {}..{to}, and stop after {limit} records", literal(from))
            }
        }
    }
}

/// Describes a generated key or value exactly, but briefly: a long value by its length, and a long key by the
/// length of its repeated first byte.
fn literal(bytes: &[u8]) -> String {
    const LONG: usize = 40;
    let repeats = bytes.iter().take_while(|byte| **byte == bytes[0]).count();
    if bytes.len() > LONG && patterned(bytes.len()) == bytes {
        format!("({} bytes that count from 0 to 250, repeatedly)", bytes.len())
    } else if repeats > LONG {
        format!("({repeats} times {}, then {})", literal(&bytes[..1]), literal(&bytes[repeats..]))
    } else {
        format!("\"{}\"", bytes.escape_ascii())
    }
}

fn table() -> impl Strategy<Value = Table> {
    prop_oneof![3 => Just(Table::Key), 1 => select(&Table::ALL[..])]
}

fn key() -> impl Strategy<Value = Bytes> {
    let main =
        prop_oneof![9 => 0..200_u64, 1 => select(&[255, 256, 1 << 32, (1 << 53) + 1, u64::MAX >> 1][..])];
    let revision = main.prop_map(|main| [&main.to_be_bytes()[..], b"_", &[0; 8]].concat());
    let short = vec(select(&[0, 0, 1, 1, 2, 2, 0x80, 0xff_u8][..]), 1..4);
    // Keys with a common prefix, around the length at which engines switch to another key layout.
    let long = (500..520_usize, vec(0..3_u8, 0..3)).prop_map(|(len, end)| [vec![1; len], end].concat());
    prop_oneof![4 => revision, 4 => short, 1 => long].prop_map(Bytes::from)
}

fn value() -> impl Strategy<Value = Bytes> {
    let small = vec(any::<u8>(), 0..40).prop_map(Bytes::from);
    let boundaries = select(&[0, 255, 256, 4096, 65_535, 65_536, 70_000][..]);
    prop_oneof![40 => small, 9 => (1500..9000_usize).prop_map(patterned), 1 => boundaries.prop_map(patterned)]
}

/// A value with a repeating pattern of prime length, so that swapped pages or chunks are detected.
pub(super) fn patterned(len: usize) -> Bytes {
    let period: [u8; 251] = std::array::from_fn(|at| at as u8);
    Bytes::from(period.repeat(len.div_ceil(period.len()))).slice(..len)
}

/// Whether the engine that is open in `dir` can be reopened. One without files starts empty each time.
pub(super) fn has_files(dir: &Path) -> bool {
    std::fs::read_dir(dir).is_ok_and(|mut files| files.next().is_some())
}

fn batch() -> impl Strategy<Value = Batch> {
    let op = (table(), key(), option::weighted(0.7, value()));
    vec(op.prop_map(|(table, key, value)| Op { table, key, value }), 0..60).prop_map(Batch::from_iter)
}

fn event() -> impl Strategy<Value = Event> {
    let durability = prop_oneof![4 => Just(Durability::Buffered), 1 => Just(Durability::Synced)];
    let from = prop_oneof![1 => Just(Bytes::new()), 4 => key()];
    prop_oneof![
        8 => (batch(), durability).prop_map(|(batch, durability)| Event::Commit(batch, durability)),
        1 => Just(Event::Reopen),
        1 => Just(Event::Defragment),
        2 => Just(Event::Checkpoint),
        3 => (table(), vec(key(), 0..20)).prop_map(|(table, keys)| Event::Get(table, keys)),
        6 => (table(), from, option::of(key()), 1..30_usize)
            .prop_map(|(table, from, to, stop)| Event::Scan(table, from, to, stop)),
    ]
}

pub(super) fn random_histories_match_the_model<S: Subject>(subject: &S) {
    check_histories(subject, subject.proptest_config());
}

/// Runs random histories, each in a new directory, and panics with the shrunk form of the first that fails.
pub(super) fn check_histories<S: Subject>(subject: &S, config: ProptestConfig) {
    let outcome = check_steps(config, vec(event(), 1..25), |events| {
        let dir = tempfile::tempdir()?;
        Run::new(subject, dir.path()).run(events).map_err(Mismatch::new)
    });
    if let Err(failure) = outcome {
        panic!("{failure}");
    }
}

struct Run<'s, S: Subject> {
    subject: &'s S,
    dir: &'s Path,
    engine: S::Engine,
    model: Model,
    checkpoint: Option<(Box<dyn Checkpoint>, Model)>,
    is_durable: bool,
}

impl<'s, S: Subject> Run<'s, S> {
    fn new(subject: &'s S, dir: &'s Path) -> Self {
        let engine = subject.open(dir).expect("an empty directory");
        let is_durable = has_files(dir);
        Run { subject, dir, engine, model: Model::new(), checkpoint: None, is_durable }
    }

    fn run(self, events: &[Event]) -> Checked {
        let run = events.iter().cloned().try_fold(self, Self::happen)?;
        run.check_checkpoint()?;
        run.check_tables()?;
        run.happen(Event::Reopen)?.check_tables().map_err(|error| Violation::AfterReopening(Box::new(error)))
    }

    fn happen(mut self, event: Event) -> Checked<Self> {
        match event {
            Event::Commit(batch, durability) => {
                // The first read fills any cache that the commit must invalidate.
                self.check_keys_of(&batch)?;
                self.engine.commit(&batch, durability).map_err(failed("commit"))?;
                self.model.apply(&batch);
                self.check_keys_of(&batch)?;
            }
            Event::Reopen if self.is_durable => {
                self.check_checkpoint()?;
                self.checkpoint = None;
                drop(self.engine);
                self.engine = self.subject.open(self.dir).map_err(failed("reopening"))?;
            }
            Event::Reopen => {}
            Event::Defragment => self.engine.defragment().map_err(failed("defragment"))?,
            Event::Checkpoint => {
                self.check_checkpoint()?;
                let checkpoint = self.engine.checkpoint().map_err(failed("checkpoint"))?;
                self.checkpoint = Some((checkpoint, self.model.clone()));
            }
            Event::Get(table, keys) => self.check_get(table, &keys)?,
            Event::Scan(table, from, to, stop) => self.check_scan(table, &from, to.as_deref(), stop)?,
        }
        Ok(self)
    }

    /// Reads only some of the keys, so that the others are written without a read before.
    fn check_keys_of(&self, batch: &Batch) -> Checked {
        batch.ops().iter().take(10).try_for_each(|op| self.check_get(op.table, std::slice::from_ref(&op.key)))
    }

    fn check_tables(&self) -> Checked {
        Model::read_with(|table, visit| self.engine.scan(table, b"", None, visit))?.compare(&self.model)
    }

    fn check_checkpoint(&self) -> Checked {
        let Some((checkpoint, model)) = &self.checkpoint else { return Ok(()) };
        let found = Model::read_with(|table, visit| checkpoint.scan(table, b"", visit))?;
        found.compare(model).map_err(|difference| Violation::InCheckpoint(Box::new(difference)))
    }

    fn check_get(&self, table: Table, keys: &[Bytes]) -> Checked {
        let wanted = keys.iter().map(|key| self.model.table(table).get(key).cloned());
        let single: crate::Result<Vec<_>> = keys.iter().map(|key| self.engine.get(table, key)).collect();
        same("get", single.map_err(failed("get"))?, wanted.clone())?;
        let mut many = Vec::new();
        let slices: Vec<_> = keys.iter().map(|key| &key[..]).collect();
        let visit = &mut |at: usize, value: Option<&[u8]>| {
            many.push((at, value.map(Bytes::copy_from_slice)));
            ControlFlow::Continue(())
        };
        self.engine.get_many(table, &slices, visit).map_err(failed("get_many"))?;
        same("get_many", many, wanted.enumerate())
    }

    fn check_scan(&self, table: Table, from: &[u8], to: Option<&[u8]>, stop: usize) -> Checked {
        let records = self.model.table(table).iter();
        let inside = records.filter(|(key, _)| &key[..] >= from && to.is_none_or(|to| &key[..] < to));
        let wanted: Vec<_> = inside.take(stop).map(|(key, value)| (key.clone(), value.clone())).collect();
        let mut found = Vec::new();
        let visit = &mut |key: &[u8], value: &[u8]| {
            found.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
            if found.len() == stop { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        };
        self.engine.scan(table, from, to, visit).map_err(failed("scan"))?;
        same("scan", found, wanted)
    }
}

/// How an engine broke the contract.
#[derive(Debug, thiserror::Error)]
pub(super) enum Violation {
    #[error("{what} differs at item {at}\n   found: {found}\n  wanted: {wanted}")]
    Differs { what: String, at: usize, found: String, wanted: String },
    #[error("{table:?}: {second} comes after {first}")]
    OutOfOrder { table: crate::Table, first: String, second: String },
    #[error("scan of {table:?}: {source}")]
    Scan { table: crate::Table, source: crate::Error },
    #[error("{call} failed: {source}")]
    Call { call: &'static str, source: crate::Error },
    #[error("after reopening: {0}")]
    AfterReopening(#[source] Box<Violation>),
    #[error("in a checkpoint: {0}")]
    InCheckpoint(#[source] Box<Violation>),
}

/// The first characters of a value's debug form. Tables and values run to megabytes, and a message should fit
/// a screen.
pub(super) fn brief(value: impl fmt::Debug) -> String {
    const SHOWN: usize = 100;
    let text = format!("{value:?}");
    match text.char_indices().nth(SHOWN) {
        Some((end, _)) => format!("{}... ({} more characters)", &text[..end], text.len() - end),
        None => text,
    }
}

/// Compares two sequences, and describes the first difference only.
pub(super) fn same<T: fmt::Debug + PartialEq>(
    what: &str,
    found: impl IntoIterator<Item = T>,
    wanted: impl IntoIterator<Item = T>,
) -> Result<(), Violation> {
    let mut found = found.into_iter();
    let mut wanted = wanted.into_iter();
    let mut at = 0;
    loop {
        match (found.next(), wanted.next()) {
            (None, None) => return Ok(()),
            (found, wanted) if found == wanted => at += 1,
            (found, wanted) => {
                let [found, wanted] = [found, wanted].map(|item| item.map_or("nothing".to_owned(), brief));
                return Err(Violation::Differs { what: what.to_owned(), at, found, wanted });
            }
        }
    }
}
