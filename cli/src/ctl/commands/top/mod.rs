//! `top`: live key counts, sizes and write rates by prefix, or the load of [users].
//!
//! For prefixes it uses only the public API: one paginated read at a fixed revision, then a watch with previous values.
//! The totals are therefore exact, and cost the members one scan and one watcher. Only totals per prefix are
//! kept, no keys.

mod sums;
mod users;
mod view;

use super::{bad_args, failed, prefix_range};
use crate::{
    args::{Command, Failure, Flag, Invocation, Kind},
    ctl::{Session, UTILITY},
    go::words::human_bytes,
    interrupt::{exit_on_interrupt, fail_on_interrupt},
    print::Format,
};
use oxetcd_api::etcdserverpb::{RangeRequest, StatusRequest, WatchCreateRequest};
use oxetcd_client::{Client, Error};
use std::{io::IsTerminal as _, time::Duration};
use sums::Sums;
use tokio::time::Instant;

/// Keys per page.
const PAGE_KEYS: i64 = 500;
/// The shortest refresh interval.
const INTERVAL_MIN: Duration = Duration::from_millis(100);

static BY: Flag = Flag::text("by", "prefix", "what to rank (prefix, user)").choices(&["prefix", "user"]);
static DEPTH: Flag = Flag::new("depth", Kind::Uint, "1", "number of '/'-separated key segments in a prefix");
static INTERVAL: Flag =
    Flag::new("interval", Kind::Duration, "2s", "refresh interval, over which rates are averaged");
static LIMIT: Flag =
    Flag::new("limit", Kind::Uint, "20", "maximum number of rows; further prefixes are summed up");
static SORT: Flag =
    Flag::text("sort", "bytes", "sort column (bytes, keys, writes)").choices(&["bytes", "keys", "writes"]);
static ONCE: Flag =
    Flag::switch("once", "show one interval and exit (implied by JSON, or if stdout is not a terminal)");

pub(super) static TOP: Command = Command {
    usage: "[options] [prefix]",
    example: "  etcdctl top --depth 2 --once\n  etcdctl top --by user",
    group: Some(UTILITY),
    long: "Shows key counts, sizes and write rates by prefix, for the keys under [prefix] or for all keys. It reads \
           all values once, then watches for changes. With --by user, which needs the role root, it shows \
           the load of each user on all members: first those who are being refused, then the busiest. The official etcdctl has no such command.",
    flags: &[&BY, &DEPTH, &INTERVAL, &LIMIT, &SORT, &ONCE],
    run: Some(|invocation| Box::pin(run(invocation))),
    ..Command::new("top", "Shows keys, bytes and writes by prefix, or the load by user")
};

async fn run(invocation: &mut Invocation) -> Result<(), Failure> {
    if invocation.matches.args.len() > 1 {
        return Err(bad_args("top takes at most one prefix"));
    }
    let session = Session::begin_extension(invocation)?;
    let matches = &invocation.matches;
    let prefix = matches.args.first().cloned().unwrap_or_default();
    let order = view::Order::named(&matches.text(&SORT))
        .ok_or_else(|| bad_args("--sort must be bytes, keys or writes"))?;
    let number = |flag| usize::try_from(matches.uint(flag)).unwrap_or(usize::MAX);
    let interval = matches.duration(&INTERVAL).wait().max(INTERVAL_MIN);
    let depth = number(&DEPTH);
    let limit = number(&LIMIT);
    let is_json = session.style.format == Format::Json;
    let redraws = !matches.bool(&ONCE) && !is_json && std::io::stdout().is_terminal();
    if matches.bool(&ONCE) {
        fail_on_interrupt()?;
    } else {
        exit_on_interrupt()?;
    }
    match matches.text(&BY).as_str() {
        "user" if !matches.args.is_empty() || matches.is_set(&DEPTH) || matches.is_set(&SORT) => {
            return Err(bad_args("top --by user takes no prefix, --depth or --sort"));
        }
        "user" => return users::run(&session, interval, limit, redraws).await,
        "prefix" if matches!(session.style.format, Format::Fields | Format::Protobuf) => {
            return Err(bad_args("the output formats are simple, table and json"));
        }
        "prefix" => {}
        _ => return Err(bad_args("--by must be prefix or user")),
    }
    let client = session.connect().await?;
    let mut top = Top { sums: Sums::new(&prefix, depth), revision: 0, client, prefix };
    top.read_all().await.map_err(failed)?;
    // The database's size cannot be compared with a part of the keys.
    let note = if top.prefix.is_empty() { history_note(&top.client, &top.sums).await } else { None };
    let other_lines = view::OTHER_LINES + note.as_ref().map_or(0, |note| note.lines().count());
    top.follow(interval, |top, took| {
        if redraws {
            session.out.clear_screen();
        }
        let window = session.out.window().filter(|_| redraws);
        let limit = window.map_or(limit, |window| limit.min(window.rows.saturating_sub(other_lines)));
        let show = if is_json { view::show_json } else { view::show };
        show(&session.out, &top.sums, top.revision, took, order, limit);
        session.out.flush();
        if let Some(note) = &note {
            errln!("{note}");
        }
        redraws
    })
    .await
    .map_err(failed)
}

struct Top {
    client: Client,
    prefix: Vec<u8>,
    sums: Sums,
    /// The latest revision seen.
    revision: i64,
}

impl Top {
    /// Reads all keys at one revision.
    async fn read_all(&mut self) -> Result<(), Error> {
        let (mut key, range_end) = prefix_range(&self.prefix);
        loop {
            let request = RangeRequest {
                key: key.clone(),
                range_end: range_end.clone(),
                limit: PAGE_KEYS,
                revision: self.revision,
                // A stale start is fine: the watch catches up.
                serializable: true,
                ..RangeRequest::default()
            };
            let page = self.client.range(request).await?;
            if self.revision == 0 {
                self.revision = page.header.map_or(0, |header| header.revision);
            }
            for kv in &page.kvs {
                self.sums.found(kv);
            }
            match page.kvs.last() {
                Some(last) if page.more => key = [&last.key[..], &[0]].concat().into(),
                _ => return Ok(()),
            }
        }
    }

    /// Watches for changes. `show` is called after each interval with its length, and returns whether to
    /// continue.
    async fn follow(
        &mut self,
        interval: Duration,
        show: impl Fn(&Top, Duration) -> bool,
    ) -> Result<(), Error> {
        let (key, range_end) = prefix_range(&self.prefix);
        let request = WatchCreateRequest {
            key,
            range_end,
            start_revision: self.revision + 1,
            prev_kv: true,
            ..WatchCreateRequest::default()
        };
        let mut watch = self.client.watch(request);
        let mut since = Instant::now();
        loop {
            let next = tokio::time::timeout_at(since + interval, watch.next()).await;
            match next {
                Ok(None) => return Ok(()),
                Ok(Some(update)) => {
                    if let Some(error) = update.error {
                        return Err(error);
                    }
                    let revision = update.response.header.map_or(0, |header| header.revision);
                    self.revision = self.revision.max(revision);
                    for event in &update.response.events {
                        self.sums.changed(event);
                    }
                    // A busy stream must not delay the next refresh.
                    if since.elapsed() < interval {
                        continue;
                    }
                }
                Err(_) => {}
            }
            if !show(self, since.elapsed()) {
                return Ok(());
            }
            self.sums.begin_interval();
            since = Instant::now();
        }
    }
}

/// A generous estimate of what a record takes beyond its key and value.
const RECORD_OVERHEAD_BYTES: i64 = 200;
/// A smaller excess may be the storage engine's own.
const EXCESS_MIN_BYTES: i64 = 1 << 20;
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);

/// A note for the operator, if the database is far larger than all current keys, whose totals are `sums`.
async fn history_note(client: &Client, sums: &Sums) -> Option<String> {
    let status = tokio::time::timeout(STATUS_TIMEOUT, client.status(StatusRequest::default())).await;
    let in_use_bytes = status.ok()?.ok()?.db_size_in_use;
    let all = sums.iter().fold(sums.rest(), |all, (_, sum)| all.plus(sum));
    // Pages may be only half full.
    let explained_bytes = 2 * (all.bytes + all.keys * RECORD_OVERHEAD_BYTES) + EXCESS_MIN_BYTES;
    (in_use_bytes > explained_bytes).then(|| {
        format!(
            "Note: BYTES counts only current values, but the database has {} in use.\n\
             The rest is probably history: compact it, and find writers with --sort=writes.",
            human_bytes(in_use_bytes.unsigned_abs())
        )
    })
}
