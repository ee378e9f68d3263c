//! Readiness notification for systemd units of `Type=notify`.

use sd_notify::NotifyState;

/// Notifies systemd that the process is ready. Does nothing unless `NOTIFY_SOCKET` is set.
pub fn ready() {
    let Some(socket) = std::env::var_os("NOTIFY_SOCKET").filter(|name| !name.is_empty()) else { return };
    let sent = match socket.as_encoded_bytes() {
        #[cfg(target_os = "linux")]
        [b'@', name @ ..] => notify_abstract_socket(name),
        _ => sd_notify::notify(&[NotifyState::Ready]),
    };
    match sent {
        Ok(()) => tracing::info!("notified init daemon"),
        Err(error) => tracing::error!(%error, "failed to notify systemd for readiness"),
    }
}

/// Sends the notification to an abstract socket. etcd supports those, but sd-notify would take the name for a
/// path.
#[cfg(target_os = "linux")]
fn notify_abstract_socket(name: &[u8]) -> std::io::Result<()> {
    use std::os::{
        linux::net::SocketAddrExt,
        unix::net::{SocketAddr, UnixDatagram},
    };
    UnixDatagram::unbound()?.send_to_addr(b"READY=1\n", &SocketAddr::from_abstract_name(name)?).map(drop)
}
