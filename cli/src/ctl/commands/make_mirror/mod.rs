//! `make-mirror`: copies keys to another cluster, then replicates every change.
//!
//! Reading and writing run side by side with a [`Backlog`] between them, so that the mirror outlasts an
//! outage of the destination.

mod backlog;
mod destination;

use super::{bad_args, failed};
use crate::{
    args::{Command, Failure, Flag, Invocation, Kind, Matches},
    ctl::{Session, UTILITY, password, tls_connector},
    exit,
    print::Output,
    progress,
    stdio::{self, Blocking, PIPE_CLOSED},
};
use backlog::Backlog;
use bytes::Bytes;
use destination::Destination;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use indicatif::ProgressBar;
use oxetcd_api::{
    etcdserverpb::{DeleteRangeRequest, PutRequest, RequestOp, request_op::Request},
    internal::limits::LIMITS_PREFIX,
    mvccpb::{Event, event::EventType},
};
use oxetcd_client::{Client, Credentials, Error, TlsConnector, TlsOptions, mirror::Syncer};
use prost::Message as _;
use std::{
    cell::Cell,
    io::{self, IsTerminal as _, Write as _},
    process,
    sync::Arc,
    thread,
    time::Duration,
};

/// Concurrent writes during the initial copy, whose order does not matter.
const CONCURRENT_WRITES: usize = 32;
/// Keys in one batch of the initial copy.
const COPY_BATCH_KEYS: usize = 256;
/// The pause before a call is repeated during an outage.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// How often the number of mirrored changes is shown.
const REPORT_EVERY: Duration = Duration::from_secs(30);

static PREFIX: Flag = Flag::text("prefix", "", "mirror the keys with this prefix");
static REV: Flag = Flag::int("rev", "mirror changes from this revision on, without an initial copy");
static MAX_TXN_OPS: Flag = Flag::new("max-txn-ops", Kind::Uint, "128", "maximum changes in one transaction");
static DEST_PREFIX: Flag =
    Flag::text("dest-prefix", "", "prefix that replaces --prefix in the destination (default: the same)");
static NO_DEST_PREFIX: Flag =
    Flag::switch("no-dest-prefix", "drop --prefix from the keys in the destination");
static DEST_CERT: Flag = Flag::text("dest-cert", "", "client certificate file for the destination");
static DEST_KEY: Flag = Flag::text("dest-key", "", "client key file for the destination");
static DEST_CACERT: Flag =
    Flag::text("dest-cacert", "", "CA bundle that verifies the destination's certificate");
static DEST_INSECURE_TRANSPORT: Flag =
    Flag::new("dest-insecure-transport", Kind::Bool, "true", "connect to the destination without TLS");
static DEST_USER: Flag =
    Flag::text("dest-user", "", "user[:password] for the destination (prompts for a missing password)");
static DEST_PASSWORD: Flag = Flag::text("dest-password", "", "password for the destination");

pub(super) static MAKE_MIRROR: Command = Command {
    usage: "[options] <destination>",
    example: "  etcdctl make-mirror --prefix /app/ http://10.0.1.1:2379",
    group: Some(UTILITY),
    flags: &[
        &PREFIX,
        &REV,
        &MAX_TXN_OPS,
        &DEST_PREFIX,
        &NO_DEST_PREFIX,
        &DEST_CERT,
        &DEST_KEY,
        &DEST_CACERT,
        &DEST_INSECURE_TRANSPORT,
        &DEST_USER,
        &DEST_PASSWORD,
    ],
    run: Some(|invocation| Box::pin(run(invocation))),
    ..Command::new("make-mirror", "Copies keys and their changes to another cluster")
};

async fn run(invocation: &mut Invocation) -> Result<(), Failure> {
    let [destination] = &invocation.matches.args[..] else {
        return Err(bad_args("make-mirror takes one destination argument"));
    };
    let destination = String::from_utf8_lossy(destination).into_owned();
    let credentials = credentials(&invocation.matches, &invocation.out)?;
    let session = Session::begin(invocation)?;
    let matches = &invocation.matches;
    let to = session.connect_elsewhere(&destination, credentials, tls(matches, &destination)?).await?;
    let from = session.connect().await?;
    if matches.bool(&NO_DEST_PREFIX) && !matches.bytes(&DEST_PREFIX).is_empty() {
        return Err(bad_args(
            "`--dest-prefix` and `--no-dest-prefix` cannot be set at the same time, choose one",
        ));
    }
    let mirror = Mirror::new(from, to, matches);
    stdio::make_stderr_lossy().map_err(failed)?;
    spawn_reporter(mirror.total.clone()).map_err(failed)?;
    let ended = mirror.run((matches.int(&REV) - 1).max(0)).await;
    mirror.total.finish_and_clear();
    ended?;
    Err(Failure::new(exit::ERROR, "<nil>"))
}

fn credentials(matches: &Matches, out: &Output) -> Result<Option<Credentials>, Failure> {
    let user = matches.text(&DEST_USER);
    let given = matches.text(&DEST_PASSWORD);
    if user.is_empty() {
        return Ok(None);
    }
    let (user, password) =
        password::resolve(user, given, password::Prompt::Stdio(out), "Destination Password: ")
            .map_err(|error| Failure::new(exit::ERROR, error))?;
    Ok(Some(Credentials::Password { user, password }))
}

/// The TLS connector for the destination, if it uses TLS.
fn tls(matches: &Matches, destination: &str) -> Result<Option<Arc<dyn TlsConnector>>, Failure> {
    let options = TlsOptions {
        cert_file: matches.path(&DEST_CERT),
        key_file: matches.path(&DEST_KEY),
        trusted_ca_file: matches.path(&DEST_CACERT),
        ..TlsOptions::default()
    };
    tls_connector(options, matches.bool(&DEST_INSECURE_TRANSPORT), &[destination.to_owned()])
}

/// Prints the number of mirrored keys periodically; a terminal also gets a live counter. Uses a thread, so
/// that an unread output does not stop the mirror. Of all write errors, only a closed pipe ends it.
fn spawn_reporter(total: ProgressBar) -> io::Result<()> {
    let report = move || {
        loop {
            thread::sleep(REPORT_EVERY);
            let line = format!("{}\n", total.position());
            let write = || Blocking(io::stdout()).write_all(line.as_bytes());
            // The bar is locked while it is suspended, so a pipe must not be written then.
            let written = if io::stdout().is_terminal() { total.suspend(write) } else { write() };
            match written {
                Ok(()) => {}
                Err(error) if error.kind() == io::ErrorKind::BrokenPipe => process::exit(PIPE_CLOSED.into()),
                Err(error) => errln!("Warning: write to standard output: {error}"),
            }
        }
    };
    thread::Builder::new().name("report".to_owned()).spawn(report).map(drop)
}

/// A record of the backlog.
#[derive(prost::Message)]
struct Batch {
    #[prost(message, repeated, tag = "1")]
    operations: Vec<RequestOp>,
    /// Whether the operations are one transaction. If not, they are independent.
    #[prost(bool, tag = "2")]
    is_atomic: bool,
    /// A key that the transaction updates or deletes, as it is named in the destination.
    #[prost(bytes = "bytes", optional, tag = "3")]
    existing_key: Option<Bytes>,
}

struct Mirror {
    from: Client,
    to: Destination,
    prefix: Vec<u8>,
    destination_prefix: Vec<u8>,
    max_operations: usize,
    total: ProgressBar,
    /// Whether the last call failed, so that an outage is reported once.
    is_failing: Cell<bool>,
}

impl Mirror {
    fn new(from: Client, to: Client, matches: &Matches) -> Self {
        let prefix = matches.bytes(&PREFIX);
        let mut destination_prefix = matches.bytes(&DEST_PREFIX);
        if destination_prefix.is_empty() && !matches.bool(&NO_DEST_PREFIX) {
            destination_prefix.clone_from(&prefix);
        }
        let max_operations = usize::try_from(matches.uint(&MAX_TXN_OPS)).unwrap_or(usize::MAX).max(1);
        Mirror {
            from,
            to: Destination::new(to),
            prefix,
            destination_prefix,
            max_operations,
            total: progress::keys("keys mirrored"),
            is_failing: Cell::new(false),
        }
    }

    /// Mirrors the changes after `revision`. With 0, copies the current keys first.
    async fn run(&self, revision: i64) -> Result<(), Failure> {
        let backlog = Backlog::new(std::env::temp_dir());
        // If reading fails, what was read before is still written.
        let read = async {
            let ended = self.read(revision, &backlog).await;
            backlog.close();
            Ok(ended)
        };
        let (ended, ()) = tokio::try_join!(read, self.write(&backlog))?;
        ended.map_err(failed)
    }

    async fn read(&self, revision: i64, backlog: &Backlog) -> Result<(), Error> {
        let mut syncer = Syncer::new(self.from.clone(), self.prefix.clone(), revision).await?;
        while revision == 0
            && let Some(page) = self.retry("source", async || syncer.next_page().await).await?
        {
            for kvs in page.chunks(COPY_BATCH_KEYS) {
                let kvs = kvs.iter().filter(|kv| self.copies(&kv.key));
                let operations = kvs.map(|kv| self.put(kv.key.clone(), kv.value.clone()).into()).collect();
                backlog
                    .push(&Batch { operations, is_atomic: false, existing_key: None }.encode_to_vec())
                    .await;
            }
        }
        let mut watch = syncer.updates();
        while let Some(mut update) = watch.next().await {
            if let Some(error) = update.error {
                return Err(error);
            }
            update.response.events.retain(|event| event.kv.as_ref().is_none_or(|kv| self.copies(&kv.key)));
            for events in group(&update.response.events, self.max_operations) {
                let operations = events.iter().map(|event| self.operation(event)).collect();
                // The version of a deletion is 0.
                let existing = events.iter().filter_map(|event| event.kv.as_ref()).find(|kv| kv.version != 1);
                let existing_key = existing.map(|kv| self.renamed(&kv.key));
                backlog.push(&Batch { operations, is_atomic: true, existing_key }.encode_to_vec()).await;
            }
        }
        Ok(())
    }

    async fn write(&self, backlog: &Backlog) -> Result<(), Failure> {
        let unreadable = |error| failed(format!("cannot read the buffered changes: {error}"));
        while let Some(record) = backlog.pop().await.map_err(unreadable)? {
            let batch = Batch::decode(Bytes::from(record)).map_err(|error| unreadable(error.into()))?;
            let size = if batch.is_atomic { self.max_operations } else { 1 };
            let writes = stream::iter(batch.operations.chunks(size)).map(Ok);
            writes
                .try_for_each_concurrent(CONCURRENT_WRITES, |ops| {
                    self.commit(ops, batch.existing_key.as_ref())
                })
                .await
                .map_err(failed)?;
        }
        Ok(())
    }

    /// Writes to the destination. A write whose response was lost is repeated.
    async fn commit(&self, operations: &[RequestOp], existing_key: Option<&Bytes>) -> Result<(), Error> {
        self.retry("destination", async || self.to.write(operations, existing_key).await).await?;
        self.total.inc(operations.len() as u64);
        Ok(())
    }

    /// Repeats `call` while its cluster is down or overloaded.
    async fn retry<T>(
        &self,
        side: &str,
        mut call: impl AsyncFnMut() -> Result<T, Error>,
    ) -> Result<T, Error> {
        loop {
            match call().await {
                Err(error) if error.is_transient() => {
                    if !self.is_failing.replace(true) {
                        errln!("Warning: the {side} is unavailable ({error}); retrying");
                    }
                    tokio::time::sleep(RETRY_DELAY).await;
                }
                result => {
                    self.is_failing.set(false);
                    return result;
                }
            }
        }
    }

    fn operation(&self, event: &Event) -> RequestOp {
        let kv = event.kv.clone().unwrap_or_default();
        let request = match event.r#type() {
            EventType::Put => Request::RequestPut(self.put(kv.key, kv.value)),
            EventType::Delete => {
                let key = self.renamed(&kv.key);
                Request::RequestDeleteRange(DeleteRangeRequest { key, ..DeleteRangeRequest::default() })
            }
        };
        RequestOp { request: Some(request) }
    }

    fn put(&self, key: Bytes, value: Bytes) -> PutRequest {
        PutRequest { key: self.renamed(&key), value, ..PutRequest::default() }
    }

    /// Whether `key` is mirrored. Each cluster has its own limits, unless the prefixes name them.
    fn copies(&self, key: &[u8]) -> bool {
        let is_limit = |key: &[u8]| key.starts_with(LIMITS_PREFIX.as_bytes());
        is_limit(&self.prefix)
            || is_limit(&self.destination_prefix)
            || !(is_limit(key) || is_limit(&self.renamed(key)))
    }

    /// The key in the destination.
    fn renamed(&self, key: &[u8]) -> Bytes {
        let rest = key.strip_prefix(&self.prefix[..]).unwrap_or(key);
        [&self.destination_prefix[..], rest].concat().into()
    }
}

/// Groups events into transactions: one per revision, split at `limit`.
fn group(events: &[Event], limit: usize) -> impl Iterator<Item = &[Event]> {
    let revision = |event: &Event| event.kv.as_ref().map_or(0, |kv| kv.mod_revision);
    events.chunk_by(move |a, b| revision(a) == revision(b)).flat_map(move |same| same.chunks(limit))
}

#[cfg(test)]
mod tests {
    use super::*;
    use oxetcd_api::mvccpb::KeyValue;
    use oxetcd_client::Code;

    #[test]
    fn a_leader_transfer_of_etcd_is_transient() {
        let unknown = |message: &str| Error::Rpc { code: Code::Unknown, message: message.to_owned() };
        assert!(unknown("raft proposal dropped").is_transient());
        assert!(!unknown("something else").is_transient());
    }

    #[test]
    fn changes_of_one_revision_stay_together_up_to_the_limit() {
        let event = |mod_revision| Event {
            kv: Some(KeyValue { mod_revision, ..KeyValue::default() }),
            ..Event::default()
        };
        let events = [2, 3, 3, 3, 4].map(event);
        let sizes = |limit| group(&events, limit).map(<[Event]>::len).collect::<Vec<_>>();
        assert_eq!(sizes(128), [1, 3, 1]);
        assert_eq!(sizes(2), [1, 2, 1, 1]);
    }
}
