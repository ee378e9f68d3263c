//! `make-mirror`: copies keys to another cluster, then replicates every change.

use super::{bad_args, failed};
use crate::{
    args::{Command, Failure, Flag, Invocation, Kind, Matches},
    ctl::{Session, UTILITY, password, tls_connector},
    exit,
    print::Output,
    progress,
};
use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use indicatif::ProgressBar;
use oxetcd_api::{
    etcdserverpb::{DeleteRangeRequest, PutRequest, RequestOp, TxnRequest, request_op::Request},
    mvccpb::{Event, event::EventType},
};
use oxetcd_client::{Client, Credentials, Error, TlsConnector, TlsOptions, mirror::Syncer};
use std::{sync::Arc, time::Duration};

/// Concurrent writes during the initial copy, whose order does not matter.
const CONCURRENT_WRITES: usize = 32;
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
    report(session.out.clone(), mirror.total.clone());
    mirror.run((matches.int(&REV) - 1).max(0)).await.map_err(failed)?;
    Err(Failure::new(exit::ERROR, "<nil>"))
}

fn credentials(matches: &Matches, out: &Output) -> Result<Option<Credentials>, Failure> {
    let (user, given) = (matches.text(&DEST_USER), matches.text(&DEST_PASSWORD));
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

/// Prints the number of mirrored keys periodically; a terminal also gets a live counter.
fn report(out: Output, total: ProgressBar) {
    tokio::task::spawn_local(async move {
        loop {
            tokio::time::sleep(REPORT_EVERY).await;
            progress::show_position(&total, &out);
        }
    });
}

struct Mirror {
    from: Client,
    to: Client,
    prefix: Vec<u8>,
    destination_prefix: Vec<u8>,
    max_operations: usize,
    total: ProgressBar,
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
            to,
            prefix,
            destination_prefix,
            max_operations,
            total: progress::keys("keys mirrored"),
        }
    }

    /// Mirrors the changes after `revision`. With 0, copies the current keys first.
    async fn run(&self, revision: i64) -> Result<(), Error> {
        let mut syncer = Syncer::new(self.from.clone(), self.prefix.clone(), revision).await?;
        if revision == 0 {
            self.copy_state(&mut syncer).await?;
        }
        let mut watch = syncer.updates();
        while let Some(update) = watch.next().await {
            if let Some(error) = update.error {
                return Err(error);
            }
            for operations in group(&update.response.events, self.max_operations) {
                let operations: Vec<_> = operations.iter().map(|event| self.operation(event)).collect();
                self.total.inc(operations.len() as u64);
                self.to.txn(TxnRequest { success: operations, ..TxnRequest::default() }).await?;
            }
        }
        Ok(())
    }

    async fn copy_state(&self, syncer: &mut Syncer) -> Result<(), Error> {
        while let Some(page) = syncer.next_page().await? {
            let puts = page.into_iter().map(|kv| self.put(kv.key, kv.value));
            let writes = stream::iter(puts.map(|put| self.to.put(put))).buffer_unordered(CONCURRENT_WRITES);
            writes
                .try_for_each(|_| async {
                    self.total.inc(1);
                    Ok(())
                })
                .await?;
        }
        Ok(())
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
