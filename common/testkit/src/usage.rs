//! The resource usage of a process and of the machine, from `/proc`. Other systems than Linux report
//! `Unsupported`.

use std::{io, time::Duration};

/// A thread's scheduler statistics.
#[derive(Clone, Debug)]
pub struct ThreadTimes {
    /// The thread's name.
    pub name: String,
    /// Time on a core.
    pub running: Duration,
    /// Time spent runnable, waiting for a core.
    pub waiting: Duration,
}

/// Defines functions whose bodies use `procfs` and return its result.
macro_rules! from_proc {
    ($($(#[$doc:meta])* pub fn $name:ident($($pid:ident)?) -> $result:ty $body:block)*) => {$(
        $(#[$doc])*
        pub fn $name($($pid: u32)?) -> io::Result<$result> {
            #[cfg(target_os = "linux")]
            {
                let read = || -> procfs::ProcResult<$result> {
                    $(let $pid = procfs::process::Process::new($pid.cast_signed())?;)?
                    $body
                };
                read().map_err(io::Error::other)
            }
            #[cfg(not(target_os = "linux"))]
            {
                $(let _ = $pid;)?
                Err(io::ErrorKind::Unsupported.into())
            }
        }
    )*};
}

#[cfg(target_os = "linux")]
use procfs::{Current, ProcError, process::ClearRefs};

from_proc! {
    /// The CPU time that a process has used, user and system.
    pub fn cpu_time(process) -> Duration {
        let stat = process.stat()?;
        Ok(Duration::from_micros((stat.utime + stat.stime) * 1_000_000 / procfs::ticks_per_second()))
    }

    /// As [`cpu_time`], with that of all descendants that were waited for.
    pub fn cpu_time_with_children(process) -> Duration {
        let stat = process.stat()?;
        let ticks = stat.utime + stat.stime + (stat.cutime + stat.cstime).cast_unsigned();
        Ok(Duration::from_micros(ticks * 1_000_000 / procfs::ticks_per_second()))
    }

    /// The resident set size, in KiB.
    pub fn resident_kib(process) -> u64 {
        process.status()?.vmrss.ok_or(ProcError::Incomplete(None))
    }

    /// The anonymous part of the resident set, in KiB.
    pub fn anonymous_kib(process) -> u64 {
        process.status()?.rssanon.ok_or(ProcError::Incomplete(None))
    }

    /// The peak resident set size since [`reset_peak`], in KiB.
    pub fn peak_resident_kib(process) -> u64 {
        process.status()?.vmhwm.ok_or(ProcError::Incomplete(None))
    }

    /// Resets the peak resident set size to the current one.
    pub fn reset_peak(process) -> () {
        process.clear_refs(ClearRefs::PeakRSS)
    }

    /// The number of write system calls.
    pub fn write_calls(process) -> u64 {
        Ok(process.io()?.syscw)
    }

    /// The bytes that a process has caused to be written to disks.
    pub fn written_bytes(process) -> u64 {
        Ok(process.io()?.write_bytes)
    }

    /// The times of each thread. Threads that exit during the call are left out.
    pub fn thread_times(process) -> Vec<ThreadTimes> {
        let times = process.tasks()?.flatten().filter_map(|task| {
            let name = task.stat().ok()?.comm;
let times = task.schedstat().ok()?;
            let [running, waiting] = [times.sum_exec_runtime, times.run_delay].map(Duration::from_nanos);
            Some(ThreadTimes { name, running, waiting })
        });
        Ok(times.collect())
    }

    /// The memory that is available to new processes, in KiB.
    pub fn available_memory_kib() -> u64 {
        Ok(procfs::Meminfo::current()?.mem_available.ok_or(ProcError::Incomplete(None))? >> 10)
    }

    /// The one-minute load average.
    pub fn load_average() -> f32 {
        Ok(procfs::LoadAverage::current()?.one)
    }

    /// The processor's model name, if the kernel reports one.
    pub fn cpu_model() -> Option<String> {
        Ok(procfs::CpuInfo::current()?.model_name(0).map(str::to_owned))
    }
}
