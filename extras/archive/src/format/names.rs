//! Object names. They hold all metadata, so a listing describes an archive, and members need no secret key to
//! continue one.
//!
//! A name is accepted only if it formats back to itself. Other objects are neither read nor deleted.

use super::Mark;
use std::{fmt, str::Split};

/// The directory of this format version.
pub(crate) const ROOT: &str = "v1";
/// The directory of the head markers of all histories.
pub(crate) const HEADS: &str = "v1/heads";

/// Identifies a history: a cluster's life since its bootstrap or restore, within which no revision is reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct HistoryId {
    pub(crate) cluster_id: u64,
    pub(crate) nonce: u32,
}

impl HistoryId {
    pub(crate) fn parse(text: &str) -> Option<HistoryId> {
        let (nonce, cluster_id) = text.split_once('-')?;
        let nonce = u32::from_str_radix(nonce, 16);
        let cluster_id = u64::from_str_radix(cluster_id, 16);
        Some(HistoryId { cluster_id: cluster_id.ok()?, nonce: nonce.ok()? })
    }

    pub(crate) fn log(self) -> String {
        format!("{ROOT}/{self}/log")
    }

    pub(crate) fn bases(self) -> String {
        format!("{ROOT}/{self}/base")
    }

    /// The pattern of the names of the base at `index`.
    pub(crate) fn base_at(self, index: u64) -> String {
        format!("{ROOT}/{self}/base/{index:020}-*")
    }

    /// The pattern of the name of the segment that ends at `mark`.
    pub(crate) fn segment_at(self, mark: Mark) -> String {
        format!("{ROOT}/{self}/log/{}-*", Fields(mark).position())
    }
}

impl fmt::Display for HistoryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}-{:x}", self.nonce, self.cluster_id)
    }
}

/// The end of a name: the object's checksum and encoding.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Sum {
    pub(crate) hash: u128,
    pub(crate) is_encrypted: bool,
}

impl fmt::Display for Sum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}.zst{}", self.hash, if self.is_encrypted { ".age" } else { "" })
    }
}

/// A log segment: the entries after `after`, up to and including `last`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Segment {
    pub(crate) history: HistoryId,
    /// The id of its chain: a run of segments without a gap, and the bases taken during it.
    pub(crate) chain: u32,
    pub(crate) after: Mark,
    pub(crate) last: Mark,
    /// The index of the chain's newest complete base, as its writer knew it; 0 for none.
    pub(crate) base: u64,
    /// A hash of the key written at `last.revision`, by which a restarted member recognizes its history.
    pub(crate) witness: u32,
    pub(crate) sum: Sum,
}

impl Segment {
    /// Whether this is the start of a chain, which has a head marker and no object.
    pub(crate) fn is_empty(&self) -> bool {
        self.after.index == self.last.index
    }

    /// The part of the name that the checksum covers.
    pub(crate) fn stem(&self) -> String {
        let Segment { chain, after, last, base, witness, .. } = self;
        format!("{}-{chain:08x}-{}-{base}-{witness:08x}", Fields(*last), Fields(*after))
    }

    pub(crate) fn name(&self) -> String {
        format!("{ROOT}/{}/log/{}-{}", self.history, self.stem(), self.sum)
    }

    /// The name of the empty object that marks this segment as the newest.
    pub(crate) fn head_name(&self) -> String {
        format!("{HEADS}/{}/{}-{}", self.history, self.stem(), self.sum)
    }

    pub(crate) fn parse(name: &str) -> Option<Segment> {
        let (history, file) = name.strip_prefix("v1/")?.split_once("/log/")?;
        Segment::from_fields(history, file).filter(|segment| segment.name() == name && !segment.is_empty())
    }

    pub(crate) fn parse_head(name: &str) -> Option<Segment> {
        let (history, file) = name.strip_prefix("v1/heads/")?.split_once('/')?;
        Segment::from_fields(history, file).filter(|segment| segment.head_name() == name)
    }

    fn from_fields(history: &str, file: &str) -> Option<Segment> {
        let mut fields = Parser(file.split('-'));
        let segment = Segment {
            history: HistoryId::parse(history)?,
            last: fields.mark()?,
            chain: fields.number(16)?,
            after: fields.mark()?,
            base: fields.number(10)?,
            witness: fields.number(16)?,
            sum: fields.sum()?,
        };
        (segment.after.index <= segment.last.index).then_some(segment)
    }
}

/// A piece of a base snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Part {
    pub(crate) history: HistoryId,
    pub(crate) chain: u32,
    pub(crate) mark: Mark,
    /// Tells apart two uploads at the same mark, whose files may differ.
    pub(crate) upload: u32,
    /// From 1 to `count`.
    pub(crate) number: u32,
    pub(crate) count: u32,
    pub(crate) sum: Sum,
}

impl Part {
    /// The part of the name that the checksum covers.
    pub(crate) fn stem(&self) -> String {
        let Part { chain, mark, upload, number, count, .. } = self;
        format!("{}-{chain:08x}-{upload:08x}-{number:06}-{count:06}", Fields(*mark))
    }

    pub(crate) fn name(&self) -> String {
        format!("{}/{}-{}", self.history.bases(), self.stem(), self.sum)
    }

    /// The pattern of the name of another part of this base.
    pub(crate) fn sibling(&self, number: u32) -> String {
        format!("{}/{}-*", self.history.bases(), Part { number, ..*self }.stem())
    }

    pub(crate) fn parse(name: &str) -> Option<Part> {
        let (history, file) = name.strip_prefix("v1/")?.split_once("/base/")?;
        let mut fields = Parser(file.split('-'));
        let part = Part {
            history: HistoryId::parse(history)?,
            mark: fields.mark()?,
            chain: fields.number(16)?,
            upload: fields.number(16)?,
            number: fields.number(10)?,
            count: fields.number(10)?,
            sum: fields.sum()?,
        };
        (part.name() == name && (1..=part.count).contains(&part.number)).then_some(part)
    }
}

/// A mark in a name.
struct Fields(Mark);

impl Fields {
    fn position(&self) -> String {
        format!("{:020}-{:016x}", self.0.index, self.0.anchor)
    }
}

impl fmt::Display for Fields {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}-{}", self.position(), self.0.revision, self.0.time_us)
    }
}

struct Parser<'a>(Split<'a, char>);

impl Parser<'_> {
    fn number<T: TryFrom<u64>>(&mut self, radix: u32) -> Option<T> {
        u64::from_str_radix(self.0.next()?, radix).ok()?.try_into().ok()
    }

    fn mark(&mut self) -> Option<Mark> {
        Some(Mark {
            index: self.number(10)?,
            anchor: self.number(16)?,
            revision: self.number(10)?,
            time_us: self.number(10)?,
        })
    }

    fn sum(&mut self) -> Option<Sum> {
        let (hash, suffix) = self.0.next()?.split_once('.')?;
        Some(Sum { hash: u128::from_str_radix(hash, 16).ok()?, is_encrypted: suffix == "zst.age" })
    }
}
