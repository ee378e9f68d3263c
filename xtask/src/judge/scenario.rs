//! A random scenario, generated from a seed: its members, links, clients and pauses.

use super::data;
use crate::link::Link;
use fastrand::Rng;
use std::fmt;

const MB: usize = 1_000_000;
/// The most bytes that the clients transfer in a single-member scenario.
const VOLUME_BYTES: usize = 30 * MB;
/// The neighbour's occasional large value.
pub(super) const NEIGHBOUR_BYTES: usize = 200_000;
/// The TTL of a client that neither pauses nor uploads.
pub(super) const BASE_TTL_S: i64 = 8;

pub(super) struct Scenario {
    pub(super) budget_bytes: usize,
    pub(super) max_request_bytes: usize,
    /// The link to each of three members; `None` for a single one.
    pub(super) peers: Option<Link>,
    pub(super) at_follower: bool,
    pub(super) has_neighbour: bool,
    pub(super) clients: Vec<Plan>,
}

/// A client makes `calls` calls, `width` at a time, each about `keys` values.
pub(super) struct Plan {
    pub(super) number: usize,
    pub(super) work: Work,
    pub(super) calls: usize,
    pub(super) width: usize,
    pub(super) keys: usize,
    pub(super) value_bytes: usize,
    pub(super) link: Link,
    /// HTTP/2's window for each response.
    pub(super) window_bytes: u32,
    pub(super) is_json: bool,
    pub(super) pause: Option<Pause>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Work {
    Puts,
    PutsWithPrevKv,
    /// Each transaction compares, reads and replaces its keys.
    Txns,
    /// Each transaction writes a small key, and reads a range.
    ListingTxns,
    Lists,
    SortedLists,
    DeletionsWithPrevKv,
    RangeStreams,
    Snapshots,
    /// The values are written meanwhile.
    LiveWatches,
    HistoryWatches,
}
use Work::*;

#[derive(Clone, Copy)]
pub(super) struct Pause {
    /// The pause begins after the link has carried this many bytes.
    pub(super) after_bytes: usize,
    pub(super) seconds: u64,
    /// Whether only the reading of streams stops, while pings and renewals go on. Otherwise the link stops.
    pub(super) is_reader: bool,
    /// Whether the history is compacted meanwhile, and if so, whether physically.
    pub(super) compaction: Option<bool>,
}

impl Work {
    const UNARY: [Work; 7] =
        [Puts, PutsWithPrevKv, Txns, ListingTxns, Lists, SortedLists, DeletionsWithPrevKv];
    /// Drawn more often: a failed write costs its client most.
    const FAVOURED: [Work; 5] = [Puts, Puts, PutsWithPrevKv, PutsWithPrevKv, DeletionsWithPrevKv];
    const STREAMS: [Work; 4] = [RangeStreams, Snapshots, LiveWatches, HistoryWatches];

    fn uploads(self) -> bool {
        matches!(self, Puts | PutsWithPrevKv | Txns)
    }

    /// Whether each call changes keys of its own. Otherwise all read the same.
    pub(super) fn changes_keys(self) -> bool {
        self.uploads() || self == DeletionsWithPrevKv
    }
}

fn pick<T: Copy>(rng: &mut Rng, choices: &[T]) -> T {
    choices[rng.usize(..choices.len())]
}

impl Scenario {
    pub(super) fn draw(seed: u64) -> Scenario {
        let rng = &mut Rng::with_seed(seed);
        let peers = Link { bytes_per_s: pick(rng, &[20, 100]) * MB, rtt_ms: pick(rng, &[2, 40, 200]) };
        let peers = (rng.u8(..4) == 0).then_some(peers);
        let mut scenario = Scenario {
            budget_bytes: pick(rng, &[32, 32, 32, 32, 48, 64, 128, 2048]) << 20,
            max_request_bytes: pick(rng, &[3 << 19, 4 << 20]),
            peers,
            at_follower: peers.is_some() && rng.bool(),
            has_neighbour: rng.bool(),
            clients: Vec::new(),
        };
        let count = pick(rng, &[1, 1, 1, 2, 2, 3]);
        let share_bytes = VOLUME_BYTES / count / if peers.is_some() { 2 } else { 1 };
        scenario.clients =
            (1..=count).map(|number| Plan::draw(rng, &scenario, number, share_bytes)).collect();
        // No compactions beside watchers: on either server, timing decides whether a watcher is overtaken.
        if scenario.clients.iter().any(|plan| matches!(plan.work, LiveWatches | HistoryWatches)) {
            for pause in scenario.clients.iter_mut().flat_map(|plan| &mut plan.pause) {
                pause.compaction = None;
            }
        }
        scenario
    }

    /// The sum of the sizes of the requests and responses that can be under way at once.
    fn in_flight_bytes(&self) -> usize {
        let store_bytes: usize = self.clients.iter().map(|plan| plan.groups() * plan.call_bytes()).sum();
        let of = |plan: &Plan| match plan.work {
            Snapshots => plan.width * store_bytes,
            PutsWithPrevKv | Txns => 2 * plan.width * plan.call_bytes(),
            LiveWatches => plan.width * plan.call_bytes() + plan.call_bytes().min(data::FILL_BYTES),
            _ => plan.width * plan.call_bytes(),
        };
        self.clients.iter().map(of).sum::<usize>() + usize::from(self.has_neighbour) * NEIGHBOUR_BYTES
    }

    /// Whether the clients have more than half the budget in flight.
    pub(super) fn is_overloaded(&self) -> bool {
        self.in_flight_bytes() > self.budget_bytes / 2
    }
}

impl Plan {
    fn draw(rng: &mut Rng, scenario: &Scenario, number: usize, share_bytes: usize) -> Plan {
        let work = pick(rng, &[&Work::UNARY[..], &Work::STREAMS, &Work::FAVOURED].concat());
        let is_json = Work::UNARY.contains(&work) && rng.u8(..5) == 0;
        let bytes_per_s = pick(rng, &[2, 2, 4, 8, 20, 100]) * MB;
        let link = Link { bytes_per_s, rtt_ms: pick(rng, &[0, 0, 10, 50, 250]) };
        // Keys and framing count against the limit too.
        let largest = scenario.max_request_bytes - 2000;
        let value_bytes = pick(rng, &[5000, 30_000, 100_000, 100_000, 400_000, MB, largest, largest]);
        // JSON costs far more CPU.
        let most_bytes = if is_json { 4 * MB } else { share_bytes };
        let values =
            (most_bytes.min(bytes_per_s * pick(rng, &[2, 3, 4, 6, 12])) / value_bytes).clamp(1, 2000);
        let keys = match work {
            Puts | PutsWithPrevKv => 1,
            Txns => rng.usize(1..=16).min(largest / value_bytes).min(values),
            Snapshots => values,
            _ => (values / pick(rng, &[1, 1, 1, 2, 4, 16])).max(1),
        };
        let width =
            pick(rng, &[1, 4, 16, 250, 250, 250]).min(if is_json { 16 } else { 250 }).min(values / keys);
        let round_ms = 20 + link.rtt_ms + 2 * scenario.peers.map_or(0, |link| link.rtt_ms);
        let calls = (values / keys).min(width * (2500 / round_ms)).min(250);
        let percent = rng.usize(5..50);
        let is_reader = Work::STREAMS.contains(&work) && rng.bool();
        let pause = Pause {
            // A reader pauses at the start: later it may already be reading a message that holds all the
            // data.
            after_bytes: if is_reader { 0 } else { calls * keys * value_bytes * percent / 100 },
            seconds: pick(rng, &[1, 1, 2, 2, 3, 3, 4, 4, 11, 11, 12, 15, 35, 35, 65]),
            is_reader,
            compaction: pick(rng, &[None, Some(false), Some(true)]),
        };
        let pause = (rng.u8(..5) < 2).then_some(pause);
        let window_bytes = pick(rng, &[1 << 20, 16 << 20]);
        Plan { number, work, calls, width, keys, value_bytes, link, window_bytes, is_json, pause }
    }

    fn call_bytes(&self) -> usize {
        self.keys * self.value_bytes
    }

    /// The number of sets of `keys` keys that it uses.
    pub(super) fn groups(&self) -> usize {
        if self.work.changes_keys() { self.calls } else { 1 }
    }

    /// A TTL that outlasts its pause, and its own uploads, behind which a renewal may have to queue.
    pub(super) fn ttl_s(&self) -> i64 {
        let upload_bytes = if self.work.uploads() { self.width * self.call_bytes() } else { 0 };
        BASE_TTL_S
            + self.pause.map_or(0, |pause| pause.seconds as i64)
            + (upload_bytes / self.link.bytes_per_s) as i64
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.peers {
            Some(link) if self.at_follower => write!(f, "a follower of three ({link})")?,
            Some(link) => write!(f, "the leader of three ({link})")?,
            None => write!(f, "one member")?,
        }
        let budget = self.budget_bytes >> 20;
        let in_flight = self.in_flight_bytes() as f64 / f64::from(1 << 20);
        write!(f, ", {in_flight:.1} of {budget} MiB in flight")?;
        write!(f, "{}", if self.has_neighbour { ", a neighbour" } else { "" })?;
        self.clients.iter().try_for_each(|plan| write!(f, "; {plan}"))
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Plan { work, calls, width, keys, link, .. } = self;
        let size = self.value_bytes / 1000;
        let json = if self.is_json { " as JSON" } else { "" };
        write!(f, "{calls} {work:?} of {keys} x {size} KB{json}, {width} at once ({link})")?;
        let Some(Pause { seconds, is_reader, compaction, .. }) = self.pause else { return Ok(()) };
        write!(f, ", {} stops for {seconds} s", if is_reader { "reader" } else { "link" })?;
        compaction.map_or(Ok(()), |physical| {
            write!(f, " with a{} compaction", if physical { " physical" } else { "" })
        })
    }
}
