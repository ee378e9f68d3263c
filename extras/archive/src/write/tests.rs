//! Panics on the archiver's threads.

use super::*;
use oxetcd_testkit::poll;
use std::sync::atomic::{AtomicU64, Ordering};

/// A member that panics whenever the uploader asks whether it leads.
#[derive(Default)]
struct Buggy {
    calls: AtomicU64,
}

impl Source for Buggy {
    fn cluster_id(&self) -> u64 {
        1
    }

    fn is_leader(&self) -> bool {
        self.calls.fetch_add(1, Ordering::Relaxed);
        panic!("a bug")
    }

    fn catch_up(&self) -> BoxFuture<'static, Option<u64>> {
        Box::pin(async { None })
    }

    fn machine(&self) -> Arc<Machine> {
        unreachable!("no round starts")
    }

    fn view(&self) -> oxetcd_storage::Result<View> {
        Err(io::Error::other("no view").into())
    }

    fn spawn_background(&self, _: Box<dyn FnOnce() + Send>) -> io::Result<()> {
        unreachable!("no round starts")
    }

    fn announce(&self) -> BoxFuture<'static, ()> {
        Box::pin(async {})
    }
}

#[test]
fn uploader_counts_a_panic_and_restarts() {
    let dir = tempfile::tempdir().unwrap();
    let archiver = Archiver::new(Store::open(dir.path().to_str().unwrap()).unwrap(), Options::default());
    let member = Arc::new(Buggy::default());
    archiver.start(member.clone()).unwrap();
    let has_restarted = || member.calls.load(Ordering::Relaxed) >= 2;
    assert!(poll::until(Duration::from_secs(60), Duration::from_millis(10), has_restarted));
    assert!(archiver.status().failures >= 1);
    archiver.finish();
}
