//! `history`: lists the changes of a key or a prefix, oldest first.
//!
//! It watches from an old revision, and ends at the revision that was current when it began.

use super::{
    bad_args,
    diff::show_values,
    failed,
    get::key_range,
    paging::{self, Pages, current_revision},
    reconcile::check_format,
    timeline::{Author, Timeline, describe},
};
use crate::{
    args::{Command, Failure, Flag, Invocation, Matches},
    ctl::{KEY_VALUE, Session},
    print::{Format, Output, one_line},
    time,
    transfer::json_field,
};
use jiff::{Timestamp, tz::TimeZone};
use oxetcd_api::{
    etcdserverpb::{RangeRequest, StatusRequest, WatchCreateRequest},
    mvccpb::{Event, KeyValue, event::EventType},
};
use oxetcd_client::{Client, Error, ErrorKind};
use std::time::Duration;

/// After this long without an event, the member is asked whether the watch has caught up.
const QUIET_TIME: Duration = Duration::from_millis(50);
/// The same for a server that answers before the watch has caught up. etcd sends old events every 100 ms.
const LONG_QUIET_TIME: Duration = Duration::from_secs(2);

static AUTHORS: Flag =
    Flag::switch("authors", "add a column with who made each change; a terminal shows known authors anyway");
static DIFF: Flag = Flag::switch("diff", "show how the values changed");
static PREFIX: Flag = Flag::switch("prefix", "list the changes of all keys with this prefix");
static REV: Flag = Flag::int("rev", "begin at this revision");
static SINCE: Flag =
    Flag::text("since", "", "begin at this time: 2h, yesterday, \"2030-01-31 09:14\" or \"10m ago\"");

pub(super) static HISTORY: Command = Command {
    usage: "[options] <key>",
    long: "Lists the changes of a key or a prefix, oldest first, with their revisions, times and authors. \
           The list begins at the last compaction, and includes deleted keys.",
    example: "  etcdctl history /config/db/host --diff\n  etcdctl history /config/ --prefix --since 2h",
    group: Some(KEY_VALUE),
    flags: &[&AUTHORS, &DIFF, &PREFIX, &REV, &SINCE],
    run: Some(|invocation| Box::pin(run(invocation))),
    ..Command::new("history", "Lists the changes of a key or a prefix")
};

async fn run(invocation: &mut Invocation) -> Result<(), Failure> {
    let matches = &invocation.matches;
    let [key] = &matches.args[..] else {
        return Err(bad_args("history takes one key, or a prefix with --prefix"));
    };
    let (key, range_end) = key_range(key, None, matches.bool(&PREFIX), false);
    let start_revision = paging::revision(matches, &REV)?;
    let since = since(matches)?;
    let shows_values = matches.bool(&DIFF);
    let has_author_column = matches.bool(&AUTHORS);
    let session = Session::begin_extension(invocation)?;
    check_format(&session, "history")?;
    let client = session.connect_for_batches().await?;
    let end = current_revision(&client, key.clone()).await?;
    let mut timeline = Timeline::new(&session, &client);
    let start_revision = match since {
        Some(time) => first_revision_after(time, &mut timeline).await?,
        None => start_revision,
    };
    let mut listing = Listing {
        out: &session.out,
        timeline,
        zone: TimeZone::system(),
        is_json: session.style.format == Format::Json,
        shows_values,
        has_author_column,
        is_empty: true,
    };
    // A watch ends with the time limit of its client, so it needs a client without one.
    let watching = session.connect_within_rate().await?.require_leader();
    let mut request = WatchCreateRequest {
        key: key.clone(),
        range_end: range_end.clone(),
        start_revision: start_revision.max(1),
        prev_kv: shows_values,
        ..WatchCreateRequest::default()
    };
    let quiet = quiet_time(&client).await;
    while let Some(compacted) = list_changes(&client, &watching, &request, end, quiet, &mut listing).await? {
        session.out.flush();
        errln!("The changes before revision {compacted} have been compacted.");
        if start_revision == 0 && listing.is_empty {
            let range = RangeRequest {
                range_end: range_end.clone(),
                revision: compacted,
                ..RangeRequest::key(key.clone())
            };
            list_oldest_versions(&client, range, &mut listing).await?;
        }
        request.start_revision = compacted;
    }
    if listing.is_empty {
        errln!(
            "There are no changes{}.",
            if range_end.is_empty() { " of this key; --prefix lists a prefix" } else { "" }
        );
    }
    Ok(())
}

/// The time of `--since`, which also takes a day or a duration.
fn since(matches: &Matches) -> Result<Option<Timestamp>, Failure> {
    if matches.is_set(&SINCE) && matches.is_set(&REV) {
        return Err(bad_args("`--since` and `--rev` cannot be set at the same time, choose one"));
    }
    matches.is_set(&SINCE).then(|| time::parse_start_flag(&SINCE, &matches.text(&SINCE))).transpose()
}

/// A revision from which a watch misses no change after `time`.
async fn first_revision_after(time: Timestamp, timeline: &mut Timeline<'_>) -> Result<i64, Failure> {
    let at = timeline.bounds_at(time).await?;
    let first = at.earliest.map_or(1, |earliest| earliest + 1);
    match at.revision {
        Some(_) => errln!("Listing from revision {first}, the first after {}.", describe(time)),
        None => {
            errln!("Listing from revision {first}, because the revision at {} is unknown.", describe(time))
        }
    }
    Ok(first)
}

/// How long to wait for events before asking for progress. Older releases of etcd report progress ahead of
/// the events, so with them only silence marks the end. A server that hides its version counts as new.
async fn quiet_time(client: &Client) -> Duration {
    let version = client.status(StatusRequest {}).await.map(|status| status.version).unwrap_or_default();
    let numbers: Vec<u32> = version.split('.').map_while(|number| number.parse().ok()).collect();
    if !matches!(numbers[..], [3, 0..=3, _] | [3, 4, 0..=30] | [3, 5, 0..=12]) {
        return QUIET_TIME;
    }
    errln!(
        "Warning: etcd {version} cannot tell where the history ends. If it is busy, changes may be missing."
    );
    LONG_QUIET_TIME
}

/// Lists the changes that `request` watches, up to the revision `end`. If they are compacted, returns the
/// oldest revision that is left.
async fn list_changes(
    client: &Client,
    watching: &Client,
    request: &WatchCreateRequest,
    end: i64,
    quiet_time: Duration,
    listing: &mut Listing<'_>,
) -> Result<Option<i64>, Failure> {
    if request.start_revision > end {
        return Ok(None);
    }
    let mut request = request.clone();
    let mut watcher = watching.watcher().with_backpressure();
    let mut watch = watcher.watch(request.clone());
    loop {
        let Ok(update) = tokio::time::timeout(quiet_time, watch.next()).await else {
            // A member may search a long history in silence. This read fails if the cluster is gone instead.
            current_revision(client, request.key.clone()).await?;
            watcher.request_progress();
            continue;
        };
        let update = update.ok_or_else(|| failed(Error::Canceled))?;
        let response = &update.response;
        match update.error {
            Some(_) if response.compact_revision > request.start_revision => {
                return Ok(Some(response.compact_revision));
            }
            // The member is cut off, or the user is over its rate. The next stream goes to the next member.
            Some(error) if error.kind() == Some(ErrorKind::NoLeader) || error.exceeds_rate() => {
                tokio::time::sleep(QUIET_TIME).await;
                current_revision(client, request.key.clone()).await?;
                watcher = watching.watcher().with_backpressure();
                watch = watcher.watch(request.clone());
                continue;
            }
            Some(error) => return Err(failed(error)),
            None => {}
        }
        let events = &response.events;
        listing.print(&events[..events.partition_point(|event| revision_of(event) <= end)]).await;
        if let Some(last) = events.last() {
            request.start_revision = revision_of(last) + 1;
        }
        let progress = response.header.filter(|_| update.is_progress()).map(|header| header.revision);
        if events.last().map(revision_of).or(progress).is_some_and(|reached| reached >= end) {
            return Ok(None);
        }
    }
}

/// Lists the versions that were written before the compaction at `range.revision` and survived it, by key.
async fn list_oldest_versions(
    client: &Client,
    range: RangeRequest,
    listing: &mut Listing<'_>,
) -> Result<(), Failure> {
    let compacted = range.revision;
    let mut pages = Pages::new(client, range);
    loop {
        let page = pages.next().await?;
        let older = page.kvs.into_iter().filter(|kv| kv.mod_revision < compacted);
        listing.print(&older.map(|kv| Event { kv: Some(kv), ..Event::default() }).collect::<Vec<_>>()).await;
        if !page.more {
            return Ok(());
        }
    }
}

fn revision_of(event: &Event) -> i64 {
    event.kv.as_ref().map_or(0, |kv| kv.mod_revision)
}

fn key_of(event: &Event) -> &[u8] {
    event.kv.as_ref().map_or(&[], |kv| &kv.key)
}

/// The column of authors. A user's name is quoted if it could be taken for one of the two other texts.
fn author_text(author: Option<&Author>) -> String {
    match author {
        None => "-".to_owned(),
        Some(Author::LeaseEnded) => "lease ended".to_owned(),
        Some(Author::User(name)) => match one_line(name) {
            name if matches!(name.trim(), "-" | "lease ended") => format!("\"{name}\""),
            name => name,
        },
    }
}

/// Prints changes with their times and authors.
struct Listing<'a> {
    out: &'a Output,
    timeline: Timeline<'a>,
    zone: TimeZone,
    is_json: bool,
    shows_values: bool,
    /// Whether every line of text ends in an author. Scripts may rely on four columns, so they must ask for it.
    has_author_column: bool,
    /// Whether nothing has been printed yet.
    is_empty: bool,
}

impl Listing<'_> {
    async fn print(&mut self, events: &[Event]) {
        let groups: Vec<&[Event]> =
            events.chunk_by(|one, other| revision_of(one) == revision_of(other)).collect();
        let revisions: Vec<i64> = groups.iter().map(|group| revision_of(&group[0])).collect();
        let times_ms = self.timeline.times_of(&revisions).await;
        let authors = if self.has_author_column || self.is_json || self.out.is_terminal() {
            let changes: Vec<_> =
                groups.iter().map(|group| (revision_of(&group[0]), key_of(&group[0]))).collect();
            self.timeline.authors_of(&changes).await
        } else {
            vec![None; groups.len()]
        };
        for ((group, time_ms), author) in groups.into_iter().zip(times_ms).zip(authors) {
            // The time is rounded up, so that `get --at` with it shows the change.
            let time =
                time_ms.and_then(|time_ms| Timestamp::from_millisecond(time_ms.saturating_add(999)).ok());
            let time = time.map(|time| time::format(time, &self.zone));
            for event in group {
                self.print_event(event, time.as_deref(), author.as_ref());
            }
            self.is_empty = false;
        }
    }

    fn print_event(&self, event: &Event, time: Option<&str>, author: Option<&Author>) {
        let Some(KeyValue { key, value, mod_revision, version, .. }) = &event.kv else { return };
        let is_deletion = event.r#type() == EventType::Delete;
        let change = match version {
            _ if is_deletion => "deleted",
            1 => "created",
            _ => "modified",
        };
        let previous = event.prev_kv.as_ref().map(|kv| &kv.value[..]);
        if !self.is_json {
            let author = match author {
                None if !self.has_author_column => String::new(),
                author => format!("\t{}", author_text(author)),
            };
            self.out.line(format_args!(
                "{mod_revision}\t{}\t{}\t{change}{author}",
                time.unwrap_or("-"),
                one_line(key)
            ));
            if self.shows_values {
                show_values(self.out, previous.unwrap_or_default(), value);
            }
            return;
        }
        let time = serde_json::Value::from(time);
        let mut line = format!(
            r#"{{"revision":{mod_revision},"time":{time},{},"change":"{change}""#,
            json_field("key", key)
        );
        if self.shows_values && !is_deletion {
            line += &format!(",{}", json_field("value", value));
        }
        if let Some(previous) = previous {
            line += &format!(",{}", json_field("previous_value", previous));
        }
        match author {
            Some(Author::User(name)) => line += &format!(",{}", json_field("author", name)),
            Some(Author::LeaseEnded) => line += r#","lease_ended":true"#,
            None => {}
        }
        self.out.line(format_args!("{line}}}"));
    }
}
