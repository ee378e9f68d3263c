//! Responses for HTTP/1 clients that close their sending side after the request, as `nc` and health checkers
//! do.
//!
//! By default hyper drops the request at EOF. It can be told to ignore EOF, but then a lock or a watch would
//! outlive its client. So EOF is held back for a moment if a request is unanswered. Requests that acquire
//! something are the exception: EOF is also how a client gives up, and it would then hold a lock without
//! knowing.
//!
//! HTTP/1 reads are also capped here: hyper doubles its buffer whenever a read fills it, and an idle
//! connection keeps it.

use super::socket::poll_read_at_most;
use std::{
    io,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, ready},
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::{Sleep, sleep},
};

const GRACE: Duration = Duration::from_secs(1);
/// Just below a size of hyper's read buffer, which therefore grows no further.
const HTTP1_READ_BYTES: usize = (64 << 10) - 1;

/// The ends of the paths that acquire a lock or a leadership, in the gateway's form and in gRPC's.
const ACQUIRING: [&str; 4] = ["/lock/lock", "/election/campaign", ".Lock/Lock", ".Election/Campaign"];

/// Whether a connection's current request acquires something.
#[derive(Clone, Default)]
pub(super) struct Acquiring(Arc<AtomicBool>);

impl Acquiring {
    /// Notes the start of an HTTP/1 request.
    pub(super) fn note(&self, path: &str) {
        self.0.store(ACQUIRING.iter().any(|end| path.ends_with(end)), Ordering::Relaxed);
    }
}

pub(super) struct HalfClose<S> {
    stream: S,
    acquiring: Acquiring,
    /// Known from the first bytes on.
    is_http1: Option<bool>,
    is_unanswered: bool,
    grace: Option<Pin<Box<Sleep>>>,
}

impl<S> HalfClose<S> {
    pub(super) fn new(stream: S, acquiring: Acquiring) -> Self {
        HalfClose { stream, acquiring, is_http1: None, is_unanswered: false, grace: None }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for HalfClose<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.grace.is_none() {
            let before = buffer.filled().len();
            let max_bytes = if self.is_http1 == Some(true) { HTTP1_READ_BYTES } else { usize::MAX };
            ready!(poll_read_at_most(&mut self.stream, context, buffer, max_bytes))?;
            let read = &buffer.filled()[before..];
            if !read.is_empty() {
                self.is_unanswered = *self.is_http1.get_or_insert_with(|| !read.starts_with(b"PRI "));
            } else if self.is_unanswered
                && buffer.remaining() > 0
                && !self.acquiring.0.load(Ordering::Relaxed)
            {
                self.grace = Some(Box::pin(sleep(GRACE)));
            }
        }
        self.grace.as_mut().map_or(Poll::Ready(()), |grace| grace.as_mut().poll(context)).map(Ok)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for HalfClose<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.is_unanswered = false;
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.is_unanswered = false;
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncReadExt;

    #[tokio::test]
    async fn only_reads_of_http1_are_capped() -> io::Result<()> {
        for (start, expected) in [(b"POST", HTTP1_READ_BYTES), (b"PRI ", 1 << 20)] {
            let input = [&start[..], &vec![0; 1 << 20]].concat();
            let mut buffer = vec![0; 1 << 20];
            let mut stream = HalfClose::new(&input[..], Acquiring::default());
            stream.read_exact(&mut buffer[..4]).await?;
            assert_eq!(stream.read(&mut buffer).await?, expected);
        }
        Ok(())
    }

    #[tokio::test(start_paused = true)]
    async fn eof_is_not_held_back_from_requests_that_acquire() -> io::Result<()> {
        for (path, is_held_back) in [
            ("/health", true),
            ("/v3/lock/unlock", true),
            ("/v3/lock/lock", false),
            ("/v3beta/election/campaign", false),
            ("/v3lockpb.Lock/Lock", false),
        ] {
            let acquiring = Acquiring::default();
            let mut stream = HalfClose::new(&b"POST"[..], acquiring.clone());
            stream.read_exact(&mut [0; 4]).await?;
            acquiring.note(path);
            let began = tokio::time::Instant::now();
            assert_eq!(stream.read(&mut [0]).await?, 0);
            assert_eq!(began.elapsed() >= GRACE, is_held_back, "{path}");
        }
        Ok(())
    }
}
