//! Runs the doctor in a loop beside a cluster that never splits, whatever else happens to it.

use super::Doctor;
use tokio::{sync::watch, task::JoinHandle};

pub(crate) struct Lookout {
    endpoints: watch::Sender<String>,
    runs: JoinHandle<u64>,
}

impl Lookout {
    pub(crate) fn start(urls: &[String]) -> Lookout {
        let (endpoints, current) = watch::channel(urls.join(","));
        let runs = tokio::spawn(async move {
            let mut runs = 0;
            while current.has_changed().is_ok() {
                let doctor = Doctor::at(&current.borrow());
                let output = doctor.run().await;
                let report = String::from_utf8_lossy(&output.stdout);
                assert!(report.contains(" member") && !report.contains("split-brain"), "{output:?}");
                runs += 1;
            }
            runs
        });
        Lookout { endpoints, runs }
    }

    pub(crate) fn follow(&self, urls: &[String]) {
        self.endpoints.send_replace(urls.join(","));
    }

    /// Fails if a run has reported a disagreement.
    pub(crate) async fn finish(self) {
        drop(self.endpoints);
        eprintln!("the doctor saw no disagreement in {} runs", self.runs.await.expect("no false alarm"));
    }
}
