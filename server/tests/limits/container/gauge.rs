//! Samples the members' anonymous memory, which is what a container cannot reclaim.

use oxetcd_testkit::usage::anonymous_kib;
use std::{
    sync::{Arc, Mutex},
    thread,
    time::{Duration, Instant},
};

const SAMPLE_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Default)]
struct Samples {
    processes: Vec<u32>,
    peak_kib: u64,
}

pub(super) struct Gauge {
    samples: Arc<Mutex<Samples>>,
    began: Instant,
    /// The peak of the largest member in each phase, in MiB.
    peaks: Vec<(&'static str, u64)>,
}

impl Gauge {
    pub(super) fn start() -> Gauge {
        let samples = Arc::<Mutex<Samples>>::default();
        let shared = Arc::downgrade(&samples);
        thread::spawn(move || {
            while let Some(samples) = shared.upgrade() {
                samples.lock().unwrap().sample();
                thread::sleep(SAMPLE_INTERVAL);
            }
        });
        Gauge { samples, began: Instant::now(), peaks: Vec::new() }
    }

    /// Includes a process until it exits.
    pub(super) fn follow(&self, pid: u32) {
        self.samples.lock().unwrap().processes.push(pid);
    }

    pub(super) fn end_phase(&mut self, phase: &'static str) {
        let mut samples = self.samples.lock().unwrap();
        samples.sample();
        let peak_mib = std::mem::take(&mut samples.peak_kib) >> 10;
        assert!(peak_mib > 0, "no member was measured");
        println!("{:>5} s {peak_mib:>5} MiB  {phase}", self.began.elapsed().as_secs());
        self.peaks.push((phase, peak_mib));
    }

    pub(super) fn assert_within(&self, limit_mib: u64) {
        assert!(
            self.peaks.iter().all(|(_, mib)| *mib <= limit_mib),
            "above {limit_mib} MiB: {:?}",
            self.peaks
        );
    }
}

impl Samples {
    fn sample(&mut self) {
        self.processes
            .retain(|pid| anonymous_kib(*pid).map(|kib| self.peak_kib = self.peak_kib.max(kib)).is_ok());
    }
}
