//! A stream that a thread writes, so that the sender never waits.

use super::Blocking;
use std::{
    io::{self, ErrorKind, Write},
    sync::{Arc, Condvar, Mutex, MutexGuard, Once, PoisonError},
    thread,
    time::Duration,
};
use tokio::sync::Notify;

/// The queue's capacity. An empty queue takes a message of any size.
const QUEUE_BYTES: usize = 64 << 10;
/// How long an exiting command waits for its reader.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// Queues whole messages for a stream. Drops those that do not fit or cannot be written.
#[derive(Clone, Debug)]
pub(crate) struct LossyWriter(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    queue: Mutex<Queue>,
    changed: Condvar,
    /// Notified when a write finds the pipe closed.
    closed: Notify,
    on_loss: fn(&str),
    first_loss: Once,
}

#[derive(Debug, Default)]
struct Queue {
    bytes: Vec<u8>,
    is_writing: bool,
    /// A drain has timed out, so later ones do not wait.
    is_abandoned: bool,
}

impl LossyWriter {
    /// Starts the thread, which lasts as long as the process. `on_loss` gets the cause of the first loss.
    pub(super) fn spawn(stream: impl Write + Send + 'static, on_loss: fn(&str)) -> io::Result<Self> {
        let writer = LossyWriter(Arc::new(Shared {
            queue: Mutex::default(),
            changed: Condvar::new(),
            closed: Notify::new(),
            on_loss,
            first_loss: Once::new(),
        }));
        let background = writer.clone();
        thread::Builder::new().name("output".to_owned()).spawn(move || background.run(Blocking(stream)))?;
        Ok(writer)
    }

    /// Queues `message` if it fits.
    pub(crate) fn send(&self, message: &[u8]) {
        let queued_bytes = self.queue().bytes.len();
        if queued_bytes == 0 || queued_bytes + message.len() <= QUEUE_BYTES {
            self.force_send(message);
        } else {
            self.report_loss("it is not being read");
        }
    }

    /// Queues `message` regardless of the capacity.
    pub(super) fn force_send(&self, message: &[u8]) {
        self.queue().bytes.extend_from_slice(message);
        self.0.changed.notify_all();
    }

    /// Waits until all messages are written, but at most [`DRAIN_TIMEOUT`].
    pub(crate) fn drain(&self) {
        let is_busy =
            |queue: &mut Queue| !queue.is_abandoned && (queue.is_writing || !queue.bytes.is_empty());
        let waited = self.0.changed.wait_timeout_while(self.queue(), DRAIN_TIMEOUT, is_busy);
        let (mut queue, waited) = waited.unwrap_or_else(PoisonError::into_inner);
        if waited.timed_out() {
            queue.is_abandoned = true;
            drop(queue);
            self.report_loss("it is not being read");
        }
    }

    /// Resolves once a write has found the pipe closed. Cancel-safe.
    pub(crate) async fn closed(&self) {
        self.0.closed.notified().await;
    }

    fn run(&self, mut stream: impl Write) {
        loop {
            let bytes = {
                let waited = self.0.changed.wait_while(self.queue(), |queue| queue.bytes.is_empty());
                let mut queue = waited.unwrap_or_else(PoisonError::into_inner);
                queue.is_writing = true;
                std::mem::take(&mut queue.bytes)
            };
            match stream.write_all(&bytes).and_then(|()| stream.flush()) {
                Ok(()) => {}
                Err(error) if error.kind() == ErrorKind::BrokenPipe => self.0.closed.notify_one(),
                Err(error) => self.report_loss(&error.to_string()),
            }
            self.queue().is_writing = false;
            self.0.changed.notify_all();
        }
    }

    fn report_loss(&self, cause: &str) {
        self.0.first_loss.call_once(|| (self.0.on_loss)(cause));
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.0.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{
        io::{BufRead as _, BufReader},
        sync::atomic::{AtomicUsize, Ordering},
    };

    #[test]
    fn an_unread_stream_keeps_whole_messages_in_order_within_the_limit() {
        static WARNINGS: AtomicUsize = AtomicUsize::new(0);
        let (reader, stream) = io::pipe().unwrap();
        let writer = LossyWriter::spawn(stream, |_| _ = WARNINGS.fetch_add(1, Ordering::Relaxed)).unwrap();
        let message = |number: usize| format!("{number} {}", "x".repeat(number % 7 * 1000));
        for number in 0..2000 {
            writer.send(format!("{}\n", message(number)).as_bytes());
            assert!(writer.queue().bytes.len() <= QUEUE_BYTES);
        }
        assert_eq!(WARNINGS.load(Ordering::Relaxed), 1);
        writer.force_send(b"end\n");
        let mut last = None;
        for line in BufReader::new(reader).lines().map(Result::unwrap).take_while(|line| line != "end") {
            let number = line.split(' ').next().unwrap().parse().unwrap();
            assert_eq!(line, message(number));
            assert!(last.replace(number) < Some(number));
        }
        assert!(last.is_some());
    }
}
