//! Runs the tasks of a test on the calling thread, one event at a time, and turns panics into failures.

use super::{
    cluster::Cluster,
    world::{ClientId, Event, LATENCY, TEST, TaskId},
};
use futures::{FutureExt, future::LocalBoxFuture};
use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    mem,
    panic::{self, AssertUnwindSafe},
    sync::{Arc, Mutex, Once, PoisonError},
    task::{Context, Wake, Waker},
    time::Duration,
};

/// The test's own task, which is the first.
const MAIN: TaskId = 0;
/// After so many renewals in which nothing else happens, a test counts as deadlocked. It is not one at once,
/// because a client may be waiting for a renewal.
const MAX_IDLE_RENEWALS: u32 = 100;

/// The tasks that were woken during the current step. A waker may be called while the world is locked, so
/// this list has its own lock.
type Woken = Arc<Mutex<Vec<TaskId>>>;

struct TaskWaker {
    task: TaskId,
    woken: Woken,
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        self.woken.lock().unwrap_or_else(PoisonError::into_inner).push(self.task);
    }
}

struct Task<'a> {
    client: ClientId,
    future: LocalBoxFuture<'a, ()>,
    waker: Waker,
    /// Whether the world's queue has a turn for this task.
    is_queued: bool,
}

struct Executor<'a> {
    cluster: &'a Cluster,
    tasks: BTreeMap<TaskId, Task<'a>>,
    task_count: usize,
    woken: Woken,
    /// The client whose code is running, or `None` while the invariants are checked.
    running: Option<ClientId>,
}

/// Why a run failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum RunError {
    #[error("{actor} {}", panic.0)]
    Panic { actor: String, panic: Panic },
    #[error("deadlock:{waits}")]
    Deadlock { waits: String },
    #[error(
        "livelock: the test has not finished after {steps} steps (see `Simulation::max_steps`); \
         still running: {clients:?}"
    )]
    Livelock { steps: u64, clients: Vec<String> },
    #[error("the test returned before its clients could run; await them")]
    ClientsNotAwaited,
}

/// The location and message of a panic.
#[derive(Debug)]
pub(super) struct Panic(String);

/// Runs `test` to its end, or returns why it failed.
pub(super) fn run(cluster: &Cluster, test: impl Future<Output = ()>, max_steps: u64) -> Result<(), RunError> {
    let mut executor =
        Executor { cluster, tasks: BTreeMap::new(), task_count: 0, woken: Woken::default(), running: None };
    executor.adopt(TEST, test.boxed_local());
    let outcome = catch_panic(|| executor.run(max_steps)).unwrap_or_else(|panic| {
        let actor = match executor.running {
            None => "an invariant".to_owned(),
            Some(TEST) => "the test".to_owned(),
            Some(client) => cluster.world().clients[client].name.clone(),
        };
        Err(RunError::Panic { actor, panic })
    });
    let shutdown = catch_panic(|| executor.shut_down())
        .map_err(|panic| RunError::Panic { actor: "a destructor".to_owned(), panic });
    outcome.and(shutdown)
}

impl<'a> Executor<'a> {
    fn run(&mut self, max_steps: u64) -> Result<(), RunError> {
        let mut idle_renewals = 0;
        for step in 0..max_steps {
            let mut world = self.cluster.world();
            let mut polled = None;
            if !world.finish_settling() {
                let was_idle = world.is_idle();
                let event = world.next_event().filter(|_| idle_renewals < MAX_IDLE_RENEWALS);
                match event.ok_or_else(|| RunError::Deadlock { waits: world.describe_waits() })? {
                    Event::Poll(task) => polled = Some(task),
                    Event::Expire(lease) => world.expire(lease),
                    Event::Renew(keep_alive) => {
                        idle_renewals += u32::from(was_idle);
                        world.renew(keep_alive);
                    }
                    Event::Message(arrive) => {
                        idle_renewals = 0;
                        arrive(&mut world);
                    }
                    Event::Timer(timer) => {
                        idle_renewals = 0;
                        _ = timer.send(());
                    }
                }
            }
            drop(world);
            if let Some(task) = polled {
                self.poll(task);
            }
            self.check_invariants();
            if !self.tasks.contains_key(&MAIN) {
                let has_clients = self.cluster.world().clients.len() > 1;
                return match step == 0 && has_clients {
                    true => Err(RunError::ClientsNotAwaited),
                    false => Ok(()),
                };
            }
            self.queue_turns(polled);
        }
        let world = self.cluster.world();
        let unfinished =
            world.clients[1..].iter().filter(|client| !client.has_returned && !client.has_crashed);
        Err(RunError::Livelock {
            steps: max_steps,
            clients: unfinished.map(|client| client.name.clone()).collect(),
        })
    }

    fn adopt(&mut self, client: ClientId, future: LocalBoxFuture<'a, ()>) {
        let task = self.task_count;
        self.task_count += 1;
        let waker = Waker::from(Arc::new(TaskWaker { task, woken: self.woken.clone() }));
        self.tasks.insert(task, Task { client, future, waker, is_queued: true });
        self.cluster.world().wake(client, task, Duration::ZERO);
    }

    fn poll(&mut self, id: TaskId) {
        let Some(task) = self.tasks.get_mut(&id) else { return };
        let mut world = self.cluster.world();
        let resume_time = world.resume_time(task.client);
        if resume_time > world.now {
            return world.queue_at(resume_time, Event::Poll(id));
        }
        drop(world);
        task.is_queued = false;
        self.running = Some(task.client);
        if task.future.poll_unpin(&mut Context::from_waker(&task.waker)).is_ready() {
            self.tasks.remove(&id);
        }
    }

    fn check_invariants(&mut self) {
        self.running = None;
        // The list is copied, because an invariant may use the cluster.
        let invariants = self.cluster.local.borrow().invariants.clone();
        for check in invariants {
            check();
        }
    }

    /// Queues a turn for each new or woken task, and drops the tasks of crashed clients. Each of these can
    /// cause the others, so it repeats until nothing is left.
    fn queue_turns(&mut self, polled: Option<TaskId>) {
        loop {
            let spawned = self.take_spawned();
            let woken = mem::take(&mut *self.woken.lock().unwrap_or_else(PoisonError::into_inner));
            let crashed: Vec<_> = {
                let world = self.cluster.world();
                let crashed = self.tasks.iter().filter(|(_, task)| world.clients[task.client].has_crashed);
                crashed.map(|(id, _)| *id).collect()
            };
            if spawned.is_empty() && woken.is_empty() && crashed.is_empty() {
                return;
            }
            for id in crashed {
                self.running = self.tasks.get(&id).map(|task| task.client);
                self.tasks.remove(&id);
            }
            for (client, future) in spawned {
                self.adopt(client, future);
            }
            for id in woken {
                let Some(task) = self.tasks.get_mut(&id).filter(|task| !task.is_queued) else { continue };
                task.is_queued = true;
                // A task that wakes itself is yielding. Time must pass, or a loop of yields would starve the
                // rest.
                let delay = if polled == Some(id) { LATENCY } else { Duration::ZERO };
                self.cluster.world().wake(task.client, id, delay);
            }
        }
    }

    fn take_spawned(&self) -> Vec<(ClientId, LocalBoxFuture<'static, ()>)> {
        let mut spawned = mem::take(&mut self.cluster.local.borrow_mut().spawned);
        let background = mem::take(&mut self.cluster.world().spawned);
        spawned.extend(background.into_iter().map(|(client, future)| (client, future as LocalBoxFuture<_>)));
        spawned
    }

    /// Drops all futures and invariants. They refer to the cluster that holds them, and would otherwise leak.
    fn shut_down(&mut self) {
        for client in &mut self.cluster.world().clients {
            client.has_crashed = true;
        }
        self.tasks.clear();
        let invariants = mem::take(&mut self.cluster.local.borrow_mut().invariants);
        drop(invariants);
        // Destructors may spawn further tasks.
        while !self.take_spawned().is_empty() {}
    }
}

thread_local! {
    static IS_SIMULATING: Cell<bool> = const { Cell::new(false) };
    /// The location and message of this thread's last panic inside a simulation.
    static LAST_PANIC: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Runs `work`, and returns the location and message of its panic instead of printing them. Shrinking repeats
/// a panic hundreds of times, which would bury the report. Panics outside a simulation go to the previous
/// hook.
fn catch_panic<T>(work: impl FnOnce() -> T) -> Result<T, Panic> {
    static INSTALL_HOOK: Once = Once::new();
    INSTALL_HOOK.call_once(|| {
        let previous = panic::take_hook();
        panic::set_hook(Box::new(move |info| match IS_SIMULATING.get() {
            true => LAST_PANIC.set(Some(info.to_string())),
            false => previous(info),
        }));
    });
    let was_simulating = IS_SIMULATING.replace(true);
    let outcome = panic::catch_unwind(AssertUnwindSafe(work));
    IS_SIMULATING.set(was_simulating);
    let recorded = LAST_PANIC.take();
    outcome.map_err(|payload| {
        // Nothing is recorded if the program has replaced the hook since.
        let message =
            payload.downcast_ref::<String>().map(String::as_str).or(payload.downcast_ref().copied());
        Panic(recorded.unwrap_or_else(|| format!("panicked:\n{}", message.unwrap_or_default())))
    })
}
