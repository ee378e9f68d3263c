//! Runs futures on the calling thread, which may belong to another runtime.

use crate::error::{Error, Result};
use std::{
    pin::pin,
    sync::Arc,
    task::{Context, Poll, Wake, Waker},
    thread::{self, Thread},
};
use tokio::{
    runtime::{Builder, Handle, Runtime},
    sync::watch,
    task::coop::unconstrained,
};

/// One background thread delivers socket events and timers; callers do the I/O and the decoding themselves.
pub(super) struct Executor {
    runtime: Option<Runtime>,
    handle: Handle,
    closed: watch::Sender<bool>,
}

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

impl Executor {
    pub(super) fn new() -> Result<Executor> {
        let runtime =
            Builder::new_multi_thread().worker_threads(1).thread_name("postgres").enable_all().build();
        let runtime = runtime.map_err(Error::Runtime)?;
        Ok(Executor {
            handle: runtime.handle().clone(),
            runtime: Some(runtime),
            closed: watch::Sender::new(false),
        })
    }

    /// Blocks until `call` is done or the executor is closed. tokio's own `block_on` panics inside a runtime.
    pub(super) fn block_on<T>(&self, call: impl Future<Output = Result<T>>) -> Result<T> {
        let _entered = self.handle.enter();
        let mut closed = self.closed.subscribe();
        // The calling task cannot yield, so its cooperative budget would never be refilled.
        let mut call = pin!(unconstrained(async {
            tokio::select! {
                biased;
                _ = closed.wait_for(|closed| *closed) => Err(Error::Closed),
                result = call => result,
            }
        }));
        let waker = Waker::from(Arc::new(Unpark(thread::current())));
        loop {
            match call.as_mut().poll(&mut Context::from_waker(&waker)) {
                Poll::Ready(result) => return result,
                Poll::Pending => thread::park(),
            }
        }
    }

    /// Fails the running calls and all later ones.
    pub(super) fn close(&self) {
        self.closed.send_replace(true);
    }
}

impl Drop for Executor {
    fn drop(&mut self) {
        // A plain drop panics inside another runtime.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
