//! Settings of the C library's allocator, which RocksDB uses whatever Rust's global allocator is.

/// Makes glibc return the memory that RocksDB has freed. Does nothing with another C library.
///
/// By default, each thread's arena keeps the memtables and compaction buffers that it once held. The settings
/// cover the whole process, so they are left to the program: call this before it starts threads.
#[allow(unsafe_code)]
pub fn configure_malloc() {
    // The threshold is glibc's initial one. Once it is set, glibc no longer raises it to the largest freed
    // block.
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    for (parameter, value) in [(libc::M_ARENA_MAX, 2), (libc::M_MMAP_THRESHOLD, 128 << 10)] {
        // SAFETY: it takes no pointer, locks the allocator, and affects only later allocations.
        unsafe { libc::mallopt(parameter, value) };
    }
}
