//! Decides which task runs next. It reads no clock.
//!
//! A *flow* is a queue of tasks that share a part of the CPU. Its tag grows by the time that they have run, and the lowest tag
//! is served first. An idle flow's tag is raised to its class's floor, which trails the busy flows by [`BURST`]. So a flow that
//! uses little goes before all that use much.

use slab::Slab;
use std::{
    cmp::Reverse,
    collections::{BinaryHeap, VecDeque},
    time::Duration,
};

/// How long a flow that was idle may run ahead of the busy ones.
const BURST: Duration = Duration::from_millis(4);
/// A flow's tag falls by this fraction of the time for which it was idle. So a light flow stays ahead of however many busy ones.
const IDLE_DIVISOR: u32 = 16;
/// A turn is for as many tasks of a flow as should fit into this time. Their responses then leave in one write.
const TURN_TIME: Duration = Duration::from_micros(750);
const TURN_TASKS: usize = 32;
/// While both classes have work, the priority class gets so many times the time of the other.
const PRIORITY_WEIGHT: i64 = 2;
/// The time that a class can save up, unless a single poll of the other took longer, in nanoseconds.
const CREDIT_NS: i64 = 1_500_000;
/// A flow that runs empty keeps space for so many tasks.
const KEPT_TASKS: usize = 32;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Class {
    Ordinary,
    Priority,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FlowId(usize);

/// A task's place in its flow.
#[derive(Clone, Copy)]
pub(super) struct Ticket {
    pub(super) flow: FlowId,
    number: u64,
}

struct Flow<T> {
    class: Class,
    tag: Duration,
    /// A decaying maximum of its polls' durations.
    poll_time: Duration,
    waiting: VecDeque<T>,
    served: u64,
    ran_at: Duration,
}

#[derive(Default)]
struct Backlog {
    /// The flows with waiting tasks, by tag and arrival. A tag may be stale, if the flow has run since.
    flows: BinaryHeap<Reverse<(Duration, u64, FlowId)>>,
    arrivals: u64,
    floor: Duration,
}

impl Backlog {
    fn push(&mut self, tag: Duration, id: FlowId) {
        self.arrivals += 1;
        self.flows.push(Reverse((tag, self.arrivals, id)));
    }
}

/// See the module's header.
pub(super) struct RunQueue<T> {
    flows: Slab<Flow<T>>,
    /// By class.
    backlogs: [Backlog; 2],
    /// The priority class goes first unless this is negative.
    credit_ns: i64,
    len: usize,
}

impl<T> RunQueue<T> {
    pub(super) fn new() -> Self {
        RunQueue { flows: Slab::new(), backlogs: Default::default(), credit_ns: 0, len: 0 }
    }

    /// The number of waiting tasks.
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn open(&mut self, class: Class) -> FlowId {
        let (tag, poll_time, ran_at) = Default::default();
        FlowId(self.flows.insert(Flow { class, tag, poll_time, waiting: VecDeque::new(), served: 0, ran_at }))
    }

    /// Returns the tasks that still wait.
    pub(super) fn close(&mut self, id: FlowId) -> VecDeque<T> {
        let Flow { class, waiting, .. } = self.flows.remove(id.0);
        if !waiting.is_empty() {
            self.len -= waiting.len();
            self.backlogs[class as usize].flows.retain(|Reverse((.., other))| *other != id);
        }
        waiting
    }

    pub(super) fn push(&mut self, id: FlowId, task: T, now: Duration) -> Ticket {
        let flow = &mut self.flows[id.0];
        if flow.waiting.is_empty() {
            let backlog = &mut self.backlogs[flow.class as usize];
            let idle = now.saturating_sub(std::mem::replace(&mut flow.ran_at, now));
            flow.tag = flow.tag.saturating_sub(idle / IDLE_DIVISOR).max(backlog.floor);
            backlog.push(flow.tag, id);
        }
        flow.waiting.push_back(task);
        self.len += 1;
        Ticket { flow: id, number: flow.served + flow.waiting.len() as u64 }
    }

    pub(super) fn is_served(&self, ticket: Ticket) -> bool {
        ticket.number <= self.flows[ticket.flow.0].served
    }

    /// Adds the tasks of the next turn to `turn`, unless a single poll is expected to take `room` or longer.
    pub(super) fn pop(&mut self, room: Duration, turn: &mut Vec<T>) {
        let [ordinary, priority] = &mut self.backlogs;
        let prefers_priority = self.credit_ns >= 0 && !priority.flows.is_empty();
        let backlog = if prefers_priority || ordinary.flows.is_empty() { priority } else { ordinary };
        while let Some(&Reverse((tag, _, id))) = backlog.flows.peek() {
            let flow = &mut self.flows[id.0];
            if tag < flow.tag {
                backlog.flows.pop();
                backlog.push(flow.tag, id);
                continue;
            }
            if flow.poll_time >= room {
                return;
            }
            backlog.floor = backlog.floor.max(tag.saturating_sub(BURST));
            let fitting = TURN_TIME.div_duration_f32(flow.poll_time) as usize;
            let count = fitting.clamp(1, TURN_TASKS).min(flow.waiting.len());
            turn.extend(flow.waiting.drain(..count));
            (flow.served, self.len) = (flow.served + count as u64, self.len - count);
            if flow.waiting.is_empty() {
                flow.waiting.shrink_to(KEPT_TASKS);
                backlog.flows.pop();
            }
            return;
        }
    }

    /// A task of the flow has run for `took`.
    pub(super) fn charge(&mut self, id: FlowId, took: Duration, now: Duration) {
        let flow = &mut self.flows[id.0];
        let backlog = &mut self.backlogs[flow.class as usize];
        (flow.tag, flow.ran_at) = (flow.tag + took, now);
        flow.poll_time = took.max(flow.poll_time * 3 / 4);
        backlog.floor = match u32::try_from(2 * backlog.flows.len()).unwrap_or(u32::MAX) {
            // Time that no other flow wanted leaves no debt.
            0 => backlog.floor.max(flow.tag.saturating_sub(BURST)),
            // Half an equal share, so that a succession of new flows cannot starve the old ones.
            shares => backlog.floor + took / shares,
        };
        let took_ns = i64::from(u32::try_from(took.as_nanos()).unwrap_or(u32::MAX));
        let change_ns = if flow.class == Class::Priority { -took_ns } else { took_ns * PRIORITY_WEIGHT };
        let limit_ns = CREDIT_NS.max(change_ns.abs()).max(self.credit_ns.abs());
        self.credit_ns = (self.credit_ns + change_ns).clamp(-limit_ns, limit_ns);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One worker. A task is its flow, and the microseconds that each of its polls takes.
    struct Worker {
        queue: RunQueue<(FlowId, u64)>,
        now: Duration,
    }

    impl Worker {
        /// With `flows` of five tasks each, which have used up their bursts.
        fn crowded(flows: usize, class: Class, us: u64) -> Self {
            let mut worker = Worker { queue: RunQueue::new(), now: Duration::ZERO };
            let flows: Vec<_> = (0..flows).map(|_| worker.add(class, 5, us)).collect();
            assert_eq!(worker.percent(flows[0]), 100 / flows.len() as u128);
            worker
        }

        fn add(&mut self, class: Class, tasks: usize, us: u64) -> FlowId {
            let flow = self.queue.open(class);
            for _ in 0..tasks {
                self.queue.push(flow, (flow, us), self.now);
            }
            flow
        }

        /// Runs a turn, and returns whose it was. Its tasks queue again, except those of `ending`.
        fn turn(&mut self, ending: Option<FlowId>) -> FlowId {
            let mut turn = Vec::new();
            self.queue.pop(Duration::MAX, &mut turn);
            for &(flow, us) in &turn {
                self.now += Duration::from_micros(us);
                self.queue.charge(flow, Duration::from_micros(us), self.now);
                if ending != Some(flow) {
                    self.queue.push(flow, (flow, us), self.now);
                }
            }
            turn[0].0
        }

        /// The part of the next ten seconds that `wanted` gets.
        fn percent(&mut self, wanted: FlowId) -> u128 {
            let (began, mut own) = (self.now, Duration::ZERO);
            while self.now < began + Duration::from_secs(10) {
                let before = self.now;
                if self.turn(None) == wanted {
                    own += self.now - before;
                }
            }
            own.as_micros() * 100 / (self.now - began).as_micros()
        }
    }

    #[test]
    fn flows_get_equal_time_whatever_their_tasks_and_their_past() {
        let mut worker = Worker::crowded(1, Class::Ordinary, 5000);
        worker.add(Class::Ordinary, 1000, 50);
        let single = worker.add(Class::Ordinary, 1, 50);
        assert_eq!(worker.percent(single), 33);
    }

    #[test]
    fn a_flow_that_is_mostly_idle_goes_before_any_number_of_busy_ones() {
        let mut worker = Worker::crowded(500, Class::Ordinary, 300);
        let light = worker.queue.open(Class::Ordinary);
        for _ in 0..1000 {
            let ticket = worker.queue.push(light, (light, 100), worker.now);
            assert!(!worker.queue.is_served(ticket));
            assert!(worker.turn(Some(light)) == light && worker.queue.is_served(ticket));
            assert!((0..4).all(|_| worker.turn(None) != light));
        }
    }

    #[test]
    fn neither_class_starves_the_other() {
        for us in [100, 10_000] {
            for (crowd, class, least) in
                [(Class::Ordinary, Class::Priority, 50), (Class::Priority, Class::Ordinary, 30)]
            {
                let mut worker = Worker::crowded(200, crowd, us);
                let single = worker.add(class, 1, 100);
                let percent = worker.percent(single);
                assert!((least..70).contains(&percent), "{percent}% beside polls of {us} us");
            }
        }
    }

    #[test]
    fn new_flows_neither_starve_an_old_one_nor_pile_up() {
        let mut worker = Worker { queue: RunQueue::new(), now: Duration::ZERO };
        let flows: Vec<_> = (0..10).map(|_| worker.add(Class::Ordinary, 1, 100)).collect();
        let mut turns = 0;
        for _ in 0..10_000 {
            let flow = worker.turn(None);
            if flow == flows[0] {
                turns += 1;
            } else {
                worker.queue.close(flow);
                worker.add(Class::Ordinary, 1, 100);
            }
        }
        assert!(turns > 400, "{turns} turns");
        assert_eq!((worker.queue.flows.len(), worker.queue.len()), (10, 10));
    }
}
