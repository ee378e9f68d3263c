//! Sends the same requests to the official server and ours, and compares them after each step.

use super::{
    call::{Call, Response},
    database::Database,
    generate::resolve,
    side::Side,
    step::Step,
    watches::Notice,
};
use anyhow::{Context, Result};
use prost_reflect::{DynamicMessage, Value};
use std::{path::Path, time::Duration};
use tokio::time::timeout;

/// Where the two servers diverged.
pub(super) struct Difference {
    /// The steps up to there, as they were sent.
    pub(super) sent: Vec<Step>,
    pub(super) official: String,
    pub(super) ours: String,
}

/// The official server and ours.
#[derive(Clone, Copy)]
pub(super) struct Programs<'a> {
    pub(super) official: &'a Path,
    pub(super) ours: &'a Path,
    /// Where ours stores its data, if not in its directory.
    pub(super) database: Option<&'a Database>,
}

/// The furthest ahead of the current revision that a watch may start.
const FARTHEST_START: usize = 2;
/// Ends a step in which a server does not respond. The waits for watches are shorter, because their errors
/// say more.
const STEP_LIMIT: Duration = Duration::from_secs(300);

pub(super) struct Pair<'a> {
    official: Side,
    ours: Side,
    /// The highest revision seen in a response.
    revision: i64,
    last_write: Call,
    /// The revisions of all compaction requests.
    compactions: Vec<i64>,
    /// On a database, ours refuses to defragment.
    database: Option<&'a Database>,
}

impl<'a> Pair<'a> {
    pub(super) async fn start(programs: Programs<'a>) -> Result<Pair<'a>> {
        let official = Side::start(programs.official, None).await?;
        let ours = Side::start(programs.ours, programs.database.map(Database::url)).await?;
        let last_write = Call::new("KV", "Put", r#"{"key": "bGFzdA=="}"#)?;
        Ok(Pair {
            official,
            ours,
            revision: 1,
            last_write,
            compactions: Vec::new(),
            database: programs.database,
        })
    }

    /// Takes one step after the other until the servers differ.
    pub(super) async fn run(mut self, steps: &[Step]) -> Result<Option<Difference>> {
        let mut sent = Vec::with_capacity(steps.len());
        for (number, step) in steps.iter().enumerate() {
            if let Some(database) = self.database {
                database.before_step(number, &self.ours.server)?;
            }
            let mut step = step.clone();
            let taken = timeout(STEP_LIMIT, self.take(&mut step)).await;
            let difference =
                taken.with_context(|| format!("a server does not respond to step {number}: {step}"))??;
            sent.push(step);
            if let Some((official, ours)) = difference {
                return Ok(Some(Difference { sent, official, ours }));
            }
        }
        Ok(None)
    }

    /// Both servers' results, if they differ.
    async fn take(&mut self, step: &mut Step) -> Result<Option<(String, String)>> {
        if self.database.is_some()
            && matches!(step, Step::Call(_, call) if call.method.name() == "Defragment")
        {
            return Ok(None);
        }
        // Otherwise a watch's progress before a compaction or cancellation would depend on timing.
        let ends_watches = match step {
            Step::Call(_, call) => call.method.name() == "Compact",
            Step::CancelWatch(_) => true,
            _ => false,
        };
        // Reusing the id of a watch that began before a compaction would also depend on timing.
        let names_id = matches!(step, Step::Watch(create) if create.has_field_by_name("watch_id"));
        // Ours ends a stream whose credentials no longer hold, so both are opened again after such a call.
        let may_end_stream = matches!(step, Step::Call(_, call)
            if matches!(call.method.name(), "AuthEnable" | "UserChangePassword" | "UserAdd"));
        if ends_watches || names_id || may_end_stream {
            let difference = self.compare_watches().await?;
            if difference.is_some() {
                return Ok(difference);
            }
        }
        let Pair { official, ours, revision, compactions, database, .. } = self;
        match step {
            Step::Call(user, call) => {
                resolve(&mut call.request, *revision);
                let named = call.request.get_field_by_name("revision").and_then(|named| named.as_i64());
                if database.is_some() && is_cached_hash(call, named, compactions) {
                    return Ok(None);
                }
                // Ours refuses an empty password, and a new one for a user who has none: see docs/differences.md.
                if call.method.name() == "Authenticate" && !call.request.has_field_by_name("password") {
                    return Ok(None);
                }
                if call.method.name() == "UserAdd" {
                    call.request.clear_field_by_name("options");
                }
                if call.method.name() == "Compact" {
                    // A compaction at revision 0 would make etcd's HashKV differ: see docs/differences.md.
                    if !call.request.has_field_by_name("revision") {
                        return Ok(None);
                    }
                    compactions.extend(named);
                    // HashKV at this revision changes its response once the background compaction has
                    // finished.
                    call.request.set_field_by_name("physical", Value::Bool(true));
                }
                let responses = call_both(official, ours, *user, call).await?;
                if may_end_stream {
                    tokio::try_join!(official.reopen_watches(), ours.reopen_watches())?;
                }
                let Some((official, ours)) = responses else { return Ok(None) };
                if let Response::Message(message) = &official {
                    *revision = revision_of(message).unwrap_or(0).max(*revision);
                }
                return Ok((official != ours).then(|| (official.to_string(), ours.to_string())));
            }
            Step::Watch(create) => {
                resolve(create, *revision);
                let create = || create.transcode_to();
                official.watches.create(create()?).await?;
                ours.watches.create(create()?).await?;
                if names_id {
                    return self.compare_watches().await;
                }
            }
            Step::CancelWatch(id) => {
                // The permanent watch is never cancelled.
                if *id != 0 {
                    official.watches.cancel(*id).await?;
                    ours.watches.cancel(*id).await?;
                }
            }
            Step::Restart { kill } => {
                official.restart(*kill).await?;
                ours.restart(*kill).await?;
            }
            Step::CompareWatches => return self.compare_watches().await,
        }
        Ok(None)
    }

    /// Compares the events that both servers' watches received.
    async fn compare_watches(&mut self) -> Result<Option<(String, String)>> {
        // No watch may start after the last write, or progress requests get no response.
        for _ in 0..FARTHEST_START {
            let mut put = Step::Call(Some("root"), Box::new(self.last_write.clone()));
            let before = self.revision;
            if let Some(difference) = Box::pin(self.take(&mut put)).await? {
                return Ok(Some(difference));
            }
            if self.revision == before {
                // An alarm refuses writes, so the watches cannot be brought to the same point.
                tokio::try_join!(self.official.reopen_watches(), self.ours.reopen_watches())?;
                return Ok(None);
            }
        }
        let Pair { official, ours, revision, .. } = self;
        let of_official = official.watches.up_to(*revision).await?;
        let of_ours = match ours.watches.up_to(*revision).await {
            Ok(notices) => notices,
            Err(error) => return Ok(Some(("all watches progress".to_owned(), format!("{error:#}")))),
        };
        let mut ids: Vec<&i64> = of_official.keys().chain(of_ours.keys()).collect();
        ids.sort_unstable();
        ids.dedup();
        let none = Vec::new();
        let of = |id| (of_official.get(id).unwrap_or(&none), of_ours.get(id).unwrap_or(&none));
        let difference = ids.into_iter().find(|id| of(id).0 != of(id).1);
        Ok(difference.map(|id| {
            let (official, ours) = of(id);
            let same = official.iter().zip(ours).take_while(|(one, other)| one == other).count();
            let show = |notices: &[Notice]| {
                format!("watch {id}, notice {same} of {}: {:?}", notices.len(), notices.get(same))
            };
            (show(official), show(ours))
        }))
    }
}

/// Both answers; `None` for a grant that only ours refuses, which etcd then does not get: see
/// `docs/differences.md`.
async fn call_both(
    official: &Side,
    ours: &Side,
    user: Option<&str>,
    call: &Call,
) -> Result<Option<(Response, Response)>> {
    if call.method.name() != "RoleGrantPermission" {
        return tokio::try_join!(official.call(user, call), ours.call(user, call)).map(Some);
    }
    match ours.call(user, call).await? {
        Response::Refused(_, text) if text.contains("would keep its earlier permission") => Ok(None),
        ours => Ok(Some((official.call(user, call).await?, ours))),
    }
}

/// Whether etcd answers from the hash that a compaction has computed. On a database ours computes none.
fn is_cached_hash(call: &Call, revision: Option<i64>, compactions: &[i64]) -> bool {
    call.method.name() == "HashKV" && revision.is_some_and(|revision| compactions.contains(&revision))
}

fn revision_of(message: &DynamicMessage) -> Option<i64> {
    let header = message.get_field_by_name("header")?;
    let revision = header.as_message()?.get_field_by_name("revision")?;
    revision.as_i64()
}
