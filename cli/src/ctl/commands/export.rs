//! `export`: writes the keys of one revision as lines of JSON.

use super::{bad_args, failed, get::CONSISTENCY, is_serializable, paging};
use crate::{
    args::{Command, Failure, Flag, Invocation},
    ctl::{KEY_VALUE, Session},
    transfer::Writer,
};
use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{LeaseTimeToLiveRequest, RangeRequest},
    mvccpb::KeyValue,
};
use oxetcd_client::{Client, Error};
use std::{
    collections::{HashMap, HashSet},
    time::Duration,
};

const CONCURRENT_LOOKUPS: usize = 32;
/// The cache of TTLs is cleared at this size.
const MAX_CACHED_LEASES: usize = 100_000;
/// How long a serializable export waits for a TTL, which only a leader knows.
const LEADER_TIMEOUT: Duration = Duration::from_secs(3);

static REV: Flag = Flag::int("rev", "export the keys as they were at this revision");

pub(super) static EXPORT: Command = Command {
    usage: "[options] <prefix>",
    long: "Writes the keys with a prefix, all from one revision, to standard output: one line of JSON per key. \
           `import` reads it. The prefix \"\" is all keys.",
    example: "  etcdctl export /app/ > app.jsonl\n  etcdctl export /app/ --rev 41 > before.jsonl",
    group: Some(KEY_VALUE),
    flags: &[&CONSISTENCY, &REV],
    run: Some(|invocation| Box::pin(run(invocation))),
    ..Command::new("export", "Writes the keys with a prefix as lines of JSON")
};

async fn run(invocation: &mut Invocation) -> Result<(), Failure> {
    let [prefix] = &invocation.matches.args[..] else {
        return Err(bad_args("export takes one prefix; \"\" is all keys"));
    };
    let prefix = Bytes::from(prefix.clone());
    let mut session = Session::begin_extension(invocation)?;
    let serializable = is_serializable(&invocation.matches.text(&CONSISTENCY))?;
    let request = RangeRequest {
        revision: paging::revision(&invocation.matches, &REV)?,
        serializable,
        ..RangeRequest::prefix(prefix.clone())
    };
    if serializable {
        session.pin_to_one_member().await;
    }
    let client = session.connect_for_batches().await?;
    let lease_client = if serializable { client.with_timeout(LEADER_TIMEOUT) } else { client.clone() };
    let mut pages = paging::Pages::new(&client, request);
    let mut page = pages.next().await?;
    let mut writer = Writer::begin(&session.out, pages.revision(), &prefix, page.count);
    let mut ttls_s = HashMap::new();
    let mut lookup_error = None;
    loop {
        if lookup_error.is_none() {
            match look_up_leases(&lease_client, &page.kvs, &mut ttls_s).await {
                Err(error) if !serializable => return Err(failed(error)),
                looked_up => lookup_error = looked_up.err(),
            }
        }
        for kv in std::mem::take(&mut page.kvs) {
            writer.key(&kv, ttls_s.get(&kv.lease).copied());
        }
        if !page.more {
            writer.finish();
            if let Some(error) = lookup_error {
                errln!(
                    "Warning: leases are exported without their TTLs, which only a leader knows ({error}); \
                     import them with --lease-ttl"
                );
            }
            return Ok(());
        }
        page = pages.next().await?;
    }
}

/// Adds the remaining TTLs of the keys' leases to `ttls_s`.
async fn look_up_leases(
    client: &Client,
    kvs: &[KeyValue],
    ttls_s: &mut HashMap<LeaseId, i64>,
) -> Result<(), Error> {
    if ttls_s.len() >= MAX_CACHED_LEASES {
        ttls_s.clear();
    }
    let unknown: HashSet<_> =
        kvs.iter().map(|kv| kv.lease).filter(|id| *id != 0 && !ttls_s.contains_key(id)).collect();
    let lookups = unknown.into_iter().map(|id| async move {
        let lease = client.lease_time_to_live(LeaseTimeToLiveRequest { id, keys: false }).await?;
        // Seconds are rounded down, and in the file 0 means that the lease has ended.
        Ok::<_, Error>((id, if lease.ttl == 0 { 1 } else { lease.ttl }))
    });
    ttls_s.extend(stream::iter(lookups).buffer_unordered(CONCURRENT_LOOKUPS).try_collect::<Vec<_>>().await?);
    Ok(())
}
