//! Keeps a panic from ending a peer's task unnoticed. The member would look healthy, but never hear from that
//! peer again. A panic does not stop the member, because the peer's input may have caused it.

use futures::FutureExt;
use std::{panic::AssertUnwindSafe, time::Duration};

const RESTART_DELAY: Duration = Duration::from_secs(1);

/// Runs `work`, the task `name` of the peer `peer_id`. After a panic, logs it and returns `None`.
pub(crate) async fn catch_panic<T>(name: &str, peer_id: u64, work: impl Future<Output = T>) -> Option<T> {
    let outcome = AssertUnwindSafe(work).catch_unwind().await;
    let log = |panic: Box<dyn std::any::Any + Send>| {
        let literal = panic.downcast_ref::<&str>().copied();
        let panic = literal.or_else(|| panic.downcast_ref::<String>().map(String::as_str));
        let peer = format!("{peer_id:x}");
        tracing::error!(
            task = name,
            "remote-peer-id" = peer,
            panic,
            "a task panicked; please report this bug"
        );
    };
    outcome.map_err(log).ok()
}

/// Runs futures from `start` until one of them returns without a panic.
pub(crate) async fn restart_after_panic<F: Future<Output = ()>>(
    name: &str,
    peer_id: u64,
    mut start: impl FnMut() -> F,
) {
    while catch_panic(name, peer_id, start()).await.is_none() {
        tokio::time::sleep(RESTART_DELAY).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn task_restarts_after_a_panic_but_not_after_returning() {
        let mut runs = 0;
        let start = || {
            runs += 1;
            let is_first = runs == 1;
            async move { assert!(!is_first, "a bug") }
        };
        restart_after_panic("test", 1, start).await;
        assert_eq!(runs, 2);
    }
}
