//! Waits for a future or a signal on the calling thread. No future of this crate needs a runtime.

use parking_lot::{Condvar, Mutex};
use std::{
    pin::pin,
    sync::Arc,
    task::{Context, Poll, Wake, Waker},
    time::Instant,
};

/// The future's output, or `None` once `deadline` has passed.
///
/// Does not use thread parking: a nested blocking call would consume the outer wait's wake-up.
pub(crate) fn wait<T>(future: impl Future<Output = T>, deadline: Option<Instant>) -> Option<T> {
    let signal = Arc::new(Signal::default());
    let waker = Waker::from(signal.clone());
    let mut future = pin!(future);
    loop {
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
            return Some(output);
        }
        if deadline.is_some_and(|deadline| deadline <= Instant::now()) {
            return None;
        }
        signal.wait(deadline);
    }
}

/// Runs a future of this crate, such as a lock's, on the calling thread: for programs without an async
/// runtime.
pub fn block_on<T>(future: impl Future<Output = T>) -> T {
    wait(future, None).expect("there is no deadline")
}

/// Wakes one thread. A signal that is raised while the thread works ends its next wait.
#[derive(Default)]
pub(crate) struct Signal {
    is_raised: Mutex<bool>,
    raised: Condvar,
}

impl Signal {
    pub(crate) fn raise(&self) {
        *self.is_raised.lock() = true;
        self.raised.notify_one();
    }

    pub(crate) fn wait(&self, deadline: Option<Instant>) {
        let mut is_raised = self.is_raised.lock();
        match deadline {
            _ if *is_raised => {}
            Some(deadline) => _ = self.raised.wait_until(&mut is_raised, deadline),
            None => self.raised.wait(&mut is_raised),
        }
        *is_raised = false;
    }
}

impl Wake for Signal {
    fn wake(self: Arc<Self>) {
        self.raise();
    }
}
