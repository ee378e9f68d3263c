//! Schedules: the delays and faults of one run.
//!
//! A run has *decision points*: a client sends a request, the store responds, a task is woken, and so on. By
//! default nothing special happens at a point. A *disturbance* is a delay or a fault at one point.
//!
//! A new schedule is only a seed, from which the decision at any point is computed, so it fits a test of any
//! length. A run records the disturbances that it met. Shrinking then edits that list.

use std::{
    collections::{BTreeMap, VecDeque},
    fmt,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

/// Something that a real cluster, network or process can do to a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Fault {
    /// A call fails, and its request never reaches the store.
    LostRequest,
    /// The store applies a write, but the call fails.
    LostResponse,
    /// A call fails, and the store applies its write later: possibly after later calls of the same client, or
    /// after the client's leases have expired.
    DelayedWrite,
    /// A request, a response or a watch's events take up to five seconds, but arrive. A lease may also expire
    /// that much later than its TTL.
    SlowMessage,
    /// A serializable read is served by a member that is a few revisions behind. That is a range with
    /// `serializable` set, or a transaction without any other operation. In official etcd, this includes a
    /// transaction that only compares.
    StaleRead,
    /// A client's renewals of a lease do not get through, often for longer than the TTL. The client keeps
    /// running.
    LostRenewals,
    /// All tasks and renewals of a client stop, often for longer than its leases last, and then continue. The
    /// client's clock keeps running.
    Pause,
    /// A client stops for good. Requests that it has sent still arrive, and its leases expire.
    Crash,
    /// The store discards its history while a watch is disconnected, or before a read of a past revision
    /// arrives.
    Compaction,
    /// The cluster serves no client for up to a minute. All calls fail at once and all watches end with an
    /// error, or all calls fail after seven seconds, or they hang. No lease is renewed or expires meanwhile,
    /// and afterwards each has its full TTL again.
    Outage,
    /// Calls and renewals wait for an election of a second or two, and each lease gets its full TTL again.
    LeaderChange,
    /// One client is cut off from the cluster, often for much longer than its leases last. Its calls hang, its
    /// watches fall silent, and its leases expire, while it and all other clients keep running. Afterwards its
    /// requests arrive, and its watches catch up.
    Partition,
}

impl Fault {
    pub(super) const ALL: [Fault; 12] = [
        Fault::LostRequest,
        Fault::LostResponse,
        Fault::DelayedWrite,
        Fault::SlowMessage,
        Fault::StaleRead,
        Fault::LostRenewals,
        Fault::Pause,
        Fault::Crash,
        Fault::Compaction,
        Fault::Outage,
        Fault::LeaderChange,
        Fault::Partition,
    ];
}

/// The durations of disturbances. Round numbers make a trace easier to read.
pub(super) const DURATIONS_MS: [u64; 12] = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 2000, 5000];
pub(super) const OUTAGES_MS: [u64; 6] = [2000, 5000, 10_000, 20_000, 40_000, 60_000];
/// How many of [`DURATIONS_MS`] the delays of a healthy cluster use. Together they stay below the shortest
/// TTL.
const MESSAGE_DELAYS: u64 = 8;
const TASK_DELAYS: u64 = 5;
/// The most faults in one run. The limit lets a client that retries succeed in the end. Most bugs need only
/// one or two faults, and further faults tend to hide them.
const FAULT_LIMITS: [u64; 7] = [1, 1, 1, 2, 2, 4, 8];
/// In a seed, these bits say that the 16 bits above them are the length of the test. The length is part of the
/// seed so that the seed alone repeats a run.
const HAS_LENGTH: u64 = 0xa5 << 40;

/// The kind of a decision point.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Site {
    Request,
    Response,
    WatchEvent,
    WakeUp,
    Renewal,
    /// A lease is granted, which decides how late it will expire.
    Grant,
    /// A lease is about to expire.
    Expiry,
    /// A tokio task has run, and others may be ready.
    TaskSwitch,
}

impl Site {
    /// Returns whether a point of this kind begins an exchange with the store. The *length* of a run is the
    /// number of such points.
    fn is_exchange(self) -> bool {
        matches!(self, Site::Request | Site::WatchEvent | Site::Renewal)
    }
}

/// How a client notices an outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Symptom {
    /// Calls and watches fail, as with `require_leader` at a member without a leader.
    Rejects,
    /// Calls fail when the member's request timeout has passed.
    TimesOut,
    /// Calls wait, as when no member can be reached.
    Hangs,
}

/// A decision point. Each client counts its points separately for each site and each shape, so that removing
/// one disturbance leaves most of the others where they were.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Point {
    pub(super) client: usize,
    pub(super) site: Site,
    /// The [`shape`] of the client's latest request.
    shape: u64,
    pub(super) number: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Disturbance {
    /// `None` is the short delay of a healthy cluster.
    pub(super) fault: Option<Fault>,
    pub(super) duration_ms: u64,
    /// Matters only for an outage.
    pub(super) symptom: Symptom,
}

impl Disturbance {
    pub(super) fn duration(self) -> Duration {
        Duration::from_millis(self.duration_ms)
    }

    /// Describes a delay for a trace, which has faults in capitals.
    pub(super) fn lateness(self) -> String {
        let mark = if self.fault == Some(Fault::SlowMessage) { " (SLOW)" } else { "" };
        format!("{:?} late{mark}", self.duration())
    }
}

/// Disturbances, in the order in which a run met them.
pub(super) type Log = Vec<(Point, Disturbance)>;

/// The delays and faults of one run. The same test under the same schedule gives the same
/// [`Trace`](super::Trace), in any process.
///
/// `any::<Schedule>()` is a proptest strategy. `Schedule::default()` has no delays and no faults, except
/// those that the test [injects](super::SimKv::inject).
#[derive(Clone, Default)]
pub struct Schedule {
    /// The seed that the schedule was generated or shrunk from.
    seed: Option<u64>,
    /// The disturbances of a shrunk schedule, which replace those of the seed.
    shrunk: Option<Log>,
    /// What a run under this schedule or a clone of it has met. The shrinker reads it.
    recording: Arc<Mutex<Option<Recording>>>,
}

struct Recording {
    log: Log,
    has_failed: bool,
}

impl Schedule {
    /// Creates the random schedule with this seed. A later release may derive another schedule from it.
    pub fn from_seed(seed: u64) -> Self {
        Schedule { seed: Some(seed), ..Schedule::default() }
    }

    /// Creates a random schedule that spreads its faults over a test of this length; 0 is unknown.
    pub(super) fn for_length(random: u64, length: u16) -> Self {
        Schedule::from_seed(u64::from(length) << 48 | HAS_LENGTH | random >> 24)
    }

    pub(super) fn seed(&self) -> Option<u64> {
        self.seed
    }

    pub(super) fn shrunk_to(&self, log: Log) -> Self {
        Schedule { seed: self.seed, shrunk: Some(log), recording: Arc::default() }
    }

    /// Records a run. A passing run does not replace a failing one: proptest also runs a schedule while it
    /// shrinks the test's other inputs, and keeps the last inputs that failed.
    pub(super) fn record(&self, log: Log, has_failed: bool) {
        let mut recording = self.recording.lock().unwrap_or_else(PoisonError::into_inner);
        if has_failed || !recording.as_ref().is_some_and(|earlier| earlier.has_failed) {
            *recording = Some(Recording { log, has_failed });
        }
    }

    pub(super) fn recorded(&self) -> Option<Log> {
        let recording = self.recording.lock().unwrap_or_else(PoisonError::into_inner);
        recording.as_ref().map(|recording| recording.log.clone())
    }
}

impl fmt::Debug for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(seed) = self.seed else { return f.write_str("Schedule::default()") };
        write!(f, "Schedule::from_seed({seed})")?;
        let Some(log) = &self.shrunk else { return Ok(()) };
        let faults: Vec<_> = log.iter().filter_map(|(_, disturbance)| disturbance.fault).collect();
        write!(f, " shrunk to {} delays and the faults {faults:?}", log.len() - faults.len())
    }
}

/// The SplitMix64 generator. Unlike a library's, its output depends on no platform and no version.
struct Random(u64);

impl Random {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    fn one_in(&mut self, count: u64) -> bool {
        self.next().is_multiple_of(count)
    }

    fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[(self.next() % items.len() as u64) as usize]
    }
}

/// Hashes the description of a request without its numbers, and with only the first word of each key or value.
fn shape(text: &str) -> u64 {
    let parts = text.split('"').enumerate().map(|(number, part)| match number % 2 {
        0 => part,
        _ => part
            .split(|letter: char| !letter.is_ascii_alphabetic())
            .find(|word| !word.is_empty())
            .unwrap_or(""),
    });
    let letters = parts.flat_map(str::bytes).filter(|letter| !letter.is_ascii_digit());
    letters.fold(0, |hash, letter| hash.wrapping_mul(131).wrapping_add(letter.into()))
}

/// The character of a random schedule. Each has its own rates and only some kinds of fault ("swarm testing"):
/// if all kinds were always active, early crashes would hide the bugs that need a client to get far.
struct Profile {
    seed: u64,
    faults: Vec<Fault>,
    /// The exchanges with the store that pass before the first fault. Without them, a long run would spend its
    /// few faults early.
    quiet_exchanges: u64,
    /// Whether only the first two points of each [`shape`] have faults. A program that has looped for a long
    /// time runs new code when it sends a new kind of request.
    wants_new_shapes: bool,
    /// One in so many points has a fault of each active kind.
    fault_interval: u64,
    faults_left: u64,
    delay_interval: u64,
    /// How many of [`DURATIONS_MS`] the delays use.
    delays: u64,
}

impl Profile {
    fn new(seed: u64, enabled: &[Fault]) -> Self {
        let mut random = Random(seed);
        let certain = (!enabled.is_empty()).then(|| random.pick(enabled));
        let faults = enabled.iter().copied().filter(|fault| random.one_in(5) || certain == Some(*fault));
        let faults = faults.collect();
        let length = match seed >> 48 {
            length @ 1.. if seed & 0xff << 40 == HAS_LENGTH => length,
            _ => random.pick(&[4, 8, 16, 32, 64, 256, 1024]),
        };
        let start = random.next() % length;
        let (quiet_exchanges, wants_new_shapes) =
            random.pick(&[(0, false), (start, false), (start, false), (start / 2, true), (start / 2, true)]);
        let is_aimed = quiet_exchanges > 0 || wants_new_shapes;
        let intervals: &[u64] = if is_aimed { &[2, 2, 4, 8] } else { &[2, 4, 8, 8, 16, 32, 128, 512] };
        Profile {
            faults,
            quiet_exchanges,
            wants_new_shapes,
            fault_interval: random.pick(intervals),
            faults_left: random.pick(&FAULT_LIMITS),
            delay_interval: random.pick(&[2, 2, 4, 16, 128]),
            delays: 1 + random.next() % MESSAGE_DELAYS,
            seed: random.next(),
        }
    }

    fn decide(&mut self, point: Point, possible: &[Fault], longest_ttl_ms: u64) -> Option<Disturbance> {
        let mut random = Random(self.seed);
        for part in [point.client as u64, point.site as u64, point.shape, point.number] {
            random = Random(random.next() ^ part);
        }
        let is_placed = self.quiet_exchanges == 0 && (!self.wants_new_shapes || point.number < 2);
        self.quiet_exchanges = self.quiet_exchanges.saturating_sub(point.site.is_exchange().into());
        let candidates = possible.iter().copied().filter(|fault| is_placed && self.faults.contains(fault));
        // Wake-ups are frequent, and a fault there is often the same as a fault at the next request.
        let interval = self.fault_interval * if point.site == Site::WakeUp { 4 } else { 1 };
        let drawn: Vec<_> = candidates.filter(|_| random.one_in(interval)).collect();
        if self.faults_left > 0 && !drawn.is_empty() {
            self.faults_left -= 1;
            let fault = random.pick(&drawn);
            let beyond_ttl_ms = longest_ttl_ms + random.pick(&[100, 1000, 5000, longest_ttl_ms + 5000]);
            let duration_ms = match fault {
                Fault::Pause | Fault::LostRenewals if !random.one_in(4) => beyond_ttl_ms,
                Fault::DelayedWrite if longest_ttl_ms > 0 && random.one_in(2) => beyond_ttl_ms,
                Fault::SlowMessage => random.pick(&DURATIONS_MS[MESSAGE_DELAYS as usize..]),
                Fault::Outage => random.pick(&OUTAGES_MS),
                Fault::Partition if random.one_in(4) => random.pick(&DURATIONS_MS),
                // A successor must have the time to take over, and to work beside the client that is cut off.
                Fault::Partition => longest_ttl_ms + random.pick(&OUTAGES_MS),
                Fault::LeaderChange => random.pick(&[1000, 2000]),
                _ => random.pick(&DURATIONS_MS),
            };
            let symptom = random.pick(&[Symptom::Rejects, Symptom::TimesOut, Symptom::Hangs]);
            return Some(Disturbance { fault: Some(fault), duration_ms, symptom });
        }
        let delays = match point.site {
            Site::Renewal | Site::Expiry => return None,
            Site::WakeUp | Site::TaskSwitch => self.delays.min(TASK_DELAYS),
            _ => self.delays,
        };
        let duration_ms = random.pick(&DURATIONS_MS[..delays as usize]);
        random.one_in(self.delay_interval).then_some(Disturbance {
            fault: None,
            duration_ms,
            symptom: Symptom::Hangs,
        })
    }
}

enum Source {
    Random(Profile),
    Listed(BTreeMap<Point, Disturbance>),
}

/// Makes the decisions of one run, as its schedule says.
pub(super) struct Decider {
    source: Source,
    enabled: Vec<Fault>,
    /// The number of points that each client has passed.
    counts: BTreeMap<(usize, Site, u64), u64>,
    /// The shape of each client's latest request.
    shapes: BTreeMap<usize, u64>,
    /// The faults that the test has injected into each client, and that have not happened yet.
    injected: BTreeMap<usize, VecDeque<Fault>>,
    longest_ttl_ms: u64,
    log: Log,
}

impl Decider {
    pub(super) fn new(schedule: &Schedule, enabled: &[Fault]) -> Self {
        let source = match (&schedule.shrunk, schedule.seed) {
            (None, Some(seed)) => Source::Random(Profile::new(seed, enabled)),
            (listed, _) => Source::Listed(listed.iter().flatten().copied().collect()),
        };
        Decider {
            source,
            enabled: enabled.to_vec(),
            counts: BTreeMap::new(),
            shapes: BTreeMap::new(),
            injected: BTreeMap::new(),
            longest_ttl_ms: 0,
            log: Log::new(),
        }
    }

    /// Decides what happens at the client's next point of this kind, where only the `possible` faults make
    /// sense.
    pub(super) fn decide(&mut self, client: usize, site: Site, possible: &[Fault]) -> Option<Disturbance> {
        let shape = self.shapes.get(&client).copied().unwrap_or_default();
        let count = self.counts.entry((client, site, shape)).or_default();
        let point = Point { client, site, shape, number: *count };
        *count += 1;
        if let Some(injected) = self.injected.get_mut(&client)
            && site.is_exchange()
            && let Some(at) = injected.iter().position(|fault| possible.contains(fault))
        {
            let fault = injected.remove(at);
            let duration_ms = match fault {
                Some(Fault::Pause | Fault::LostRenewals | Fault::Partition) => 1000 + self.longest_ttl_ms,
                Some(Fault::Outage) => 30_000,
                _ => 1000,
            };
            return Some(Disturbance { fault, duration_ms, symptom: Symptom::Rejects });
        }
        let disturbance = match &mut self.source {
            Source::Random(profile) => profile.decide(point, possible, self.longest_ttl_ms)?,
            Source::Listed(listed) => *listed.get(&point)?,
        };
        // After shrinking, a point may belong to another kind of request than the one that had the fault.
        if disturbance.fault.is_some_and(|fault| !possible.contains(&fault) || !self.enabled.contains(&fault))
        {
            return None;
        }
        self.log.push((point, disturbance));
        Some(disturbance)
    }

    pub(super) fn inject(&mut self, client: usize, fault: Fault) {
        self.injected.entry(client).or_default().push_back(fault);
    }

    /// Notes the description of the request that the client's next point is about.
    pub(super) fn note_request(&mut self, client: usize, text: &str) {
        self.shapes.insert(client, shape(text));
    }

    /// Returns the length of the run so far.
    pub(super) fn length(&self) -> u64 {
        self.counts.iter().filter(|((_, site, _), _)| site.is_exchange()).map(|(_, count)| count).sum()
    }

    /// Notes the TTL of a lease, so that later pauses can outlast it.
    pub(super) fn note_ttl(&mut self, ttl_s: u64) {
        self.longest_ttl_ms = self.longest_ttl_ms.max(ttl_s * 1000);
    }

    /// Ends the schedule's faults. Its short delays continue.
    pub(super) fn stop_faults(&mut self) {
        self.enabled.clear();
    }

    pub(super) fn take_log(&mut self) -> Log {
        std::mem::take(&mut self.log)
    }
}
