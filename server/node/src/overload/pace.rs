//! Paces long-running work: time slices, with pauses between them while other clients are active.
//!
//! The kernel runs a busy thread for milliseconds at a time, which delays threads that wake up, and a
//! request crosses several threads. With sub-millisecond slices and equally long pauses, the work takes
//! twice as long under load, and no thread waits for more than a slice.
//!
//! Slices are measured in CPU time. Time for which the thread was preempted counts as a pause, so on a busy machine it
//! does not yield twice.
//!
//! Other clients count as active for a while after their last call: at a thousand calls per second most slices see
//! none, yet the next call would be delayed if the work did not pause.

use super::{Admission, ClientId, cores::Scheduled};
use std::{
    cell::{Cell, RefCell},
    time::{Duration, Instant},
};

/// The length of a slice, in CPU time.
const SLICE: Duration = Duration::from_micros(250);
/// How long a large read keeps its core while others wait for one, in wall clock time.
const QUANTUM: Duration = Duration::from_millis(4);
/// The least time between two readings of the CPU time.
const CHECK_INTERVAL: Duration = Duration::from_micros(50);
/// Other clients count as active for this long after a call.
const ACTIVE_FOR: Duration = Duration::from_millis(20);
/// The longest pause.
const MAX_PAUSE: Duration = Duration::from_millis(5);
/// The most excess idle time that is credited to later slices.
const MAX_CREDIT: Duration = Duration::from_micros(500);

/// A thread's wall clock and CPU time.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Moment {
    /// Wall clock time since an arbitrary origin.
    pub(super) clock: Duration,
    /// CPU time that the thread has used.
    pub(super) cpu_time: Duration,
}

/// Decides when and how long to pause. Reads no clock.
#[derive(Debug)]
pub(super) struct Pace {
    slice_began: Moment,
    /// Idle time in excess of the required pauses.
    credit: Duration,
    calls: u64,
    /// When new calls were last observed.
    called: Option<Duration>,
}

impl Pace {
    /// Work that begins at `now`, when the count of all clients' calls is `calls`.
    pub(super) fn begin(now: Moment, calls: u64) -> Self {
        Pace { slice_began: now, credit: Duration::ZERO, calls, called: None }
    }

    /// The pause that is due at `now`, if any. `calls` is evaluated only at the end of a slice.
    pub(super) fn rest(&mut self, now: Moment, calls: impl FnOnce() -> u64) -> Option<Duration> {
        let cpu_time = now.cpu_time.saturating_sub(self.slice_began.cpu_time);
        if cpu_time < SLICE {
            return None;
        }
        let calls = calls();
        if std::mem::replace(&mut self.calls, calls) != calls {
            self.called = Some(now.clock);
        }
        let others_active = self.called.is_some_and(|called| now.clock.saturating_sub(called) < ACTIVE_FOR);
        // Time off the CPU: the thread was preempted or overslept.
        let idle = now.clock.saturating_sub(self.slice_began.clock).saturating_sub(cpu_time) + self.credit;
        let rest = if others_active { cpu_time.saturating_sub(idle).min(MAX_PAUSE) } else { Duration::ZERO };
        self.credit = idle.saturating_sub(cpu_time).min(MAX_CREDIT);
        self.slice_began = Moment { clock: now.clock + rest, ..now };
        (rest > Duration::ZERO).then_some(rest)
    }
}

/// Paces the current thread by sleeping.
pub struct Pacer<'a> {
    admission: &'a Admission,
    pace: RefCell<Pace>,
    next_check: Cell<Duration>,
    /// For a large read: its place in the run queue.
    core: Option<RefCell<Scheduled<'a>>>,
}

impl<'a> Pacer<'a> {
    /// Starts pacing work on the current thread.
    pub fn begin(admission: &'a Admission) -> Self {
        // Otherwise each part of a multi-part job would start as if the member were idle.
        let called = *admission.calls_seen.lock();
        let pace = RefCell::new(Pace { called, ..Pace::begin(moment(admission.began), admission.calls()) });
        Pacer { admission, pace, next_check: Cell::default(), core: None }
    }

    /// As [`Pacer::begin`], for a large read of `client`: it also takes turns on the cores. Blocks until the first one.
    pub(crate) fn for_read(admission: &'a Admission, client: ClientId) -> Self {
        let core = Some(RefCell::new(admission.cores.enter(client)));
        Pacer { core, ..Pacer::begin(admission) }
    }

    /// Sleeps if a pause is due. Call it at least every few dozen microseconds of work.
    pub fn pause(&self) {
        // Unlike CPU time, the wall clock needs no system call.
        let clock = self.admission.began.elapsed();
        if clock < self.next_check.get() {
            return;
        }
        self.next_check.set(clock + CHECK_INTERVAL);
        let rest = self.pace.borrow_mut().rest(moment(self.admission.began), || self.admission.calls());
        if let Some(rest) = rest {
            *self.admission.calls_seen.lock() = self.pace.borrow().called;
            std::thread::sleep(rest);
        }
        if let Some(core) = self.core.as_ref().filter(|core| core.borrow().turn_length() >= QUANTUM) {
            core.borrow_mut().yield_core();
        }
    }
}

/// Measures the time for which the current thread does not run.
pub(crate) struct OffCpu {
    began: Instant,
    last: Moment,
}

impl OffCpu {
    pub(crate) fn start() -> Self {
        let began = Instant::now();
        OffCpu { began, last: moment(began) }
    }

    /// That time since the start or the last call.
    pub(crate) fn lap(&mut self) -> Duration {
        let last = std::mem::replace(&mut self.last, moment(self.began));
        self.last
            .clock
            .saturating_sub(last.clock)
            .saturating_sub(self.last.cpu_time.saturating_sub(last.cpu_time))
    }
}

/// The current thread's times, with the wall clock measured from `began`.
fn moment(began: Instant) -> Moment {
    let clock = began.elapsed();
    #[cfg(target_os = "linux")]
    let cpu_time = {
        let time = rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
        Duration::new(time.tv_sec.unsigned_abs(), u32::try_from(time.tv_nsec).unwrap_or(0))
    };
    // On other systems, preempted time counts as work.
    #[cfg(not(target_os = "linux"))]
    let cpu_time = clock;
    Moment { clock, cpu_time }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The simulated load.
    struct Around {
        /// Interval between other clients' calls.
        call_us: u128,
        /// When their calls stop.
        calls_until: Duration,
        /// Preemption per step.
        taken: Duration,
        /// Oversleep per pause.
        overslept: Duration,
    }

    const ALONE: Around = Around {
        call_us: 1_000,
        calls_until: Duration::ZERO,
        taken: Duration::ZERO,
        overslept: Duration::ZERO,
    };
    const BESIDE: Around = Around { calls_until: Duration::MAX, ..ALONE };

    /// Works for `total` in steps of 50 us. Returns the rests.
    fn work(total: Duration, around: &Around) -> Vec<Duration> {
        let step = us(50);
        let (mut now, mut rests) = (Moment::default(), Vec::new());
        let mut pace = Pace::begin(now, 0);
        while now.cpu_time < total {
            now.clock += step + around.taken;
            now.cpu_time += step;
            let calls = || (now.clock.min(around.calls_until).as_micros() / around.call_us) as u64;
            if let Some(rest) = pace.rest(now, calls) {
                now.clock += rest + around.overslept;
                rests.push(rest);
            }
        }
        rests
    }

    const fn us(us: u64) -> Duration {
        Duration::from_micros(us)
    }

    #[test]
    fn alone_it_never_rests() {
        assert!(work(us(1_000_000), &ALONE).is_empty());
    }

    #[test]
    fn beside_others_it_rests_for_as_long_as_it_works() {
        let rests = work(us(100_000), &Around { call_us: 100, ..BESIDE });
        assert_eq!(rests.len(), 400, "once a slice");
        assert_eq!(rests.iter().sum::<Duration>(), us(100_000));
    }

    #[test]
    fn others_who_call_less_often_than_once_a_slice_are_there_all_the_time() {
        let rests = work(us(100_000), &Around { call_us: 5_000, ..BESIDE });
        // Until the first call it is alone.
        assert!(rests.len() >= 380, "{}", rests.len());
    }

    #[test]
    fn once_they_have_gone_it_works_on() {
        let rests = work(us(500_000), &Around { calls_until: us(100_000), ..BESIDE });
        let rested: Duration = rests.iter().sum();
        assert!(rested > us(40_000) && rested < us(70_000), "{rested:?}");
    }

    #[test]
    fn who_is_not_let_to_the_processor_rests_the_less() {
        let half = work(us(100_000), &Around { call_us: 100, taken: us(25), ..BESIDE });
        assert_eq!(half.iter().sum::<Duration>(), us(50_000));
        assert!(work(us(100_000), &Around { taken: us(50), ..BESIDE }).is_empty());
    }

    #[test]
    fn rests_that_last_too_long_count_for_what_follows_but_not_for_ever() {
        let rests = work(us(100_000), &Around { overslept: us(500), ..BESIDE });
        // Of three slices one rests.
        assert!((130..=136).contains(&rests.len()), "{}", rests.len());
        let rests = work(us(100_000), &Around { overslept: us(50_000), ..BESIDE });
        assert!(rests.len() >= 40, "{}", rests.len());
    }
}
