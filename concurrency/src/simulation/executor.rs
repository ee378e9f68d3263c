//! Runs the tasks of a test on the calling thread, one event at a time, and turns panics into failures.
//!
//! The executor itself polls the test, the clients' own futures and the tasks of `Kv::spawn`, each in the
//! context of its client's tokio runtime. That runtime polls the tasks of `tokio::spawn`: see [`Host`].

use super::{
    cluster::Cluster,
    host::{Host, Precision, Turn, whole_ms},
    world::{ClientId, END_OF_TIME, Event, LATENCY, TEST, TaskId},
};
use futures::{FutureExt, future::LocalBoxFuture};
use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    mem,
    panic::{self, AssertUnwindSafe},
    sync::{Arc, Mutex, MutexGuard, Once, PoisonError},
    task::{Context, Wake, Waker},
    time::Duration,
};

/// The test's own task, which is the first.
const MAIN: TaskId = 0;
/// After so many renewals in which nothing else happens, the world is dormant.
const MAX_IDLE_RENEWALS: u32 = 100;
/// When nothing has happened for this long, tokio's timers are not looked for. tokio's "never" is 30 years.
const MAX_QUIET_TIME: Duration = Duration::from_secs(365 * 24 * 3600);
/// A run is stuck if it spends one in so many of its allowed steps in a row without progress.
const STALL_DIVISOR: u64 = 5;

/// When a run that does not finish is given up.
#[derive(Clone, Copy)]
pub(super) struct Patience {
    pub(super) max_steps: u64,
    /// A dormant world counts as deadlocked when it has been idle for this long. It is not one at once,
    /// because a client may be waiting for a tokio timer.
    pub(super) max_dormant_time: Duration,
}

/// How a run has ended.
pub(super) struct Ending {
    pub(super) outcome: Result<(), RunError>,
    pub(super) steps: u64,
    /// Whether a client was woken late because its runtime had looked ahead.
    pub(super) had_late_wake_up: bool,
}

/// The tasks that were woken during the current step. A waker may be called while the world is locked, so
/// this list has its own lock.
type Woken = Arc<Mutex<Vec<TaskId>>>;

fn lock(woken: &Woken) -> MutexGuard<'_, Vec<TaskId>> {
    woken.lock().unwrap_or_else(PoisonError::into_inner)
}

struct TaskWaker {
    task: TaskId,
    woken: Woken,
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        lock(&self.woken).push(self.task);
    }
}

struct Task<'a> {
    client: ClientId,
    future: LocalBoxFuture<'a, ()>,
    waker: Waker,
    /// Whether the world's queue has a turn for this task.
    is_queued: bool,
    /// Whether it is the test or a client's own future, and not a task of `Kv::spawn`.
    is_main: bool,
}

struct Executor<'a> {
    cluster: &'a Cluster,
    tasks: BTreeMap<TaskId, Task<'a>>,
    task_count: usize,
    hosts: BTreeMap<ClientId, Host>,
    patience: Patience,
    precision: Precision,
    steps: u64,
    /// The last step that showed progress: a message, or a poll of the test or of a client that it awaits.
    progress_step: u64,
    had_late_wake_up: bool,
    idle_renewals: u32,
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
         still running: {clients:?}{waits}"
    )]
    Livelock { steps: u64, clients: Vec<String>, waits: String },
    #[error("the test returned before its clients could run; await them")]
    ClientsNotAwaited,
}

impl RunError {
    /// Returns whether the run was given up, which is slow to find out.
    pub(super) fn is_stuck(&self) -> bool {
        matches!(self, RunError::Deadlock { .. } | RunError::Livelock { .. })
    }
}

/// The location and message of a panic.
#[derive(Debug)]
pub(super) struct Panic(String);

/// Runs `test` until it ends or fails.
pub(super) fn run(
    cluster: &Cluster,
    test: impl Future<Output = ()>,
    patience: Patience,
    precision: Precision,
) -> Ending {
    let host = Host::new(cluster.kv());
    cluster.world().origin = host.origin.into_std();
    let mut executor = Executor {
        cluster,
        tasks: BTreeMap::new(),
        task_count: 0,
        hosts: BTreeMap::from([(TEST, host)]),
        patience,
        precision,
        steps: 0,
        progress_step: 0,
        had_late_wake_up: false,
        idle_renewals: 0,
        woken: Woken::default(),
        running: None,
    };
    executor.adopt(TEST, test.boxed_local(), true);
    let outcome = catch_panic(|| executor.run()).unwrap_or_else(|panic| {
        let actor = match executor.running {
            None => "an invariant".to_owned(),
            Some(TEST) => "the test".to_owned(),
            Some(client) => cluster.world().clients[client].name.clone(),
        };
        Err(RunError::Panic { actor, panic })
    });
    let shutdown = catch_panic(|| executor.shut_down())
        .map_err(|panic| RunError::Panic { actor: "a destructor".to_owned(), panic });
    Ending {
        outcome: outcome.and(shutdown),
        steps: executor.steps,
        had_late_wake_up: executor.had_late_wake_up,
    }
}

impl<'a> Executor<'a> {
    fn run(&mut self) -> Result<(), RunError> {
        while self.steps < self.patience.max_steps && !self.has_stalled() {
            let polled = self.step()?;
            self.check_invariants();
            if !self.tasks.contains_key(&MAIN) {
                let has_clients = self.cluster.world().clients.len() > 1;
                return match self.steps == 0 && has_clients {
                    true => Err(RunError::ClientsNotAwaited),
                    false => Ok(()),
                };
            }
            self.queue_turns(polled);
            let is_dormant = self.idle_renewals >= MAX_IDLE_RENEWALS;
            self.cluster.world().is_dormant = is_dormant;
            self.steps += u64::from(!is_dormant);
        }
        let world = self.cluster.world();
        let unfinished =
            world.clients[1..].iter().filter(|client| !client.has_returned && !client.has_crashed);
        Err(RunError::Livelock {
            steps: self.steps,
            waits: world.describe_waits(),
            clients: unfinished.map(|client| client.name.clone()).collect(),
        })
    }

    /// Returns whether only timers have kept the run busy for a long time, as when a stuck client has a ticker
    /// beside it. A sleep that the test is waiting for will end, so it is no stall.
    fn has_stalled(&mut self) -> bool {
        if self.cluster.world().awaits_a_sleep() {
            self.progress_step = self.steps;
        }
        self.steps - self.progress_step > self.patience.max_steps / STALL_DIVISOR
    }

    /// Handles the next tokio timer or event. Returns the task that it has polled, if any.
    fn step(&mut self) -> Result<Option<TaskId>, RunError> {
        let cluster = self.cluster;
        let settle_time = cluster.world().settle_time();
        let next_time = settle_time.or_else(|| cluster.world().next_time());
        if self.fire_timers(next_time.unwrap_or(END_OF_TIME)) {
            return Ok(None);
        }
        let mut world = cluster.world();
        if let Some(time) = settle_time {
            world.finish_settling(time);
            self.idle_renewals = 0;
            return Ok(None);
        }
        let is_stuck = world.is_dormant && world.now > world.busy_at + self.patience.max_dormant_time;
        let event = world.next_event().filter(|_| !is_stuck);
        let event = event.ok_or_else(|| RunError::Deadlock { waits: world.describe_waits() })?;
        if matches!(event, Event::Message(_) | Event::Timer(_)) {
            self.idle_renewals = 0;
            world.busy_at = world.now;
        }
        let client = match event {
            Event::Poll(task) => self.tasks.get(&task).map(|task| task.client),
            Event::Run(client) => Some(client),
            _ => None,
        };
        if let Some(client) = client {
            let resume_time = world.resume_time(client);
            let clock = self.host(client).time;
            if clock > resume_time {
                self.had_late_wake_up = true;
                world.log(client, format!("has a task that runs {:?} late", clock - resume_time));
            }
            let time = resume_time.max(clock);
            if time > world.now {
                world.queue_at(time, event);
                return Ok(None);
            }
        }
        let now = world.now;
        match event {
            Event::Poll(task) => {
                drop(world);
                self.poll(task, now);
                return Ok(Some(task));
            }
            Event::Run(client) => {
                world.busy_at = now;
                drop(world);
                self.idle_renewals = 0;
                self.host(client).is_queued = false;
                self.run_host(client, now);
            }
            Event::Expire(lease) => world.expire(lease),
            Event::Renew(keep_alive) => {
                world.renew(keep_alive);
                self.idle_renewals += u32::from(!world.is_dormant && world.is_idle());
            }
            Event::Message(arrive) => {
                self.progress_step = self.steps;
                arrive(&mut world);
            }
            Event::Timer(timer) => _ = timer.send(()),
        }
        Ok(None)
    }

    fn host(&mut self, client: ClientId) -> &mut Host {
        self.hosts.get_mut(&client).expect("a client's host is adopted before its first task")
    }

    /// Lets time pass up to `limit`, and returns early with `true` when a tokio timer has fired.
    fn fire_timers(&mut self, limit: Duration) -> bool {
        let (mut now, busy_at) = {
            let world = self.cluster.world();
            (world.now, world.busy_at)
        };
        if now >= limit && !self.hosts.values().any(|host| host.needs_turn(now) && host.may_have_timers()) {
            return false;
        }
        let clients = self.clients_with_timers();
        loop {
            for &client in &clients {
                if self.host(client).needs_turn(now) && self.run_host(client, now) {
                    self.host(client).note_timer(now);
                    return true;
                }
            }
            let quiet = now - busy_at;
            if now >= limit || clients.is_empty() || quiet > MAX_QUIET_TIME {
                return false;
            }
            now = self.look_ahead(&clients, now, limit.min(self.precision.horizon(now, quiet)));
            self.cluster.world().now = now;
        }
    }

    /// Returns the clients that may be waiting for a tokio timer, in the order in which they look ahead.
    ///
    /// A client is woken late only through the timer of a client behind it in this order. So those that expect
    /// a timer come first, and those that others are likely to wake come last: the watchers, and the test.
    fn clients_with_timers(&self) -> Vec<ClientId> {
        let world = self.cluster.world();
        let hosts = self.hosts.iter().filter(|(id, host)| host.may_have_timers() && world.is_running(**id));
        let mut clients: Vec<_> = hosts.map(|(id, _)| *id).collect();
        clients.sort_by_key(|id| match self.hosts[id].expected_timer_at {
            _ if *id == TEST => (3, Duration::ZERO),
            expected if expected > world.now => (0, expected),
            _ if world.has_idle_watch(*id) => (2, Duration::ZERO),
            _ => (1, Duration::ZERO),
        });
        clients
    }

    /// Returns a time after `now`, and at most `limit`, before which none of `clients` has a timer.
    fn look_ahead(&mut self, clients: &[ClientId], now: Duration, mut limit: Duration) -> Duration {
        for client in clients {
            // A runtime that is ahead already may have fired a timer where it stopped.
            let host = &self.hosts[client];
            for time in [host.time, whole_ms(host.expected_timer_at)] {
                if time > now {
                    limit = limit.min(time);
                }
            }
        }
        if limit <= whole_ms(now) + Duration::from_millis(1) {
            return limit;
        }
        limit = whole_ms(limit);
        for client in clients {
            let Some(host) = self.hosts.get_mut(client).filter(|host| host.time <= now) else { continue };
            host.look_ahead(limit);
            host.due_tasks.append(&mut lock(&self.woken));
            limit = host.time;
        }
        limit
    }

    /// Gives a client's runtime a turn. Returns whether a task has run or was woken.
    fn run_host(&mut self, client: ClientId, now: Duration) -> bool {
        self.running = Some(client);
        let due_tasks = mem::take(&mut self.host(client).due_tasks);
        lock(&self.woken).extend(due_tasks);
        LAST_PANIC.take();
        let turn = self.host(client).run(now);
        if LAST_PANIC.with_borrow(Option::is_some) {
            // tokio has caught the panic of a task.
            panic::resume_unwind(Box::new(()));
        }
        if turn == Turn::Idle && lock(&self.woken).is_empty() {
            return false;
        }
        let mut world = self.cluster.world();
        world.busy_at = now;
        self.idle_renewals = 0;
        if let Turn::Interrupted(delay) = turn
            && !mem::replace(&mut self.host(client).is_queued, true)
        {
            world.wake(client, Event::Run(client), delay);
        }
        true
    }

    fn adopt(&mut self, client: ClientId, future: LocalBoxFuture<'a, ()>, is_main: bool) {
        let task = self.task_count;
        self.task_count += 1;
        self.host(client).polled_tasks += 1;
        let waker = Waker::from(Arc::new(TaskWaker { task, woken: self.woken.clone() }));
        self.tasks.insert(task, Task { client, future, waker, is_queued: true, is_main });
        self.cluster.world().wake(client, Event::Poll(task), Duration::ZERO);
    }

    fn poll(&mut self, id: TaskId, now: Duration) {
        let Some(client) = self.tasks.get(&id).map(|task| task.client) else { return };
        let host = self.host(client);
        if !host.is_queued && host.needs_turn(now) && self.run_host(client, now) {
            // A timer was due, and its task may have paused or crashed the client.
            return self.cluster.world().queue_at(now, Event::Poll(id));
        }
        let (Some(task), Some(host)) = (self.tasks.get_mut(&id), self.hosts.get_mut(&client)) else { return };
        host.set_clock(now);
        task.is_queued = false;
        if task.is_main && self.cluster.world().clients[client].is_awaited {
            self.progress_step = self.steps;
        }
        self.running = Some(client);
        let _context = host.handle.enter();
        if task.future.poll_unpin(&mut Context::from_waker(&task.waker)).is_ready() {
            host.polled_tasks -= 1;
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
            let mut has_queued = self.adopt_spawned();
            for (client, host) in
                self.hosts.iter_mut().filter(|(_, host)| !host.is_queued && host.has_woken_tasks())
            {
                host.is_queued = true;
                has_queued = true;
                self.cluster.world().wake(*client, Event::Run(*client), Duration::ZERO);
            }
            let has_dropped = self.drop_crashed();
            let woken = mem::take(&mut *lock(&self.woken));
            if !has_queued && !has_dropped && woken.is_empty() {
                return;
            }
            for id in woken {
                let Some(task) = self.tasks.get_mut(&id).filter(|task| !task.is_queued) else { continue };
                task.is_queued = true;
                // A task that wakes itself is yielding. Time must pass, or a loop of yields would starve the
                // rest.
                let delay = if polled == Some(id) { LATENCY } else { Duration::ZERO };
                self.cluster.world().wake(task.client, Event::Poll(id), delay);
            }
        }
    }

    /// Adopts new clients and tasks, and returns whether there were any.
    fn adopt_spawned(&mut self) -> bool {
        let count = self.task_count;
        self.hosts.extend(mem::take(&mut self.cluster.local.borrow_mut().hosts));
        let clients = mem::take(&mut self.cluster.local.borrow_mut().spawned);
        for (client, future) in clients {
            self.adopt(client, future, true);
        }
        let background = mem::take(&mut self.cluster.world().spawned);
        for (client, future) in background {
            self.adopt(client, future, false);
        }
        self.task_count > count
    }

    /// Drops the tasks of crashed clients, and returns whether there were any.
    fn drop_crashed(&mut self) -> bool {
        let mut has_dropped = false;
        for (&client, host) in self.hosts.iter_mut().filter(|(_, host)| host.is_up() || host.polled_tasks > 0)
        {
            if self.cluster.world().clients[client].has_crashed {
                self.running = Some(client);
                let context = host.handle.enter();
                self.tasks.retain(|_, task| task.client != client);
                drop(context);
                host.polled_tasks = 0;
                host.shut_down();
                has_dropped = true;
            }
        }
        has_dropped
    }

    /// Drops all futures and invariants. They refer to the cluster that holds them, and would otherwise leak.
    fn shut_down(&mut self) {
        let invariants = mem::take(&mut self.cluster.local.borrow_mut().invariants);
        drop(invariants);
        // Destructors may spawn further tasks and clients.
        loop {
            for client in &mut self.cluster.world().clients {
                client.has_crashed = true;
            }
            self.adopt_spawned();
            if !self.drop_crashed() {
                return;
            }
        }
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
