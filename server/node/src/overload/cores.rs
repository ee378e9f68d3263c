//! Round-robin scheduling of large reads on a few cores, so that a short one does not wait for the end of a long one.
//!
//! Each read has a thread, which is parked unless it is its turn. Left to the kernel, many such threads would crowd out the
//! member's own.

use super::ClientId;
use parking_lot::Mutex;
use std::thread::{self, Thread, ThreadId};

/// The run queue.
pub(super) struct Cores {
    count: usize,
    queue: Mutex<Vec<Entry>>,
}

struct Entry {
    thread: Thread,
    client: ClientId,
    is_running: bool,
}

/// The current thread's place in the queue. It leaves on drop.
pub(super) struct Scheduled<'a> {
    cores: &'a Cores,
    thread: ThreadId,
}

impl Cores {
    pub(super) fn new(count: usize) -> Self {
        Cores { count, queue: Mutex::default() }
    }

    /// Blocks until the current thread may run.
    pub(super) fn enter(&self, client: ClientId) -> Scheduled<'_> {
        let scheduled = Scheduled { cores: self, thread: thread::current().id() };
        self.change(|queue| queue.push(Entry { thread: thread::current(), client, is_running: false }));
        scheduled.wait();
        scheduled
    }

    /// Changes the queue, and gives free cores to its first entries: at most one to a client.
    fn change(&self, change: impl FnOnce(&mut Vec<Entry>)) {
        let mut queue = self.queue.lock();
        change(&mut queue);
        let mut running: Vec<_> =
            queue.iter().filter(|entry| entry.is_running).map(|entry| entry.client).collect();
        for entry in queue.iter_mut() {
            if running.len() < self.count && !running.contains(&entry.client) {
                running.push(entry.client);
                entry.is_running = true;
                entry.thread.unpark();
            }
        }
    }
}

impl Scheduled<'_> {
    /// Goes to the back of the queue, and blocks until it may run again.
    pub(super) fn yield_core(&self) {
        self.cores.change(|queue| {
            let own =
                queue.iter().position(|entry| entry.thread.id() == self.thread).map(|at| queue.remove(at));
            queue.extend(own.map(|entry| Entry { is_running: false, ..entry }));
        });
        self.wait();
    }

    fn wait(&self) {
        while !self
            .cores
            .queue
            .lock()
            .iter()
            .any(|entry| entry.thread.id() == self.thread && entry.is_running)
        {
            thread::park();
        }
    }
}

impl Drop for Scheduled<'_> {
    fn drop(&mut self) {
        self.cores.change(|queue| queue.retain(|entry| entry.thread.id() != self.thread));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

    #[test]
    fn every_read_advances_while_no_limit_is_exceeded() {
        const READS: usize = 8;
        let (cores, running, advanced) = (Cores::new(2), Mutex::new(Vec::new()), AtomicUsize::new(0));
        let violations = AtomicUsize::new(0);
        // No read ends before all have had a hundred turns.
        let read = |client| {
            let (scheduled, mut turns) = (cores.enter(client), 0);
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
        assert_eq!((violations.into_inner(), cores.queue.lock().len()), (0, 0));
    }
}
