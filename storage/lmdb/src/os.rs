//! System calls for the memory map. Outside Linux its pages are not released, which costs only resident
//! memory.

#![allow(unsafe_code)]

use std::fs::File;

/// A file's map in this process.
#[derive(Clone, Copy)]
pub(crate) struct MapRange {
    address: usize,
    len: usize,
}

/// Where `file` is mapped.
#[cfg(target_os = "linux")]
pub(crate) fn find_map(file: &File) -> Option<MapRange> {
    use procfs::process::{MMapPath, Process};
    use std::os::{fd::AsRawFd, unix::fs::MetadataExt};
    let inode = file.metadata().ok()?.ino();
    let path = MMapPath::Path(std::fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd())).ok()?);
    let mut maps = Process::myself().ok()?.maps().ok()?.into_iter();
    let (start, end) = maps.find(|map| map.inode == inode && map.pathname == path)?.address;
    Some(MapRange { address: start as usize, len: end.checked_sub(start)? as usize })
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn find_map(_file: &File) -> Option<MapRange> {
    None
}

/// Exempts a map from `mlockall`, under which its pages could not be released.
pub(crate) fn unlock(map: MapRange) {
    // SAFETY: changes no content and no protection. A failure only costs memory.
    unsafe { libc::munlock(map.address as *const _, map.len) };
}

/// Releases the resident pages of a map. They are faulted back in from the page cache on access.
pub(crate) fn drop_pages(map: MapRange) {
    // SAFETY: a shared map of a file, read-only in this process: no content is lost, readers fault it back.
    // The caller holds the map's lock, so the range is still that map. A failure only costs memory.
    unsafe { libc::madvise(map.address as *mut _, map.len, libc::MADV_DONTNEED) };
}

/// Whether `len` bytes of contiguous address space are available.
pub(crate) fn can_map(len: usize) -> bool {
    // SAFETY: creates an anonymous, inaccessible map at an address that the kernel chooses, and unmaps only
    // that.
    unsafe {
        let flags = libc::MAP_PRIVATE | libc::MAP_ANON | libc::MAP_NORESERVE;
        let map = libc::mmap(std::ptr::null_mut(), len, libc::PROT_NONE, flags, -1, 0);
        map != libc::MAP_FAILED && libc::munmap(map, len) == 0
    }
}

/// Resident bytes of all files that this process has mapped, from its open [`STATM`].
#[cfg(target_os = "linux")]
pub(crate) fn mapped_bytes(statm: &File) -> Option<usize> {
    use procfs::{FromRead, process::StatM};
    let mut text = [0; 128];
    let len = std::os::unix::fs::FileExt::read_at(statm, &mut text, 0).ok()?;
    usize::try_from(StatM::from_read(&text[..len]).ok()?.shared * procfs::page_size()).ok()
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn mapped_bytes(_: &File) -> Option<usize> {
    None
}

/// The memory statistics of this process, on Linux.
pub(crate) const STATM: &str = "/proc/self/statm";

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn the_map_of_a_file_is_found() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let env = lmdb::Environment::new().set_map_size(8 << 20).open(dir.path()).expect("an environment");
        let file = File::open(dir.path().join("data.mdb")).expect("its data file");
        assert_eq!(find_map(&file).map(|map| map.len), Some(8 << 20));
        assert!(mapped_bytes(&File::open(STATM).expect("procfs")).is_some_and(|bytes| bytes > 0));
        drop(env);
        assert!(find_map(&file).is_none());
    }

    #[test]
    fn a_locked_map_is_unlocked_so_that_it_can_be_released() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let _env = lmdb::Environment::new().open(dir.path()).expect("an environment");
        let map =
            find_map(&File::open(dir.path().join("data.mdb")).expect("its data file")).expect("its map");
        // SAFETY: the first page of a live map, which the file covers.
        assert_eq!(unsafe { libc::mlock(map.address as *const _, 1) }, 0);
        crate::resident::Resident::new(Some(map), usize::MAX / 2).touched(1 << 30);
        let status = procfs::process::Process::myself().and_then(|process| process.status());
        assert_eq!(status.expect("procfs").vmlck, Some(0));
    }
}
