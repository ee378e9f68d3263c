//! Fair scheduling of the tasks of connections, on top of tokio.
//!
//! tokio runs tasks in the order in which they were woken, so each waits for a poll of all others. Here every poll is timed and
//! charged to its connection. Once a worker has been busy for a [slice](mod@slice), a task that tokio polls only joins the
//! [`RunQueue`]. *Dispatchers* wake the queued tasks again, a few per round of tokio's own queue, which thus stays short.
//!
//! A running task holds nothing that others wait for, so it may use `block_in_place`, or panic.

mod run_queue;
mod slice;

use super::Remote;
use crate::limits::server::{CALL_BYTES, READ_AHEAD_CALLS};
use parking_lot::Mutex;
use pin_project_lite::pin_project;
use run_queue::{Class, FlowId, RunQueue, Ticket};
use std::{
    future::poll_fn,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    task::{Context, Poll, Waker, ready},
    time::{Duration, Instant},
};
use tokio::{
    runtime::Handle,
    sync::{OwnedSemaphorePermit, Semaphore},
};

/// A longer wait for a turn is reported.
const LONG_WAIT: Duration = Duration::from_millis(100);

tokio::task_local! {
    /// The share that the current task is charged to.
    static SHARE: Arc<Share>;
}

/// Divides the workers of one runtime among connections, by the time that their tasks run.
pub struct Scheduler {
    state: Mutex<State>,
    /// The origin of the queue's clock.
    began: Instant,
    read_ahead: Arc<Semaphore>,
    report: Box<dyn Fn(Remote) + Send + Sync>,
}

struct State {
    queue: RunQueue<Waker>,
    /// At least one while a task waits, and at most one per worker.
    dispatchers: usize,
    workers: Option<usize>,
}

impl Scheduler {
    /// `report` gets the address of each connection that has waited long.
    /// `read_ahead_bytes` limits the calls that are read before their turn, to reach the lease renewals behind them.
    pub fn new(read_ahead_bytes: usize, report: impl Fn(Remote) + Send + Sync + 'static) -> Arc<Self> {
        let state = Mutex::new(State { queue: RunQueue::new(), dispatchers: 0, workers: None });
        let read_ahead = Arc::new(Semaphore::new((read_ahead_bytes / CALL_BYTES).min(READ_AHEAD_CALLS)));
        Arc::new(Scheduler { state, read_ahead, began: Instant::now(), report: Box::new(report) })
    }

    /// Spawns the task of a new connection.
    pub(super) fn spawn(
        self: &Arc<Self>,
        remote: Remote,
        connection: impl Future<Output = ()> + Send + 'static,
    ) {
        let flows = [Class::Ordinary, Class::Priority].map(|class| self.state.lock().queue.open(class));
        let share = Share { scheduler: self.clone(), remote, flows, priority_tasks: AtomicUsize::new(0) };
        spawn_in(Arc::new(share), None, connection);
    }

    /// Queues a task; `None` if it may run at once.
    fn enqueue(self: &Arc<Self>, flow: FlowId, task: &Waker, now: Instant) -> Option<Ticket> {
        let mut state = self.state.lock();
        if state.queue.len() == 0 && !slice::left().is_zero() {
            return None;
        }
        let ticket = state.queue.push(flow, task.clone(), now - self.began);
        let workers = *state.workers.get_or_insert_with(|| Handle::current().metrics().num_workers());
        if state.dispatchers < workers.min(state.queue.len()) {
            state.dispatchers += 1;
            drop(state);
            tokio::spawn(self.clone().dispatch());
        }
        Some(ticket)
    }

    async fn dispatch(self: Arc<Self>) {
        let (mut turn, mut is_new_slice) = (Vec::new(), false);
        while self.next_turn(if is_new_slice { Duration::MAX } else { slice::left() }, &mut turn) {
            is_new_slice = turn.is_empty();
            if is_new_slice {
                // The worker polls the sockets before it returns here.
                tokio::task::yield_now().await;
                slice::restart();
            } else {
                // tokio runs the task that was woken last first, and the others in order.
                turn.rotate_left(1);
                turn.drain(..).for_each(Waker::wake);
            }
            requeue().await;
        }
    }

    /// As [`RunQueue::pop`]. `false` ends the dispatcher, because no task waits.
    fn next_turn(&self, room: Duration, turn: &mut Vec<Waker>) -> bool {
        let mut state = self.state.lock();
        if state.queue.len() == 0 {
            state.dispatchers -= 1;
            return false;
        }
        state.queue.pop(room, turn);
        true
    }
}

/// Goes to the back of tokio's queue.
async fn requeue() {
    let mut has_yielded = false;
    poll_fn(|context| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

/// A connection's part of the scheduler.
struct Share {
    scheduler: Arc<Scheduler>,
    remote: Remote,
    /// By class.
    flows: [FlowId; 2],
    priority_tasks: AtomicUsize,
}

impl Share {
    /// The class of the connection's own task, which reads and writes for all others.
    fn class(&self) -> Class {
        if self.priority_tasks.load(Ordering::Relaxed) > 0 { Class::Priority } else { Class::Ordinary }
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        drop(self.flows.map(|flow| self.scheduler.state.lock().queue.close(flow)));
    }
}

/// Spawns a task that is charged to the same connection as the current one. Without a [`Scheduler`] it is an ordinary task.
pub fn spawn(work: impl Future<Output = ()> + Send + 'static) {
    spawn_as(false, work);
}

/// As [`spawn`]. A task with priority also gives it to its connection's task.
pub(super) fn spawn_as(has_priority: bool, work: impl Future<Output = ()> + Send + 'static) {
    let Ok(share) = SHARE.try_get() else { return drop(tokio::spawn(work)) };
    if has_priority {
        share.priority_tasks.fetch_add(1, Ordering::Relaxed);
    }
    spawn_in(share, Some(if has_priority { Class::Priority } else { Class::Ordinary }), work);
}

/// Whether the current connection's own task has priority.
pub(super) fn has_priority() -> bool {
    SHARE.try_with(|share| share.class() == Class::Priority).unwrap_or(false)
}

/// A permit for one more call that waits for its first turn, if the current connection has priority.
pub(super) fn read_ahead() -> Option<OwnedSemaphorePermit> {
    let share = SHARE.try_get().ok().filter(|share| share.class() == Class::Priority)?;
    share.scheduler.read_ahead.clone().try_acquire_owned().ok()
}

fn spawn_in(share: Arc<Share>, class: Option<Class>, work: impl Future<Output = ()> + Send + 'static) {
    let work = SHARE.scope(share.clone(), work);
    tokio::spawn(Scheduled { work, task: Task { share, class, queued: None, was_put_back: false } });
}

struct Task {
    share: Arc<Share>,
    /// `None` for the connection's own task.
    class: Option<Class>,
    queued: Option<(Ticket, Instant)>,
    was_put_back: bool,
}

impl Task {
    /// Waits until it may run, and returns the flow to charge.
    fn poll_turn(&mut self, waker: &Waker, now: Instant) -> Poll<FlowId> {
        let Share { scheduler, remote, flows, .. } = &*self.share;
        if let Some((ticket, since)) = self.queued {
            if !scheduler.state.lock().queue.is_served(ticket) {
                return Poll::Pending;
            }
            self.queued = None;
            if now - since > LONG_WAIT {
                (scheduler.report)(*remote);
            }
            // The others of its turn may have taken longer than expected.
            self.was_put_back = !self.was_put_back && slice::is_overrun();
            if !self.was_put_back {
                return Poll::Ready(ticket.flow);
            }
        }
        let flow = flows[self.class.unwrap_or_else(|| self.share.class()) as usize];
        self.queued = scheduler.enqueue(flow, waker, now).map(|ticket| (ticket, now));
        if self.queued.is_some() { Poll::Pending } else { Poll::Ready(flow) }
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        if self.class == Some(Class::Priority) {
            self.share.priority_tasks.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

pin_project! {
    /// The outermost future of a task, so its waker never changes.
    struct Scheduled<F> {
        #[pin]
        work: F,
        task: Task,
    }
}

impl<F: Future> Future for Scheduled<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let (this, began) = (self.project(), Instant::now());
        slice::resume(began);
        let flow = ready!(this.task.poll_turn(context.waker(), began));
        let outcome = this.work.poll(context);
        let (now, scheduler) = (Instant::now(), &this.task.share.scheduler);
        let took = slice::spend(began, now);
        scheduler.state.lock().queue.charge(flow, took, now - scheduler.began);
        outcome
    }
}

#[cfg(test)]
mod tests;
