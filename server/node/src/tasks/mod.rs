//! Starts the member's tasks and threads. Each is of one kind, which decides what its panic ends:
//!
//! | Kind | Start | After a panic |
//! |---|---|---|
//! | Essential | [`Tasks::essential`], [`Tasks::essential_thread`] | The member stops: it would look healthy, and break a promise. |
//! | Monitor | [`Tasks::monitor`] | It is counted, and starts again with new state. |
//! | Job, such as a part of a request | [`job`], [`job_thread`] | Only the job ends, and whoever waits for it gets an error. |
//!
//! Every panic is logged with the task's name. Work that is awaited where it is started needs no kind, but
//! its caller must not ignore the panic; [`blocking`] passes it on.

mod shutdown;

pub(crate) use shutdown::Shutdown;

use crate::FatalError;
use futures::FutureExt;
use prometheus::IntCounter;
use std::{
    any::Any,
    future::poll_fn,
    io,
    panic::{AssertUnwindSafe, catch_unwind, resume_unwind},
    pin::pin,
    thread,
    time::Duration,
};
use tokio::{task::JoinHandle, time::Instant};

/// The pause before a monitor starts again. It doubles up to the longest, and is reset by a run of that
/// length.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const LONGEST_PAUSE: Duration = Duration::from_secs(60);

/// Starts the tasks and threads that last as long as a member.
#[derive(Clone)]
pub(crate) struct Tasks {
    shutdown: Shutdown,
    monitor_panics: IntCounter,
}

impl Tasks {
    pub(crate) fn new(shutdown: Shutdown, monitor_panics: IntCounter) -> Self {
        Tasks { shutdown, monitor_panics }
    }

    pub(crate) fn shutdown(&self) -> &Shutdown {
        &self.shutdown
    }

    /// Runs `work` until it returns or the member stops. A panic stops the member.
    pub(crate) fn essential(&self, name: &'static str, work: impl Future<Output = ()> + Send + 'static) {
        tokio::spawn(self.shutdown.token().run_until_cancelled_owned(self.clone().fail_on_panic(name, work)));
    }

    /// Makes `work` essential, for an owner that spawns it and awaits its end.
    pub(crate) async fn fail_on_panic(self, name: &'static str, work: impl Future<Output = ()>) {
        if catch_async(name, work).await.is_none() {
            self.shutdown.fail(FatalError::Panic(name.to_owned()));
        }
    }

    /// Runs `work` on a new thread. A panic stops the member.
    pub(crate) fn essential_thread(
        &self,
        name: &'static str,
        work: impl FnOnce() + Send + 'static,
    ) -> io::Result<thread::JoinHandle<()>> {
        let shutdown = self.shutdown.clone();
        thread::Builder::new().name(name.into()).spawn(move || {
            if catch(name, work).is_none() {
                shutdown.fail(FatalError::Panic(name.to_owned()));
            }
        })
    }

    /// Runs the future from `start` until it returns or the member stops. After a panic, runs another one.
    pub(crate) fn monitor<F: Future<Output = ()> + Send + 'static>(
        &self,
        name: &'static str,
        mut start: impl FnMut() -> F + Send + 'static,
    ) {
        let panics = self.monitor_panics.clone();
        tokio::spawn(self.shutdown.token().run_until_cancelled_owned(async move {
            let mut pause = FIRST_PAUSE;
            loop {
                let began = Instant::now();
                if catch_async(name, async { start().await }).await.is_some() {
                    return;
                }
                panics.inc();
                if began.elapsed() >= LONGEST_PAUSE {
                    pause = FIRST_PAUSE;
                }
                tokio::time::sleep(pause).await;
                pause = LONGEST_PAUSE.min(pause * 2);
                tracing::warn!(task = name, "restarting a monitor");
            }
        }));
    }
}

/// Starts a [monitor](Tasks::monitor). Each run awaits `$run` with its own clones of the listed variables.
macro_rules! monitor {
    ($tasks:expr, $name:expr, [$($used:ident),+], $run:expr) => {{
        $(let $used = $used.clone();)+
        $tasks.monitor($name, move || {
            $(let $used = $used.clone();)+
            async move { $run.await }
        });
    }};
}
pub(crate) use monitor;

/// Runs `work` in a task of its own. After a panic it runs `on_panic`, which must tell whoever waits for the
/// work.
pub(crate) fn job<T: Send + 'static>(
    name: &'static str,
    work: impl Future<Output = T> + Send + 'static,
    on_panic: impl Future<Output = T> + Send + 'static,
) -> JoinHandle<T> {
    // Boxed, because each level of `async` would hold another copy of it, for each watch stream.
    let work = Box::pin(work);
    tokio::spawn(async move {
        match catch_async(name, work).await {
            Some(outcome) => outcome,
            None => on_panic.await,
        }
    })
}

/// Runs `work` on a new thread, whose outcome is `None` after a panic.
pub(crate) fn job_thread<T: Send + 'static>(
    name: &str,
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<thread::JoinHandle<Option<T>>> {
    let name = name.to_owned();
    thread::Builder::new().name(name.clone()).spawn(move || catch(&name, work))
}

/// Runs `work` on a thread that may block, as a part of the calling task: its panic is the caller's.
pub async fn blocking(work: impl FnOnce() + Send + 'static) {
    // Any other error means that the runtime is shutting down.
    if let Err(Ok(panic)) = tokio::task::spawn_blocking(work).await.map_err(|error| error.try_into_panic()) {
        resume_unwind(panic);
    }
}

/// `None` after a panic, which is logged.
fn catch<T>(name: &str, work: impl FnOnce() -> T) -> Option<T> {
    let work = || {
        failpoint(name);
        work()
    };
    catch_unwind(AssertUnwindSafe(work)).map_err(|panic| log_panic(name, &*panic)).ok()
}

/// As [`catch`], for a future.
async fn catch_async<T>(name: &str, work: impl Future<Output = T>) -> Option<T> {
    let mut work = pin!(work);
    let work = poll_fn(|context| {
        failpoint(name);
        work.as_mut().poll(context)
    });
    AssertUnwindSafe(work).catch_unwind().await.map_err(|panic| log_panic(name, &*panic)).ok()
}

/// The panic hook has written the place to stderr, which need not be an output of the log.
fn log_panic(name: &str, panic: &(dyn Any + Send)) {
    let text =
        panic.downcast_ref::<&str>().copied().or_else(|| panic.downcast_ref::<String>().map(String::as_str));
    tracing::error!(task = name, panic = text, "a task panicked; please report this bug");
}

/// Lets a test make the task of this name panic.
#[cfg(feature = "failpoints")]
fn failpoint(name: &str) {
    assert!(
        oxetcd_hooks::failpoints::returned("unwindTask").as_deref() != Some(name),
        "failpoint unwindTask"
    );
}

#[cfg(not(feature = "failpoints"))]
fn failpoint(_: &str) {}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::pending;
    use tokio::sync::{mpsc, oneshot};

    fn tasks() -> Tasks {
        Tasks::new(Shutdown::default(), IntCounter::new("panics", "Panics.").unwrap())
    }

    #[tokio::test]
    async fn a_panic_in_blocking_work_is_that_of_its_task() {
        let tasks = tasks();
        tasks.shutdown.fail(FatalError::ApplyEnded);
        tasks.clone().fail_on_panic("caller", blocking(|| panic!("a bug"))).await;
        assert!(
            matches!(tasks.shutdown.failure().as_deref(), Some(FatalError::Panic(name)) if name == "caller")
        );
    }

    #[tokio::test]
    async fn tasks_end_with_the_member() {
        let tasks = tasks();
        let (held, dropped) = oneshot::channel::<()>();
        tasks.essential("endless", pending().map(|()| drop(held)));
        let (sender, mut starts) = mpsc::unbounded_channel();
        tasks.monitor("endless", move || {
            sender.send(()).unwrap();
            pending()
        });
        starts.recv().await.unwrap();
        tasks.shutdown.stop();
        assert!(dropped.await.is_err() && starts.recv().await.is_none());
        assert!(tasks.shutdown.failure().is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn a_monitor_starts_again_after_growing_pauses_until_it_returns() {
        let tasks = tasks();
        let mut runs = 0;
        let (sender, mut starts) = mpsc::unbounded_channel();
        tasks.monitor("faulty", move || {
            runs += 1;
            sender.send(Instant::now()).unwrap();
            async move { assert!(runs > 12, "a bug") }
        });
        let mut times = Vec::new();
        while let Some(time) = starts.recv().await {
            times.push(time);
        }
        let pauses: Vec<_> = times.windows(2).map(|pair| pair[1] - pair[0]).collect();
        assert_eq!((pauses[0], pauses[1], pauses[11]), (FIRST_PAUSE, 2 * FIRST_PAUSE, LONGEST_PAUSE));
        assert_eq!(tasks.monitor_panics.get(), 12);
        assert!(!tasks.shutdown.is_over());
    }
}
