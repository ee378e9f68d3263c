//! The readiness notification for systemd.
#![cfg(target_os = "linux")]

use oxetcd_testkit::Process;
use std::{
    os::{
        linux::net::SocketAddrExt,
        unix::net::{SocketAddr, UnixDatagram},
    },
    process::Command,
    time::Duration,
};

#[test]
fn systemd_is_notified_on_a_path_and_on_an_abstract_socket() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("notify").display().to_string();
    for (variable, address) in [
        (path.clone(), SocketAddr::from_pathname(&path)),
        (format!("@{path}"), SocketAddr::from_abstract_name(&path)),
    ] {
        let systemd = UnixDatagram::bind_addr(&address.unwrap()).unwrap();
        systemd.set_read_timeout(Some(Duration::from_secs(120))).unwrap();
        let data = tempfile::tempdir().unwrap();
        let mut command = Command::new(oxetcd_testkit::server_program());
        command
            .args(["--listen-client-urls=http://127.0.0.1:0", "--advertise-client-urls=http://127.0.0.1:0"]);
        command.args(["--listen-peer-urls=http://127.0.0.1:0", "--data-dir=data"]);
        command.current_dir(data.path()).env("NOTIFY_SOCKET", &variable);
        let member = Process::spawn(command);
        let mut message = [0; 64];
        let length = systemd
            .recv(&mut message)
            .unwrap_or_else(|error| panic!("{variable}: {error}\n{}", member.log()));
        assert_eq!(&message[..length], b"READY=1\n");
    }
}
