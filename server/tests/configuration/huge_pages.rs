//! Transparent huge pages, which would triple the memory.
#![cfg(target_os = "linux")]

use oxetcd_testkit::Server;

fn may_use_huge_pages(pid: u32) -> bool {
    std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap().contains("THP_enabled:\t1")
}

#[test]
fn the_program_turns_huge_pages_off() {
    if !may_use_huge_pages(std::process::id()) {
        return oxetcd_testkit::skip("transparent huge pages are off already");
    }
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path(), &[]);
    assert!(!may_use_huge_pages(server.pid()));
}
