//! The thread that replays history to slow watchers, so that neither writers nor other watchers wait for
//! them.

use crate::tasks::Tasks;
use crossbeam_channel::{Receiver, Sender, bounded};
use oxetcd_watch::{CatchUp, History, Hub};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

/// Rounds of catching up between two checks for shutdown.
const ROUNDS: usize = 16;
/// Pause after the history could not be read.
const RETRY: Duration = Duration::from_millis(10);
/// The rate of catching up while events exceed their memory limit. The low rate leaves time to
/// disconnect the clients that are stuck.
const OVERDRAWN_BYTES_PER_S: f64 = 16e6;

/// The watch hub and its thread.
pub(crate) struct Watching {
    hub: Arc<Hub>,
    is_stopped: Arc<AtomicBool>,
    wake: Sender<()>,
}

impl Watching {
    /// Creates a hub over `history`, and starts the thread that serves its lagging watchers.
    ///
    /// # Errors
    /// When no thread can be started.
    pub(crate) fn start(tasks: &Tasks, history: Arc<dyn History>) -> std::io::Result<Watching> {
        let (wake, wakes) = bounded(1);
        let waker = wake.clone();
        let hub = Hub::new(history, move || {
            // If the channel is full, a wake-up is already pending.
            let _ = waker.try_send(());
        });
        let is_stopped = Arc::new(AtomicBool::new(false));
        let thread_hub = hub.clone();
        let thread_is_stopped = is_stopped.clone();
        tasks.essential_thread("watch", move || catch_up(&thread_hub, &wakes, &thread_is_stopped))?;
        Ok(Watching { hub, is_stopped, wake })
    }

    /// The hub.
    pub(crate) fn hub(&self) -> &Arc<Hub> {
        &self.hub
    }
}

/// Stops the thread without waiting for it.
impl Drop for Watching {
    fn drop(&mut self) {
        self.is_stopped.store(true, Ordering::Release);
        let _ = self.wake.try_send(());
    }
}

fn catch_up(hub: &Hub, wakes: &Receiver<()>, is_stopped: &AtomicBool) {
    let throttle =
        |bytes: usize| std::thread::sleep(Duration::from_secs_f64(bytes as f64 / OVERDRAWN_BYTES_PER_S));
    while !is_stopped.load(Ordering::Acquire) {
        match hub.catch_up_with_pauses(ROUNDS, &throttle) {
            CatchUp::More => {}
            CatchUp::Failed => std::thread::sleep(RETRY),
            CatchUp::Idle => {
                if wakes.recv().is_err() {
                    return;
                }
            }
        }
    }
}
