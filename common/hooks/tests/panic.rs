//! The term `panic`, which ends the process, and so runs in a child.
#![cfg(all(unix, feature = "failpoints"))]

use std::{
    env, io,
    os::{fd::OwnedFd, unix::net::UnixDatagram},
    process::Command,
};

const POINT: &str = "raftBeforeSave";
const SETTINGS: &str = "GOFAIL_FAILPOINTS";

/// On a datagram socket, each write arrives separately.
#[test]
fn the_message_is_one_write() -> io::Result<()> {
    if env::var_os(SETTINGS).is_some() {
        oxetcd_hooks::failpoints::start_from_environment()?;
        oxetcd_hooks::failpoints::hit(POINT);
        return Ok(());
    }
    let (ours, stderr) = UnixDatagram::pair()?;
    let child = Command::new(env::current_exe()?)
        .args(["--nocapture", "--exact", "the_message_is_one_write"])
        .env(SETTINGS, format!("{POINT}=panic"))
        .stderr(OwnedFd::from(stderr))
        .output()?;
    assert_eq!(child.status.code(), Some(2));
    ours.set_nonblocking(true)?;
    let mut first = [0; 200];
    let length = ours.recv(&mut first)?;
    assert_eq!(String::from_utf8_lossy(&first[..length]), format!("panic: failpoint panic: {POINT}\n"));
    Ok(())
}
