//! The check that [`Engine::sync`] reaches the disk.

use super::{
    Child, Subject,
    child::{NO_SETUP, PASSED, STARTED, report},
    skip,
};
use crate::{Batch, Durability, Engine, Table};
use std::path::Path;

pub(super) fn a_sync_reaches_the_disk<S: Subject>(_: &S, child: &Child) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    if !child.try_run("sync", dir.path(), NO_SETUP) {
        skip("cannot make system calls fail with a seccomp filter");
    }
}

/// The child process. It reports nothing if it cannot make syncs fail.
pub(super) fn sync_on_failing_disk<S: Subject>(subject: &S, dir: &Path) {
    let engine = subject.open(dir).expect("an empty directory");
    let put = |durability| engine.commit(Batch::new().put(Table::Key, "key", vec![1; 100]), durability);
    // A first commit may sync for other reasons, such as a new file.
    put(Durability::Synced).expect("commit");
    if fail_syncs() {
        report(STARTED);
        let outcome = put(Durability::Buffered).and_then(|()| engine.sync());
        assert!(outcome.is_err(), "a commit and a sync succeed although the disk fails every sync");
        report(PASSED);
    }
    // Closing on a failing disk is not under test.
    std::mem::forget(engine);
}

/// Makes all syncs of this process fail with `EIO` from now on. Returns whether that has worked.
#[cfg(target_os = "linux")]
#[allow(unsafe_code)]
fn fail_syncs() -> bool {
    use libc::{BPF_ABS, BPF_JEQ, BPF_JMP, BPF_K, BPF_LD, BPF_RET, BPF_W, sock_filter};
    let instruction = |code: u32, k: u32| sock_filter { code: code as u16, jt: 0, jf: 0, k };
    // Loads the number of the system call.
    let mut filter = vec![instruction(BPF_LD | BPF_W | BPF_ABS, 0)];
    for call in [libc::SYS_fsync, libc::SYS_fdatasync, libc::SYS_msync] {
        // Skips the next instruction for any other call.
        filter.push(sock_filter { jf: 1, ..instruction(BPF_JMP | BPF_JEQ | BPF_K, call as u32) });
        filter.push(instruction(BPF_RET | BPF_K, libc::SECCOMP_RET_ERRNO | libc::EIO as u32));
    }
    filter.push(instruction(BPF_RET | BPF_K, libc::SECCOMP_RET_ALLOW));
    let program = libc::sock_fprog { len: filter.len() as u16, filter: filter.as_mut_ptr() };
    let all_threads = libc::SECCOMP_FILTER_FLAG_TSYNC;
    // SAFETY: the kernel only reads `program` and `filter`, and both outlive the call.
    unsafe {
        libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1_usize, 0_usize, 0_usize, 0_usize) == 0
            && libc::syscall(libc::SYS_seccomp, libc::SECCOMP_SET_MODE_FILTER, all_threads, &program) == 0
    }
}

#[cfg(not(target_os = "linux"))]
fn fail_syncs() -> bool {
    false
}
