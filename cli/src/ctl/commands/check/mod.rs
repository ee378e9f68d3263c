//! `check`: measures a cluster's write performance and memory use.
//!
//! Both checks write under a prefix of their own, and delete what they wrote. [`load`] drives the writes,
//! [`stats`] aggregates the results.

mod datascale;
mod load;
mod perf;
mod stats;

use super::{failed, prefix_range};
use crate::{
    args::{Command, Failure, Flag, Invocation, Matches},
    ctl::{Session, UTILITY},
    exit,
    go::quote::quote,
    interrupt::{Interrupt, ended_by},
    print::Output,
};
use load::{Shape, Writers};
use oxetcd_api::etcdserverpb::{
    CompactionRequest, DefragmentRequest, DeleteRangeRequest, DeleteRangeResponse, RangeRequest,
};
use oxetcd_client::{Client, Error};
use rustix::process::Signal;
use stats::Stats;
use std::time::Duration;

static LOAD: Flag = Flag::text("load", "s", "workload size: s(mall), m(edium), l(arge) or xl(arge)")
    .choices(&["s", "m", "l", "xl", "small", "medium", "large", "xLarge"]);
static AUTO_COMPACT: Flag = Flag::switch("auto-compact", "compact the store after the check");
static AUTO_DEFRAG: Flag = Flag::switch("auto-defrag", "defragment the members after the check");

/// The timeout of the initial read.
const FIRST_READ_TIMEOUT: Duration = Duration::from_secs(60);
/// The timeout of each cleanup step.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) static CHECK: Command = Command {
    usage: "<subcommand>",
    group: Some(UTILITY),
    long: "Checks a cluster's performance and memory use",
    commands: &[&datascale::DATASCALE, &perf::PERF],
    ..Command::new("check", "Performance checks. Use `etcdctl check --help` to see subcommands")
};

/// The workload size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Load {
    Small,
    Medium,
    Large,
    ExtraLarge,
}

impl Load {
    fn chosen(matches: &Matches) -> Result<Self, Failure> {
        Ok(match matches.text(&LOAD).as_str() {
            "s" | "small" => Load::Small,
            "m" | "medium" => Load::Medium,
            "l" | "large" => Load::Large,
            "xl" | "xLarge" => Load::ExtraLarge,
            other => {
                return Err(Failure::new(exit::BAD_FEATURE, format!("unknown load option {other}"))
                    .with_hint("the loads are s, m, l and xl"));
            }
        })
    }

    /// The number of concurrent clients, each with its own connection.
    fn clients(self) -> usize {
        match self {
            Load::Small => 50,
            Load::Medium => 200,
            Load::Large => 500,
            Load::ExtraLarge => 1000,
        }
    }
}

/// A connected check whose prefix was empty.
struct Check {
    load: Load,
    prefix: Vec<u8>,
    session: Session,
    /// The writers' clients, until the writers start.
    clients: Vec<Client>,
    /// One of those clients, for unmeasured calls.
    client: Client,
    compacts: bool,
    defragments: bool,
}

impl Check {
    /// Connects, and checks that the prefix is empty. `quote` surrounds the command that the error message
    /// suggests.
    async fn begin(invocation: &mut Invocation, prefix: &'static Flag, quote: &str) -> Result<Self, Failure> {
        let load = Load::chosen(&invocation.matches)?;
        let session = Session::begin(invocation)?;
        let matches = &invocation.matches;
        let mut clients = Vec::with_capacity(load.clients());
        for _ in 0..load.clients() {
            clients.push(session.connect().await?);
        }
        let check = Check {
            load,
            prefix: matches.bytes(prefix),
            client: clients[0].clone(),
            clients,
            session,
            compacts: matches.bool(&AUTO_COMPACT),
            defragments: matches.bool(&AUTO_DEFRAG),
        };
        let prefix = String::from_utf8_lossy(&check.prefix);
        check.expect_unused(&format!("{quote}etcdctl del --prefix {prefix}{quote}")).await?;
        Ok(check)
    }

    /// Fails if the prefix has keys, which the cleanup would delete. `remedy` is the command to suggest.
    async fn expect_unused(&self, remedy: &str) -> Result<(), Failure> {
        let (key, range_end) = prefix_range(&self.prefix);
        let request = RangeRequest { key, range_end, limit: 1, ..RangeRequest::default() };
        let found = self.client.with_timeout(FIRST_READ_TIMEOUT).range(request).await.map_err(failed)?;
        if found.kvs.is_empty() {
            return Ok(());
        }
        let message = format!("prefix {} has keys. Delete with {remedy} first", quote(&self.prefix));
        Err(Failure::new(exit::INVALID_INPUT, message))
    }

    /// Writes keys at the rate of `pace`, until done or the user presses ^C. Returns the results and the
    /// elapsed time. `written` is called after each write.
    async fn write(
        &mut self,
        (key_bytes, value_bytes): (usize, usize),
        written: impl Fn() + 'static,
        pace: impl AsyncFnOnce(&Writers),
    ) -> Result<(Stats, Duration), Failure> {
        // Listen before the first write, so that an interrupt never leaves keys behind.
        let mut interrupt = Interrupt::listen()?;
        let shape = Shape::new(&self.prefix, key_bytes, value_bytes);
        let writers = Writers::start(std::mem::take(&mut self.clients), shape, written);
        let signal = tokio::select! {
            () = pace(&writers) => None,
            signal = interrupt.received() => Some(signal),
        };
        let results = writers.finish().await;
        // Ctrl+C asks for the results so far. After any other signal, a script must not take the check as
        // passed.
        if let Some(signal) = signal.filter(|signal| *signal != Signal::INT) {
            self.delete_all(&self.client.with_timeout(CLEANUP_TIMEOUT)).await.map_err(failed)?;
            return Err(ended_by(signal));
        }
        Ok(results)
    }

    /// Deletes all keys with the prefix, within the timeout of `client`.
    async fn delete_all(&self, client: &Client) -> Result<DeleteRangeResponse, Error> {
        let (key, range_end) = prefix_range(&self.prefix);
        client.delete_range(DeleteRangeRequest { key, range_end, prev_kv: false }).await
    }

    /// Compacts, if the keys were deleted, and defragments, each if requested.
    async fn clean_up(&self, deleted: Option<DeleteRangeResponse>) -> Result<(), Failure> {
        if let (Some(deleted), true) = (deleted, self.compacts) {
            self.compact(deleted.header.map_or(0, |header| header.revision)).await?;
        }
        if self.defragments {
            self.defragment_all().await?;
        }
        Ok(())
    }

    async fn compact(&self, revision: i64) -> Result<(), Failure> {
        let out = &self.session.out;
        out.line(format_args!("Compacting with revision {revision}"));
        out.flush();
        let request = CompactionRequest { revision, physical: true };
        self.client.with_timeout(CLEANUP_TIMEOUT).compact(request).await.map_err(failed)?;
        out.line(format_args!("Compacted with revision {revision}"));
        Ok(())
    }

    /// Defragments every member that can be reached, and returns the first failure.
    async fn defragment_all(&self) -> Result<(), Failure> {
        let mut result = Ok(());
        for endpoint in self.client.endpoints() {
            result = result.and(self.defragment(&endpoint).await);
        }
        result
    }

    async fn defragment(&self, endpoint: &str) -> Result<(), Failure> {
        let session = &self.session;
        session.out.line(format_args!("Defragmenting {}", quote(endpoint)));
        session.out.flush();
        let client = session.connect_to(endpoint).await.map_err(failed)?;
        client.with_timeout(CLEANUP_TIMEOUT).defragment(DefragmentRequest {}).await.map_err(failed)?;
        session.out.line(format_args!("Defragmented {}", quote(endpoint)));
        Ok(())
    }
}

/// Prints the failed calls, and returns whether there were any.
fn report_errors(stats: &Stats, out: &Output) -> bool {
    if stats.errors.is_empty() {
        return false;
    }
    out.line("FAIL: too many errors");
    for (error, count) in &stats.errors {
        out.line(format_args!("FAIL: ERROR({error}) -> {count}"));
    }
    true
}
