//! The client's error type.

mod kind;

pub use kind::ErrorKind;
use std::error::Error as _;
pub use tonic::Code;
use tonic::Status;

/// How the message of a response above the size limit begins.
const RESPONSE_TOO_LARGE: &str = "grpc: received message larger than max";
/// How the message of a request above the sender's size limit begins.
pub(crate) const REQUEST_TOO_LARGE: &str = "trying to send message larger than max";

/// How oxetcd's refusal by a limit of a user or a prefix begins.
const LIMIT_EXCEEDED: &str = "etcdserver: limit exceeded: ";

/// Why a call failed.
///
/// Its text is what etcd's own tools print: the bare message of an error that etcd defines,
/// `rpc error: code = … desc = …` for any other status, and `context deadline exceeded` for a client-side
/// timeout.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// One of the errors that etcd defines, such as `etcdserver: permission denied`.
    #[error("{message}")]
    Etcd {
        /// The gRPC code that etcd gives this error.
        code: Code,
        /// Its text.
        message: String,
    },
    /// Any other error status.
    #[error("rpc error: code = {} desc = {message}", code_name(*code))]
    Rpc {
        /// The gRPC code of the response.
        code: Code,
        /// Its text.
        message: String,
    },
    /// The server cancelled a watch, with this reason.
    #[error("{0}")]
    WatchCanceled(String),
    /// The deadline of the call passed.
    #[error("context deadline exceeded")]
    DeadlineExceeded,
    /// The configuration has no endpoints.
    #[error("etcdclient: no available endpoints")]
    NoEndpoints,
    /// Every member is behind a revision that was read before: see
    /// [`Client::ordered`](crate::Client::ordered).
    #[error("etcdclient: no cluster members have a revision higher than the previously received revision")]
    NoGreaterRevision,
    /// The client was dropped, or the stream was closed by the client.
    #[error("context canceled")]
    Canceled,
    /// No member was reachable, so nothing was sent. The text lists each endpoint with its error.
    #[error("etcdclient: no member can be reached: {0}")]
    Unreachable(String),
}

impl Error {
    /// The gRPC code; client-side errors have one too.
    pub fn code(&self) -> Code {
        match self {
            Error::Etcd { code, .. } | Error::Rpc { code, .. } => *code,
            Error::DeadlineExceeded => Code::DeadlineExceeded,
            Error::WatchCanceled(_) => Code::FailedPrecondition,
            Error::NoEndpoints | Error::NoGreaterRevision | Error::Unreachable(_) => Code::Unavailable,
            Error::Canceled => Code::Cancelled,
        }
    }

    /// The server's message, or the client's for a client-side error.
    pub fn message(&self) -> String {
        match self {
            Error::Etcd { message, .. } | Error::Rpc { message, .. } => message.clone(),
            other => other.to_string(),
        }
    }

    /// Which of etcd's errors this is, also for a watch that was refused with it; `None` for any other.
    pub fn kind(&self) -> Option<ErrorKind> {
        match self {
            Error::Etcd { message, .. } => ErrorKind::of(message),
            Error::WatchCanceled(reason) => ErrorKind::of(reason.split_once("desc = ")?.1),
            _ => None,
        }
    }

    /// Whether this is the etcd error with that message. Prefer [`Error::kind`].
    pub fn is(&self, etcd_message: &str) -> bool {
        matches!(self, Error::Etcd { message, .. } if message == etcd_message)
    }

    /// Whether the cluster is down, overloaded or changing its leader, so that the same call may succeed
    /// later.
    #[doc(hidden)]
    pub fn is_transient(&self) -> bool {
        // A member that is stopping may cancel its calls.
        matches!(self.code(), Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled)
            || self.kind() == Some(ErrorKind::TooManyRequests)
            // etcd says this, with the code `Unknown`, while it transfers leadership.
            || self.message() == "raft proposal dropped"
    }

    /// Whether a message was above the size limit of its receiver, which is the client or the member.
    #[doc(hidden)]
    pub fn exceeds_receive_limit(&self) -> bool {
        matches!(self, Error::Rpc { message, .. } if message.starts_with(RESPONSE_TOO_LARGE))
    }

    /// Whether a message was above the size limit of its sender, which is the client or the member.
    #[doc(hidden)]
    pub fn exceeds_send_limit(&self) -> bool {
        matches!(self, Error::Rpc { message, .. } if message.trim_start_matches("grpc: ").starts_with(REQUEST_TOO_LARGE))
    }

    /// The name of the limit that has refused the request, such as `keys`. A suspension is not counted.
    #[doc(hidden)]
    pub fn exceeded_limit(&self) -> Option<&str> {
        let (Error::Rpc { message, .. } | Error::WatchCanceled(message)) = self else { return None };
        let (_, reason) = message.split_once(LIMIT_EXCEEDED)?;
        let (name, max) = reason.rsplit_once(" has ")?.1.split_once('=')?;
        (!max.ends_with("suspended")).then_some(name)
    }

    /// Whether a limit on a rate has refused the request, which will therefore pass later.
    #[doc(hidden)]
    pub fn exceeds_rate(&self) -> bool {
        matches!(self.exceeded_limit(), Some("requests" | "write-bytes"))
    }

    /// Whether this is [`Error::Etcd`] of that kind.
    pub(crate) fn is_kind(&self, kind: ErrorKind) -> bool {
        self.is(kind.message())
    }

    /// Parses a watch's cancel reason, which is the only report of some failures.
    pub(crate) fn from_reason(reason: &str) -> Self {
        ErrorKind::of(reason).map_or_else(|| Error::WatchCanceled(reason.to_owned()), Error::of_kind)
    }

    pub(crate) fn of_kind(kind: ErrorKind) -> Self {
        Error::Etcd { code: kind.code(), message: kind.message().to_owned() }
    }

    /// An argument that the client rejects.
    pub(crate) fn invalid(message: &str) -> Self {
        Error::Rpc { code: Code::InvalidArgument, message: message.to_owned() }
    }
}

/// A connection that broke during a call. Only client-side errors have a source; tonic gives those it cannot
/// classify the codes of a server failure, which callers would not retry.
fn broken(status: &Status) -> Option<String> {
    let mut cause = status.source()?;
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    let unclear = matches!(status.code(), Code::Unknown | Code::Internal) || is_dropped(status);
    unclear.then(|| format!("error reading from server: {cause}"))
}

/// A call that went down with its connection, before or after it was written. It was not cancelled, although
/// hyper reports it so.
pub(crate) fn is_dropped(status: &Status) -> bool {
    let mut cause = status.source();
    while let Some(error) = cause {
        if error.downcast_ref::<hyper::Error>().is_some_and(hyper::Error::is_canceled) {
            return true;
        }
        cause = error.source();
    }
    false
}

/// A response above the size limit, with grpc-go's message.
fn too_large(status: &Status) -> Option<String> {
    let sizes = status.message().strip_prefix("Error, decoded message length too large: found ")?;
    let (found, limit) = sizes.split_once(" bytes, the limit is: ")?;
    let limit = limit.strip_suffix(" bytes")?;
    Some(format!("{RESPONSE_TOO_LARGE} ({found} vs. {limit})"))
}

/// The name under which etcd's tools print a code.
fn code_name(code: Code) -> String {
    match code {
        Code::Cancelled => "Canceled".to_owned(),
        Code::Ok => "OK".to_owned(),
        other => format!("{other:?}"),
    }
}

impl From<Status> for Error {
    fn from(status: Status) -> Self {
        if let Some(message) = too_large(&status) {
            return Error::Rpc { code: Code::ResourceExhausted, message };
        }
        if let Some(message) = broken(&status) {
            return Error::Rpc { code: Code::Unavailable, message };
        }
        match ErrorKind::of(status.message()) {
            // Use the code of etcd's definition: servers send some of these as Unknown.
            Some(kind) => Error::of_kind(kind),
            None => Error::Rpc { code: status.code(), message: status.message().to_owned() },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_those_of_etcds_tools() {
        let known = Error::from(Status::unknown("etcdserver: too many requests"));
        assert_eq!(
            (known.code(), known.to_string()),
            (Code::ResourceExhausted, "etcdserver: too many requests".into())
        );
        let other = Error::from(Status::unimplemented("no such thing"));
        assert_eq!(other.to_string(), "rpc error: code = Unimplemented desc = no such thing");
        assert_eq!(Error::DeadlineExceeded.to_string(), "context deadline exceeded");
    }

    /// A watch must fail over, not end, when its member is killed.
    #[tokio::test]
    async fn connection_loss_maps_to_unavailable_not_cancelled() {
        use hyper_util::rt::{TokioExecutor, TokioIo};
        let (near, _far) = tokio::io::duplex(1024);
        let shaken = hyper::client::conn::http2::handshake(TokioExecutor::new(), TokioIo::new(near)).await;
        let (mut sender, connection) = shaken.expect("nothing is waited for");
        drop(connection);
        let request = http::Request::new(http_body_util::Empty::<bytes::Bytes>::new());
        let error = sender.send_request(request).await.expect_err("the connection is gone");
        let error = Error::from(Status::from_error(Box::new(error)));
        assert_eq!(error.code(), Code::Unavailable, "{error}");
        assert_eq!(Error::from(Status::cancelled("as the server says")).code(), Code::Cancelled);
    }
}
