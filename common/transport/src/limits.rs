//! Every fixed limit of a connection. `docs/design/requests.md` compares them with etcd's.

use std::time::Duration;

/// Limits of outgoing connections.
pub(crate) mod client {
    use super::Duration;

    /// Unread bytes of one response.
    pub(crate) const STREAM_WINDOW_BYTES: u32 = 2 << 20;
    /// The protocol's maximum, or a few paused readers would block all other calls. It also makes h2's budget
    /// for small DATA frames 1 GiB.
    pub(crate) const CONNECTION_WINDOW_BYTES: u32 = (1 << 31) - 1;
    /// As in grpc-go. An error message travels in a header, and may quote the request.
    pub(crate) const HEADER_LIST_BYTES: u32 = 16 << 20;
    /// grpc-go's servers disconnect clients that ping too often, and its clients never go below this.
    pub(crate) const MIN_PING_INTERVAL: Duration = Duration::from_secs(10);
}

/// Limits of accepted connections.
#[cfg(feature = "server")]
pub(crate) mod server {
    use super::Duration;

    /// As in etcd.
    pub(crate) const TLS_HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
    /// For an HTTP/1 request header, from its first byte on. As in etcd.
    pub(crate) const HEADER_TIMEOUT: Duration = Duration::from_secs(300);
    /// For silence within an HTTP/1 request body on a peer or metrics port. Snapshots are chunked, and may
    /// stall for longer.
    pub(crate) const BODY_TIMEOUT: Duration = Duration::from_secs(10);
    pub(crate) const CHUNKED_BODY_TIMEOUT: Duration = Duration::from_secs(30);
    /// As in grpc-go.
    pub(crate) const MIN_PING_INTERVAL: Duration = Duration::from_secs(1);
    /// The headers of a request in either protocol, as in Go's net/http.
    pub(crate) const HEADER_LIST_BYTES: u32 = 1 << 20;
    /// Go allows this much beyond the limit for the headers.
    pub(crate) const HTTP1_BUFFER_BYTES: usize = HEADER_LIST_BYTES as usize + 4096;
    /// Go counts only bytes, but hyper reserves a slot for each possible field.
    pub(crate) const HTTP1_HEADER_FIELDS: usize = 1000;
    /// The protocol's default, which grpc-go keeps.
    pub(crate) const FRAME_BYTES: usize = 16 << 10;
    /// The protocol's default for HPACK's dynamic table.
    pub(crate) const HEADER_TABLE_BYTES: u32 = 4096;
    /// Unsent bytes of one response, beyond which its body is not polled.
    pub(crate) const SEND_BUFFER_BYTES: usize = 400 << 10;
    /// The same under a small memory budget.
    pub(crate) const MIN_SEND_BUFFER_BYTES: usize = 32 << 10;

    /// Unread bytes of one request.
    pub(crate) const STREAM_WINDOW_BYTES: u32 = 1 << 20;
    /// h2 charges each unread DATA frame the bytes by which its payload is below this size. It closes the
    /// connection
    /// (`too_many_data_frames`) when the charges exceed half the connection window; hyper offers no other
    /// setting.
    pub(crate) const SMALL_FRAME_BYTES: usize = 256;
    /// Unread bytes of all requests; sized for the assertion below.
    pub(crate) const CONNECTION_WINDOW_BYTES: u32 = 128 << 20;
    // A stream can fill its window with the smallest gRPC messages, 5 bytes, even if no two frames can be
    // merged.
    const _: () =
        assert!(STREAM_WINDOW_BYTES as usize / 5 * SMALL_FRAME_BYTES < CONNECTION_WINDOW_BYTES as usize / 2);

    /// Smaller messages and frames are not charged to the memory budget.
    pub(crate) const CHARGED_BYTES: usize = 2 << 10;
    /// Beyond this many open calls on a connection, all its requests are charged.
    pub(crate) const UNCHARGED_CALLS: usize = 2048;
    /// The memory of an open call, without its messages.
    pub(crate) const CALL_BYTES: usize = 4 << 10;
    /// Limits the unsent bytes in a client's kernel socket buffer. The default is megabytes, which count
    /// against a cgroup's limit, and hide a slow reader's progress.
    #[cfg(target_os = "linux")]
    pub(crate) const UNSENT_BYTES: u32 = 128 << 10;
    /// Limits the bytes that one connection's waiting calls hold. Their unread data must not fill its
    /// flow-control window, or no call could proceed.
    pub(crate) const WAITING_BYTES: usize = CONNECTION_WINDOW_BYTES as usize / 4 * 3;

    /// Reading pauses after this many frames until other tasks have run.
    pub(crate) const FRAMES_PER_BATCH: usize = 64;
    /// Reading stays paused while this many requests of the connection have not started.
    pub(crate) const UNSTARTED_TASKS: usize = 512;
    /// Streams that were reset before hyper accepted them (`too_many_resets`). A batch and one more read hold
    /// far fewer.
    pub(crate) const PENDING_RESETS: usize = 16 << 10;
    /// Reading pauses when this many more frames were read than written while the client was not reading.
    pub(crate) const UNANSWERED_FRAMES: usize = 1 << 16;

    /// The longest that the acknowledgement of a bandwidth probe waits for other output.
    pub(crate) const PROBE_DELAY: Duration = Duration::from_millis(100);
    /// The acknowledgement is delayed only if this many frames, two unary responses, were written since the
    /// last one.
    pub(crate) const PROBE_MIN_FRAMES: usize = 6;
    /// The acknowledgement is not delayed after more bytes than this: a quarter of the client's initial
    /// window.
    pub(crate) const PROBE_MAX_BYTES: usize = 16 << 10;

    /// Log lines about one kind of refusal that a listener may write at once.
    pub(crate) const LOG_BURST: u32 = 50;
    /// After the burst, one line is allowed per interval.
    pub(crate) const LOG_INTERVAL: Duration = Duration::from_secs(1);
}

/// Output that is held back for one system call: four whole frames.
pub(crate) const CORK_BYTES: usize = 65 << 10;
// A probe's answer is recognized by its bytes, and bypasses the frame splitter. The tail of a write that the
// cork has cut could have the same bytes, so no answer may be held back after a write of that size.
#[cfg(feature = "server")]
const _: () = assert!(CORK_BYTES > server::PROBE_MAX_BYTES);

/// The ping timeout that grpc-go uses in place of zero.
#[cfg_attr(not(feature = "server"), allow(unreachable_pub))]
pub const DEFAULT_PING_TIMEOUT: Duration = Duration::from_secs(20);
/// hyper adds these times to an `Instant`, which must not overflow.
const LONGEST_WAIT: Duration = Duration::from_secs(100 * 365 * 86_400);

/// The effective ping interval; `None` for zero.
pub(crate) fn ping_interval(given: Duration, minimum: Duration) -> Option<Duration> {
    (!given.is_zero()).then(|| given.clamp(minimum, LONGEST_WAIT))
}

/// The effective ping timeout.
pub(crate) fn ping_timeout(given: Duration) -> Duration {
    if given.is_zero() { DEFAULT_PING_TIMEOUT } else { given.min(LONGEST_WAIT) }
}
