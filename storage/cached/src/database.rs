//! Calls to the database on behalf of a read: retries, and the check that this member is still registered.

use crate::{
    Error, RecordStore,
    shared::{Control, Shared},
};
use oxetcd_datastore::{Severity, StoreError};
use oxetcd_storage::is_retrying;
use tokio::runtime::{Handle, RuntimeFlavor};

impl Shared {
    /// Runs `call` once, or until it succeeds if this thread is [`retrying`](oxetcd_storage::retrying).
    pub(crate) fn call<T>(
        &self,
        call: impl Fn(&dyn RecordStore) -> Result<T, StoreError>,
    ) -> Result<T, Error> {
        blocking(|| {
            loop {
                match self.call_once(&call) {
                    Err(Error::Store(_) | Error::Unreachable) if is_retrying() => {
                        let is_open = |control: &mut Control| !control.is_closed;
                        self.changed.wait_while_for(
                            &mut self.control.lock(),
                            is_open,
                            self.options.retry_interval(),
                        );
                    }
                    result => return result,
                }
            }
        })
    }

    fn call_once<T>(&self, call: &impl Fn(&dyn RecordStore) -> Result<T, StoreError>) -> Result<T, Error> {
        let control = self.control.lock();
        if control.is_closed {
            return Err(Error::Closed);
        }
        // Fail fast during an outage: otherwise every read would block a thread until its call times out.
        if control.is_unreachable {
            return Err(Error::Unreachable);
        }
        drop(control);
        call(&*self.store).map_err(|error| match error.severity {
            Severity::Fatal => self.fail_read(error.into()),
            Severity::Transient | Severity::Refused => error.into(),
        })
    }

    /// Checks that this member is still registered as a reader, which proves that nothing it needs has been
    /// deleted. If the registration is gone, the read fails and the next heartbeat stops the member, unless
    /// the answer came from a stale server.
    pub(crate) fn check_registered(&self) -> Result<(), Error> {
        self.call(|store| {
            let checked = self.check_session(store.session(self.options.reader)?);
            checked.map_err(|error| StoreError::new(Severity::Transient, error))
        })
    }

    fn fail_read(&self, error: Error) -> Error {
        self.fail(error);
        Error::Closed
    }
}

/// Runs `work`. On a worker of an async runtime, another thread first takes over the worker's other tasks.
#[expect(clippy::disallowed_methods, reason = "only the engine knows whether a read misses the cache")]
fn blocking<T>(work: impl FnOnce() -> T) -> T {
    // Outside a task the current handle need not be that of the runtime which drives this thread.
    let is_worker = tokio::task::try_id().is_some()
        && Handle::try_current().is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread);
    if is_worker { tokio::task::block_in_place(work) } else { work() }
}
