//! The parameters of a run, drawn from its seed.
//!
//! A single mix of faults would always look alike: with many, nothing makes progress; with few, nothing
//! happens. So each seed draws its own: some networks lose a lot, some disks are slow, some runs are mostly
//! membership changes.

use crate::machine::Check;
use crate::random::Random;
use oxetcd_consensus::Node;
use oxetcd_consensus::raftpb::{Message, MessageType};

/// The tick length of an accurate clock.
pub(crate) const TICK_MS: u64 = 100;

/// How hosts treat the messages of a member whose removal they have applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RemovedPeerFilter {
    /// As the server: no message passes, in either direction.
    Server,
    /// As [`Member`](oxetcd_consensus::Member): its messages are ignored, unless it is the leader.
    Library,
    /// As a [`Driver`](oxetcd_consensus::Driver): all messages pass.
    Open,
}

/// What a member behaves like until its next start. All releases host the same replica, and differ in how
/// they treat proposals and dead leaders. A *stamp* is the term in a forwarded proposal, outside which it
/// must be dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Release {
    /// Declares fast failover, and uses it under a leader that declares it too.
    Current,
    /// An earlier release of ours. It drops stamped proposals, and holds the others until there is a leader.
    Earlier,
    /// etcd. It takes a stamp for the sender's term, and drops the proposals that it cannot pass on at once.
    Etcd,
}

impl Release {
    /// Whether `node` gets to see `message`. Fails if the message would harm this program.
    pub(crate) fn receives(self, message: &Message, node: &Node) -> Check<bool> {
        if message.r#type() != MessageType::MsgProp {
            return Ok(true);
        }
        let stamp = message.term();
        let would_forward = stamp == node.term() && node.takes_proposals() && !node.leads_in(stamp);
        match self {
            Release::Current => Ok(true),
            Release::Earlier => Ok(stamp == 0),
            Release::Etcd if would_forward || stamp > node.term() => {
                Err(format!("etcd gets a proposal with the stamp {stamp}, a term that it has not led").into())
            }
            Release::Etcd => Ok(node.takes_proposals()),
        }
    }
}

/// The parameters of a run. Times are in milliseconds, probabilities in thousandths.
#[derive(Debug)]
pub(crate) struct Plan {
    pub(crate) initial_members: u64,
    pub(crate) election_ticks: usize,
    pub(crate) heartbeat_ticks: usize,
    pub(crate) pre_vote: bool,
    /// Each start of a member draws one of these, so members are also upgraded and rolled back.
    pub(crate) releases: &'static [Release],
    pub(crate) removed_peer_filter: RemovedPeerFilter,
    pub(crate) max_message_bytes: u64,
    pub(crate) max_inflight: usize,
    pub(crate) max_apply_bytes: u64,
    /// Size at which a segment of the log is cut.
    pub(crate) segment_bytes: u64,
    /// The probability that a message is lost.
    pub(crate) loss: u64,
    pub(crate) duplication: u64,
    /// The least and the greatest delay of a message.
    pub(crate) latency: (u64, u64),
    /// Links keep messages in order, as streams do.
    pub(crate) ordered: bool,
    /// The maximum deviation of a tick's length.
    pub(crate) drift: u64,
    /// Maximum sync latency; 0 for a synchronous one.
    pub(crate) sync_time: u64,
    /// Maximum apply lag; 0 applies at once.
    pub(crate) apply_time: u64,
    /// Maximum downtime of a member.
    pub(crate) down_time: u64,
    /// The chance that input is left for the next batch.
    pub(crate) batching: u64,
    /// Entries between snapshots, and entries kept for lagging members.
    pub(crate) snapshot_entries: u64,
    pub(crate) kept_entries: u64,
    /// The limits of the log in memory, and of the applied entries that the WAL keeps.
    pub(crate) log_memory_bytes: usize,
    pub(crate) log_disk_bytes: u64,
    /// The time between two client requests.
    pub(crate) client_every: u64,
    /// The mean time between two faults.
    pub(crate) fault_every: u64,
    /// How often each kind of fault is drawn.
    pub(crate) weights: [(FaultKind, u64); USUAL_WEIGHTS.len()],
}

/// The kinds of injected faults.
#[derive(Clone, Copy, Debug)]
pub(crate) enum FaultKind {
    /// A member crashes, and restarts later.
    Crash,
    /// One of a member's next disk operations fails.
    DiskFailure,
    /// All members crash at once.
    ClusterCrash,
    /// Some links are cut, in one direction or both.
    Partition,
    /// A member's process is suspended.
    Pause,
    /// A member's clock changes its rate.
    ClockSkew,
    /// A member is asked to transfer leadership.
    LeadershipTransfer,
    /// A member's syncs do not return for a while.
    DiskHang,
    /// The leader crashes, and its peers see refused connections.
    LeaderKill,
    /// The leader runs on, but its peers see refused connections.
    Firewall,
    /// An operator adds, promotes or removes a member.
    MembershipChange,
}

/// The relative frequencies of faults, before a run multiplies each by a random factor.
const USUAL_WEIGHTS: [(FaultKind, u64); 11] = [
    (FaultKind::Crash, 6),
    (FaultKind::DiskFailure, 6),
    (FaultKind::ClusterCrash, 1),
    (FaultKind::Partition, 6),
    (FaultKind::Pause, 3),
    (FaultKind::ClockSkew, 2),
    (FaultKind::LeadershipTransfer, 4),
    (FaultKind::DiskHang, 2),
    (FaultKind::LeaderKill, 3),
    (FaultKind::Firewall, 3),
    (FaultKind::MembershipChange, 9),
];

const MIXED: &[Release] =
    &[Release::Current, Release::Current, Release::Current, Release::Earlier, Release::Etcd];

impl Plan {
    /// Three members of the current release, with a reliable network and fast disks.
    #[cfg(feature = "proptest")]
    pub(crate) fn simple() -> Plan {
        Plan {
            initial_members: 3,
            releases: &[Release::Current],
            loss: 0,
            duplication: 0,
            latency: (1, 5),
            ordered: true,
            sync_time: 0,
            apply_time: 0,
            batching: 0,
            weights: USUAL_WEIGHTS,
            ..Plan::draw(&mut Random::new(0))
        }
    }

    pub(crate) fn draw(random: &mut Random) -> Plan {
        let calm = random.chance(150);
        let weights = USUAL_WEIGHTS
            .map(|(kind, usual)| (kind, if random.chance(700) { usual * random.between(1, 5) } else { 0 }));
        let latency = random.pick(&[(1, 5), (1, 60), (20, 40), (1, 300), (50, 500)]).unwrap_or((1, 5));
        let down_time = random.pick(&[TICK_MS, 10 * TICK_MS, 40 * TICK_MS]).unwrap_or(TICK_MS);
        Plan {
            initial_members: random.pick(&[3, 3, 3, 3, 5, 5, 5, 1]).unwrap_or(3),
            election_ticks: random.between(3, 8) as usize,
            heartbeat_ticks: random.between(1, 2) as usize,
            pre_vote: random.chance(850),
            max_message_bytes: random.pick(&[0, 100, 1000, 1 << 20, 1 << 20]).unwrap_or(0),
            max_inflight: random.pick(&[1, 2, 8, 512]).unwrap_or(1),
            max_apply_bytes: random.pick(&[1, 200, 1 << 20, 1 << 20]).unwrap_or(1),
            segment_bytes: random.pick(&[2048, 4096, 8192, 16_384]).unwrap_or(2048),
            loss: if calm { 0 } else { random.pick(&[0, 5, 30, 100, 250]).unwrap_or(0) },
            duplication: random.pick(&[0, 10, 100]).unwrap_or(0),
            latency,
            ordered: random.chance(400),
            drift: random.pick(&[0, 10, 40, 80]).unwrap_or(0),
            sync_time: random.pick(&[0, 0, 0, 10, 10, 50, 150, 1500]).unwrap_or(0),
            apply_time: random.pick(&[0, 0, 20, 200]).unwrap_or(0),
            down_time,
            batching: random.pick(&[0, 100, 500]).unwrap_or(0),
            snapshot_entries: random.pick(&[4, 15, 40, 1000]).unwrap_or(4),
            kept_entries: random.pick(&[0, 3, 20]).unwrap_or(0),
            client_every: random.between(5, 80),
            fault_every: if calm { 1 << 20 } else { random.between(60, 900) },
            weights,
            releases: if random.chance(300) { MIXED } else { &[Release::Current] },
            log_memory_bytes: random.pick(&[0, 300, 2000, 1 << 20, 1 << 20]).unwrap_or(0),
            log_disk_bytes: random.pick(&[4000, 1 << 20]).unwrap_or(0),
            removed_peer_filter: random
                .pick(&[RemovedPeerFilter::Server, RemovedPeerFilter::Library, RemovedPeerFilter::Open])
                .unwrap_or(RemovedPeerFilter::Open),
        }
    }
}
