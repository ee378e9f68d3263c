//! Long-running work, on background threads that do not delay requests.
//!
//! A scan of the whole store occupies a core for a second, which would block a runtime worker. So each such
//! job gets a thread of a pool, and few run at a time.

use crate::{Error, tasks};
use std::{
    panic::{AssertUnwindSafe, catch_unwind, resume_unwind},
    sync::{Arc, LazyLock},
    time::Duration,
};
use tokio::{
    runtime::{Builder, Runtime},
    sync::Semaphore,
};

/// Maximum number of concurrent background jobs.
const JOBS: usize = 2;

/// An async worker encodes or decodes a message with up to this many items itself.
const SMALL_ITEMS: usize = 4096;

/// Nice increment for low-priority work.
const NICE_LOW_PRIORITY: i32 = 10;
/// Nice increment for work that a client waits for: threads that wake up run first, but next to CPU-bound
/// threads it still gets a third of their share.
const NICE_REQUEST: i32 = 5;

/// An idle thread of the pool exits after this time, and gives up its memory.
const KEEP_ALIVE: Duration = Duration::from_millis(500);

/// The pool of background threads: a runtime of which only the blocking threads are used. It is separate from
/// the member's runtime, whose threads must keep their priority.
static POOL: LazyLock<Option<Runtime>> = LazyLock::new(|| {
    let mut pool = Builder::new_current_thread();
    pool.thread_name("background").thread_keep_alive(KEEP_ALIVE);
    pool.on_thread_start(|| lower_priority(NICE_REQUEST)).build().ok()
});

static JOB_PERMITS: LazyLock<Semaphore> = LazyLock::new(|| Semaphore::new(JOBS));

/// Runs `work` on a new low-priority thread. It does not count against the job limit, as it mostly waits.
///
/// # Errors
/// If the thread cannot be spawned.
pub(crate) fn with_low_priority(name: &str, work: impl FnOnce() + Send + 'static) -> std::io::Result<()> {
    tasks::job_thread(name, move || {
        take_low_priority();
        work();
    })?;
    Ok(())
}

/// Gives the current thread a low priority.
pub(crate) fn take_low_priority() {
    lower_priority(NICE_LOW_PRIORITY);
}

/// Makes the current thread nicer than the main thread, which has the operator's value, by `increment`. A
/// failure is harmless.
///
/// Does nothing unless the thread is known to have no seccomp filter: a filter may kill the process for
/// `setpriority`, and cannot be asked beforehand.
#[cfg(target_os = "linux")]
fn lower_priority(increment: i32) {
    use rustix::process::{getpid, getpriority_process, setpriority_process};
    let status = std::fs::read_to_string("/proc/thread-self/status").unwrap_or_default();
    // On Linux a thread id selects only that thread.
    let thread = Some(rustix::thread::gettid());
    if status.lines().any(|line| line == "Seccomp:\t0")
        && let Ok(of_main) = getpriority_process(Some(getpid()))
        && let Ok(inherited) = getpriority_process(thread)
    {
        // The kernel caps the value at 19.
        let _ = setpriority_process(thread, inherited.max(of_main + increment));
    }
}

#[cfg(not(target_os = "linux"))]
fn lower_priority(_increment: i32) {}

/// Runs `work` as a background job. `None` if it panicked or no thread could be spawned.
pub(crate) async fn run<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    let permit = JOB_PERMITS.acquire().await.ok()?;
    // The work outlives a cancelled caller, and so must its permit.
    on_thread(move || {
        let _permit = permit;
        work()
    })
    .await
}

/// Runs `work` on another thread at once; the caller limits concurrency. `None` as for [`run`].
pub(crate) async fn on_thread<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    let pool = POOL.as_ref()?;
    // tokio panics if the system refuses a thread.
    catch_unwind(AssertUnwindSafe(|| pool.spawn_blocking(work))).ok()?.await.ok()
}

/// As [`on_thread`], but `work` can end early. It is given a function that unwinds the thread if this future
/// has been dropped. `work` must call that function only where it holds no lock and has changed no shared
/// state.
pub(crate) async fn cancellable<T: Send + 'static>(
    work: impl FnOnce(&dyn Fn()) -> T + Send + 'static,
) -> Option<T> {
    let caller = Arc::new(());
    let watched = Arc::downgrade(&caller);
    let end_if_cancelled = move || {
        if cfg!(panic = "unwind") && watched.strong_count() == 0 {
            // Unlike `panic!`, this does not run the panic hook.
            resume_unwind(Box::new(()));
        }
    };
    on_thread(move || work(&end_if_cancelled)).await
}

/// Runs `work` on a thread that serves no connections. The caller limits concurrency.
///
/// # Errors
/// [`Error::Stopped`] if `work` panicked or no thread could be spawned.
pub async fn offload<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, Error> {
    on_thread(work).await.ok_or(Error::Stopped)
}

/// Encodes or decodes a message of `items` keys or leases: on another thread, unless they are few.
///
/// # Errors
/// As [`offload`].
pub async fn offload_unless_small<T: Send + 'static>(
    items: usize,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Error> {
    if items <= SMALL_ITEMS { Ok(work()) } else { Box::pin(offload(work)).await }
}

/// Evaluates a failpoint without blocking the runtime.
#[cfg(feature = "failpoints")]
pub async fn failpoint(name: &'static str) {
    if oxetcd_hooks::failpoints::is_set(name) {
        on_thread(move || oxetcd_hooks::failpoints::hit(name)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::sync::mpsc;

    #[tokio::test]
    async fn cancellable_work_ends_with_its_caller_and_not_before() {
        let (sender, mut steps) = mpsc::channel(1);
        let mut endless = Box::pin(cancellable(move |end_if_cancelled| {
            while sender.blocking_send(()).is_ok() {
                end_if_cancelled();
            }
        }));
        for _ in 0..10 {
            tokio::select! { _ = &mut endless => panic!("it has ended"), Some(()) = steps.recv() => {} }
        }
        drop(endless);
        let mut late_steps = 0;
        while steps.recv().await.is_some() {
            late_steps += 1;
            assert!(late_steps <= 2);
        }
    }
}
