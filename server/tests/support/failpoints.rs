//! Stops one side of a race at a failure point, while the test runs the other side.

use oxetcd_testkit::{free_address, http::http, poll};
use std::time::Duration;

/// The control of one member's failure points.
pub(crate) struct Failpoints {
    /// The value for the member's `GOFAIL_HTTP`.
    pub(crate) address: String,
}

impl Failpoints {
    pub(crate) fn new() -> Self {
        Failpoints { address: free_address().to_string() }
    }

    /// Makes every thread that reaches `point` wait there.
    pub(crate) fn pause(&self, point: &str) {
        assert_eq!(http(&self.address, "PUT", &format!("/{point}"), "pause").status, 204);
    }

    /// Makes the task or thread of this name panic, and no other.
    pub(crate) fn unwind(&self, task: &str) {
        assert_eq!(http(&self.address, "PUT", "/unwindTask", &format!("return(\"{task}\")")).status, 204);
    }

    /// Waits until a thread has stopped at `point`.
    pub(crate) async fn reached(&self, point: &str) {
        let is_hit = async || http(&self.address, "GET", &format!("/{point}/count"), "").body != "0";
        let is_reached = poll::until_async(Duration::from_secs(120), Duration::from_millis(5), is_hit).await;
        assert!(is_reached, "{point} is not reached");
    }

    pub(crate) fn resume(&self, point: &str) {
        assert_eq!(http(&self.address, "DELETE", &format!("/{point}"), "").status, 204);
    }
}
