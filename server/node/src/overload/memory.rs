//! The memory budget: its default, and how it is divided.
//!
//! The parts are fixed, so that none can starve another: a full write buffer never keeps a response from
//! leaving.

use oxetcd_config::Config;
use oxetcd_hooks::Limit;
use std::path::{Path, PathBuf};

/// The default is this fraction of the available memory. The rest is for the key index, caches and the
/// allocator's slack.
const DEFAULT_DIVISOR: u64 = 4;
/// The default where the available memory is unknown.
const FALLBACK_BYTES: u64 = 1 << 30;
/// A smaller budget is raised to this.
const MIN_BYTES: u64 = 16 << 20;
/// The cap on the write buffer. When the buffer is full, all writes wait until the engine has stored its
/// content, so a larger buffer means longer stalls: this much takes half a second at 125 MB/s.
const MAX_WRITE_BUFFER_BYTES: usize = 64 << 20;
/// The cap on queued events. More would only add delay.
const MAX_EVENTS_BYTES: usize = 256 << 20;
/// The budget that justifies one more async worker and one more thread for long reads. Between them, they
/// keep several megabytes in buffers and in the allocator's per-thread heaps.
const BYTES_PER_THREAD: usize = 32 << 20;
/// The minimum number of threads. With fewer, one slow request would block all others.
const MIN_THREADS: usize = 2;

/// The number of async workers for clients. Tokio's own variable overrides it.
pub fn async_workers(config: &Config) -> usize {
    let given = std::env::var("TOKIO_WORKER_THREADS").ok().and_then(|count| count.parse().ok());
    given.unwrap_or_else(|| MemoryBudget::of(config).threads()).max(MIN_THREADS)
}

/// The memory for work in flight.
#[derive(Clone, Copy, Debug)]
pub struct MemoryBudget {
    pub(crate) total_bytes: usize,
}

impl MemoryBudget {
    /// A budget of `given_bytes`, or else a share of what this process may use.
    pub(crate) fn new(given_bytes: Option<u64>) -> Self {
        let available = || available_bytes(&|path| std::fs::read_to_string(path).ok());
        let bytes = given_bytes.or_else(|| Some(available()? / DEFAULT_DIVISOR)).unwrap_or(FALLBACK_BYTES);
        // Sums of a few parts must not overflow.
        let bytes = bytes.clamp(MIN_BYTES, (usize::MAX / 4) as u64);
        MemoryBudget { total_bytes: bytes as usize }
    }

    /// The budget of a member with these settings.
    pub fn of(config: &Config) -> Self {
        MemoryBudget::new(config.limits.memory_budget_bytes)
    }

    /// The number of async workers, and also of threads for long reads.
    pub(crate) fn threads(self) -> usize {
        self.threads_on(std::thread::available_parallelism().map_or(1, usize::from))
    }

    fn threads_on(self, cores: usize) -> usize {
        cores.min(self.total_bytes / BYTES_PER_THREAD).max(MIN_THREADS)
    }

    /// The number of threads for reads of a few uncached records. They wait for the disk, so the cores do not
    /// limit them.
    pub(crate) fn small_read_threads(self) -> usize {
        (self.total_bytes / BYTES_PER_THREAD).clamp(4, 32)
    }

    /// The most that an engine's cache takes by default, in addition to the budget.
    pub fn cache_bytes(self) -> usize {
        self.total_bytes / 2
    }

    /// The memory for requests until they are answered, and for responses until they are sent. Watch streams
    /// have a separate allowance of the same size.
    pub(crate) fn connections_bytes(self) -> usize {
        self.total_bytes / 2
    }

    /// The memory for the scattered records that one large read fetches together. Larger parts take fewer
    /// passes over the engine.
    pub(crate) fn part_bytes(self) -> usize {
        (self.total_bytes / 32).clamp(16 << 20, 64 << 20)
    }

    /// The least that a large response reads at a time. It holds about three times as much, however slow its
    /// client is.
    pub(crate) fn min_part_bytes(self) -> usize {
        Limit::ResponsePartBytes.cap((self.total_bytes / 1024).clamp(64 << 10, 1 << 20))
    }

    /// The number of long reads that may have given up their thread, each with a part and the space to sort
    /// it.
    pub(crate) fn suspended_reads(self) -> usize {
        (self.total_bytes / (4 * self.part_bytes())).clamp(4, 32)
    }

    /// The memory for entries from the leader that are not applied yet. It equals the share for connections,
    /// which holds the same writes as requests on the leader.
    pub(crate) fn follower_backlog_bytes(self) -> usize {
        self.connections_bytes()
    }

    /// The most memory that the sorts of one request may take. The default budget is a quarter of the
    /// available memory, and this is the other three quarters.
    pub(crate) fn max_sort_bytes(self) -> usize {
        self.total_bytes * (DEFAULT_DIVISOR as usize - 1)
    }

    /// The memory for applied changes that the engine does not have yet.
    pub fn write_buffer_bytes(self) -> usize {
        Limit::WriteBufferBytes.cap((self.total_bytes / 4).min(MAX_WRITE_BUFFER_BYTES))
    }

    /// The memory for events that watch streams have not sent yet.
    pub(crate) fn events_bytes(self) -> usize {
        (self.total_bytes / 8).min(MAX_EVENTS_BYTES)
    }

    /// The memory for applied entries that followers may need. Older ones are read from the WAL.
    pub(crate) fn log_bytes(self) -> usize {
        Limit::LogMemoryBytes.cap(self.total_bytes / 8)
    }
}

/// The least of physical memory and the limits of this process's cgroup and its ancestors.
fn available_bytes(read: &dyn Fn(&Path) -> Option<String>) -> Option<u64> {
    let text = |path: &str| read(Path::new(path)).unwrap_or_default();
    let physical = kib_field(&text("/proc/meminfo"), "MemTotal:");
    let files = limit_files(&text("/proc/self/cgroup"), &text("/proc/self/mountinfo"));
    // An unlimited cgroup shows `max` in cgroup v2, and a huge number in v1.
    files.iter().filter_map(|file| read(file)?.trim().parse().ok()).chain(physical).min()
}

/// The memory that this process can still take before the kernel kills it or a neighbour; `None` where that
/// is unknown.
pub fn free_memory_bytes() -> Option<u64> {
    free_bytes(&|path| std::fs::read_to_string(path).ok())
}

fn free_bytes(read: &dyn Fn(&Path) -> Option<String>) -> Option<u64> {
    let text = |path: &str| read(Path::new(path)).unwrap_or_default();
    let in_cgroup = |file: &PathBuf| {
        let limit: u64 = read(file)?.trim().parse().ok()?;
        let stat = read(&file.with_file_name("memory.stat")).unwrap_or_default();
        // The page cache can be reclaimed, so it does not count. The first names are those of cgroup v1.
        let used = [["total_rss", "anon"], ["total_shmem", "shmem"]]
            .map(|names| names.iter().find_map(|name| field(&stat, name)).unwrap_or(0));
        Some(used.into_iter().fold(limit, u64::saturating_sub))
    };
    let files = limit_files(&text("/proc/self/cgroup"), &text("/proc/self/mountinfo"));
    files.iter().filter_map(in_cgroup).chain(kib_field(&text("/proc/meminfo"), "MemAvailable:")).min()
}

/// The most resident memory that this process has had.
pub fn peak_memory_bytes() -> Option<u64> {
    kib_field(&std::fs::read_to_string("/proc/self/status").ok()?, "VmHWM:")
}

/// The number after the word `name` in one of the kernel's tables.
fn field(table: &str, name: &str) -> Option<u64> {
    table.split_whitespace().skip_while(|word| *word != name).nth(1)?.parse().ok()
}

/// A [`field`] in KiB, as bytes.
fn kib_field(table: &str, name: &str) -> Option<u64> {
    field(table, name)?.checked_mul(1024)
}

/// The files that may hold a limit, from the process's cgroup up to each mount point.
fn limit_files(cgroups: &str, mounts: &str) -> Vec<PathBuf> {
    let has_memory = |list: &str| list.split(',').any(|name| name == "memory");
    let mut files = Vec::new();
    for (mount, filesystem) in mounts.lines().filter_map(|line| line.split_once(" - ")) {
        let mount: Vec<_> = mount.split(' ').collect();
        let filesystem: Vec<_> = filesystem.split(' ').collect();
        let ([_, _, _, root, point, ..], [kind, _, options]) = (&mount[..], &filesystem[..]) else {
            continue;
        };
        let (is_v2, names): (bool, &[&str]) = match *kind {
            "cgroup2" => (true, &["memory.max", "memory.high"]),
            "cgroup" if has_memory(options) => (false, &["memory.limit_in_bytes"]),
            _ => continue,
        };
        let own = cgroups.lines().find_map(|line| {
            let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
            (if is_v2 { controllers.is_empty() } else { has_memory(controllers) }).then_some(path)
        });
        // A container's mount begins at its own cgroup.
        let below = own.and_then(|own| Path::new(own).strip_prefix(root).ok()).unwrap_or(Path::new(""));
        for cgroup in below.ancestors() {
            files.extend(names.iter().map(|name| Path::new(point).join(cgroup).join(name)));
        }
    }
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    fn available(cgroup: &str, mount: &str, limits: &[(&str, &str)]) -> Option<u64> {
        let proc = [
            ("/proc/meminfo", "MemTotal:   8 kB\n"),
            ("/proc/self/cgroup", cgroup),
            ("/proc/self/mountinfo", mount),
        ];
        available_bytes(&|path| {
            proc.iter()
                .chain(limits)
                .find(|(name, _)| Path::new(name) == path)
                .map(|(_, text)| (*text).to_owned())
        })
    }

    #[test]
    fn free_memory_is_the_limit_less_what_cannot_be_reclaimed() {
        let files = [
            ("/proc/meminfo", "MemTotal: 90 kB\nMemAvailable: 8 kB\n"),
            ("/proc/self/mountinfo", "1 2 0:3 / /cg rw - cgroup2 cgroup2 rw"),
            ("/cg/memory.max", "5000\n"),
            ("/cg/memory.stat", "anon 1000\nfile 3000\nshmem 200\n"),
        ];
        for (count, expected) in [(0, None), (1, Some(8192)), (4, Some(3800))] {
            let find = |path: &Path| files[..count].iter().find(|(name, _)| Path::new(name) == path);
            assert_eq!(free_bytes(&|path| find(path).map(|(_, text)| (*text).to_owned())), expected);
        }
    }

    #[test]
    fn threads_follow_the_budget_and_the_cores() {
        let threads = |mib: u64, cores| MemoryBudget::new(Some(mib << 20)).threads_on(cores);
        assert_eq!([threads(16, 64), threads(256, 64), threads(4096, 64), threads(4096, 1)], [2, 8, 64, 2]);
    }

    #[test]
    fn the_lowest_limit_of_any_ancestor_counts() {
        let v2 = "30 20 0:26 / /cg rw shared:4 - cgroup2 cgroup2 rw,nsdelegate";
        let nested = [("/cg/pod/app/memory.max", "max\n"), ("/cg/pod/memory.max", "5000\n")];
        assert_eq!(available("0::/pod/app", v2, &nested), Some(5000));
        assert_eq!(
            available("0::/", v2, &[("/cg/memory.max", "7000"), ("/cg/memory.high", "600")]),
            Some(600)
        );
        assert_eq!(available("0::/other", v2, &nested), Some(8192));

        let v1 = "40 36 0:36 /docker/a /cg/memory rw - cgroup cgroup rw,memory";
        let own = "5:cpu:/\n4:memory:/docker/a/b\n0::/";
        let unlimited = ("/cg/memory/b/memory.limit_in_bytes", "9223372036854771712");
        assert_eq!(available(own, v1, &[unlimited]), Some(8192));
        assert_eq!(available(own, v1, &[unlimited, ("/cg/memory/memory.limit_in_bytes", "300")]), Some(300));
        assert_eq!(available_bytes(&|_| None), None);
    }
}
