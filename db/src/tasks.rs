//! Runs the tasks of `Kv::spawn`, each on a thread of its own.
//!
//! A task may be tokio code, so its thread needs the context of a runtime. The caller's runtime will not do.
//! The caller may block that runtime while it waits for the task, or shut it down while a session goes on. So
//! the process has one runtime for this purpose, which starts with the first task.

use crate::block_on;
use futures::future::{self, BoxFuture};
use std::{sync::LazyLock, thread};
use tokio::runtime::{Builder, Handle};

/// `None` if the system has refused a thread or a descriptor. The tasks of sessions and locks need no runtime.
static RUNTIME: LazyLock<Option<Handle>> = LazyLock::new(|| {
    // This enables only the drivers that the program's own features of tokio include.
    let runtime = Builder::new_current_thread().enable_all().build().ok()?;
    let handle = runtime.handle().clone();
    let driver = thread::Builder::new().name("oxetcd-db-tokio".to_owned());
    driver.spawn(move || runtime.block_on(future::pending::<()>())).ok()?;
    Some(handle)
});

pub(crate) fn spawn(work: BoxFuture<'static, ()>) {
    thread::spawn(move || {
        let _context = RUNTIME.as_ref().map(Handle::enter);
        block_on(work);
    });
}
