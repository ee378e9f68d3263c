//! Schedules large reads on a few cores, so that a short one waits neither for the end of a long one nor for a round of many.
//!
//! Each read has a thread, which is parked unless it is its turn. Left to the kernel, many such threads would crowd out the
//! member's own.

use super::{ClientId, order};
use parking_lot::Mutex;
use std::{
    collections::HashMap,
    thread::{self, Thread, ThreadId},
    time::{Duration, Instant},
};

/// All usage is halved whenever its sum exceeds this.
const USAGE_LIMIT: Duration = Duration::from_secs(2);
/// Less usage is forgotten then.
const MIN_USAGE: Duration = Duration::from_micros(500);

/// The cores and their run queue.
pub(super) struct Cores(Mutex<RunQueue<Thread>>);

/// Decides who runs: mostly the client that has recently run least. Reads no clock.
struct RunQueue<T> {
    cores: usize,
    /// In order of arrival.
    entries: Vec<Entry<T>>,
    usage: HashMap<ClientId, Duration>,
    total_usage: Duration,
    turns: u64,
}

struct Entry<T> {
    task: T,
    client: ClientId,
    is_running: bool,
}

impl<T> RunQueue<T> {
    fn new(cores: usize) -> Self {
        RunQueue { cores, entries: Vec::new(), usage: HashMap::new(), total_usage: Duration::ZERO, turns: 0 }
    }

    fn push(&mut self, task: T, client: ClientId) {
        self.entries.push(Entry { task, client, is_running: false });
    }

    /// Removes a task that has run for `took`.
    fn remove(&mut self, is_task: impl Fn(&T) -> bool, took: Duration) -> Option<Entry<T>> {
        let entry = self.entries.remove(self.entries.iter().position(|entry| is_task(&entry.task))?);
        *self.usage.entry(entry.client).or_default() += took;
        self.total_usage += took;
        if self.total_usage > USAGE_LIMIT {
            self.usage.values_mut().for_each(|usage| *usage /= 2);
            self.usage.retain(|_, usage| *usage >= MIN_USAGE);
            self.total_usage = self.usage.values().sum();
        }
        Some(entry)
    }

    /// Gives a free core to a task. A client gets at most one.
    fn next(&mut self) -> Option<&T> {
        let running: Vec<_> =
            self.entries.iter().filter(|entry| entry.is_running).map(|entry| entry.client).collect();
        if running.len() == self.cores {
            return None;
        }
        let ready = self.entries.iter_mut().filter(|entry| !running.contains(&entry.client));
        let entry = order::pick(self.turns, ready, |entry| self.usage.get(&entry.client))?;
        self.turns += 1;
        entry.is_running = true;
        Some(&entry.task)
    }
}

/// The current thread's place in the queue. It leaves on drop.
pub(super) struct Scheduled<'a> {
    cores: &'a Cores,
    thread: ThreadId,
    /// When its turn began.
    since: Instant,
}

impl Cores {
    pub(super) fn new(count: usize) -> Self {
        Cores(Mutex::new(RunQueue::new(count)))
    }

    /// Blocks until the current thread may run.
    pub(super) fn enter(&self, client: ClientId) -> Scheduled<'_> {
        let thread = thread::current().id();
        self.change(|queue| queue.push(thread::current(), client));
        self.wait(thread);
        Scheduled { cores: self, thread, since: Instant::now() }
    }

    /// Changes the queue, and hands out the free cores.
    fn change(&self, change: impl FnOnce(&mut RunQueue<Thread>)) {
        let mut queue = self.0.lock();
        change(&mut queue);
        while let Some(thread) = queue.next() {
            thread.unpark();
        }
    }

    fn wait(&self, thread: ThreadId) {
        while !self.0.lock().entries.iter().any(|entry| entry.task.id() == thread && entry.is_running) {
            thread::park();
        }
    }
}

impl Scheduled<'_> {
    /// How long its turn has lasted.
    pub(super) fn turn_length(&self) -> Duration {
        self.since.elapsed()
    }

    /// Goes to the back of the queue, and blocks until it may run again.
    pub(super) fn yield_core(&mut self) {
        self.cores.change(|queue| {
            if let Some(Entry { task, client, .. }) = self.leave(queue) {
                queue.push(task, client);
            }
        });
        self.cores.wait(self.thread);
        self.since = Instant::now();
    }

    fn leave(&self, queue: &mut RunQueue<Thread>) -> Option<Entry<Thread>> {
        queue.remove(|thread| thread.id() == self.thread, self.turn_length())
    }
}

impl Drop for Scheduled<'_> {
    fn drop(&mut self) {
        self.cores.change(|queue| drop(self.leave(queue)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

    const QUANTUM: Duration = Duration::from_millis(4);
    const GREEDY: u64 = 16;

    /// One core, and endless reads of as many clients, which are named by their numbers.
    fn crowded() -> RunQueue<u64> {
        let mut queue = RunQueue::new(1);
        (0..GREEDY).for_each(|client| queue.push(client, ClientId(client)));
        queue
    }

    /// Runs one turn, and returns whose it was. Only the endless reads queue again.
    fn turn(queue: &mut RunQueue<u64>) -> u64 {
        let client = *queue.next().expect("a task waits");
        queue.remove(|task| *task == client, QUANTUM);
        if client < GREEDY {
            queue.push(client, ClientId(client));
        }
        client
    }

    #[test]
    fn an_occasional_read_waits_for_one_turn_at_most() {
        let mut queue = crowded();
        for pause in 50..150 {
            (0..pause).for_each(|_| assert!(turn(&mut queue) < GREEDY));
            queue.push(GREEDY, ClientId(GREEDY));
            assert!((0..2).any(|_| turn(&mut queue) == GREEDY), "after {pause} turns");
        }
    }

    #[test]
    fn a_stream_of_new_clients_neither_starves_others_nor_is_remembered() {
        let (mut queue, mut turns) = (crowded(), [0; GREEDY as usize]);
        let mut newest = GREEDY;
        queue.push(newest, ClientId(newest));
        for _ in 0..GREEDY * order::FIFO_INTERVAL * 200 {
            match turn(&mut queue) {
                client @ ..GREEDY => turns[client as usize] += 1,
                _ => {
                    newest += 1;
                    queue.push(newest, ClientId(newest));
                }
            }
        }
        assert!(turns.iter().all(|turns| *turns >= 200), "{turns:?}");
        assert!(newest > 9000 && queue.usage.len() < 1500, "{} of {newest}", queue.usage.len());
    }

    #[test]
    fn every_read_advances_while_no_limit_is_exceeded() {
        const READS: usize = 8;
        let (cores, running, advanced) = (Cores::new(2), Mutex::new(Vec::new()), AtomicUsize::new(0));
        let violations = AtomicUsize::new(0);
        // No read ends before all have had a hundred turns.
        let read = |client| {
            let (mut scheduled, mut turns) = (cores.enter(client), 0);
            while advanced.load(SeqCst) < READS {
                let mut now = running.lock();
                violations.fetch_add(usize::from(now.len() == 2 || now.contains(&client)), SeqCst);
                now.push(client);
                drop(now);
                thread::yield_now();
                running.lock().retain(|other| *other != client);
                turns += 1;
                advanced.fetch_add(usize::from(turns == 100), SeqCst);
                scheduled.yield_core();
            }
        };
        thread::scope(|scope| {
            for number in 0..READS as u64 {
                scope.spawn(move || read(ClientId(number % 3)));
            }
        });
        assert_eq!((violations.into_inner(), cores.0.lock().entries.len()), (0, 0));
    }
}
