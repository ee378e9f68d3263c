//! Finds endpoints that each have a quorum, and yet disagree: a split brain, or diverged data.
//!
//! The [views](super::super::views) of two endpoints alternate in time. So a value that is the same in all
//! views of each, and differs between them, is not explained by an election or a change of the membership.

use super::{
    super::{
        evidence::Probe,
        report::{Report, Severity::Critical},
        views::{PASSES_MIN, View},
    },
    Cluster, START_TIME,
};
use oxetcd_gotext::words::one_line;

/// One endpoint, and its views.
struct Side<'a> {
    probe: &'a Probe,
    views: Vec<&'a View>,
}

/// Reports a split brain, and returns whether there is one.
pub(super) fn check(cluster: &Cluster, report: &mut Report) -> bool {
    let evidence = cluster.evidence;
    let side =
        |(at, probe)| Side { probe, views: evidence.views.iter().filter(|view| view.probe == at).collect() };
    let mut sides: Vec<Side> = evidence.probes.iter().enumerate().map(side).collect();
    sides.retain(|side| side.views.len() >= PASSES_MIN);
    let mut seen = Vec::new();
    for (at, one) in sides.iter().enumerate() {
        for other in &sides[at + 1..] {
            let causes = disagreements(one, other).join(", ");
            if !causes.is_empty() {
                seen.push(format!("{} and {} have different {causes}", one.probe.url, other.probe.url));
            }
        }
    }
    if seen.is_empty() {
        return false;
    }
    let finding =
        report.finding(Critical, "split-brain", "Endpoints with one cluster id serve different data.");
    for line in seen.into_iter().chain(sides.iter().map(Side::describe)) {
        finding.evidence(line);
    }
    finding
        .note("Do not reconnect, restart or remove any member yet: joining the sides discards the writes of one.")
        .note("Stop the clients that write, and save every side:");
    for (number, side) in (1..).zip(&sides) {
        let arguments = format!("snapshot save side-{number}-{:.0}.db", evidence.now_s);
        finding.step(cluster.command_at(&side.probe.url, arguments));
    }
    finding
        .note("Compare the files with etcdutl export, and choose the side to keep. Stop the other members, and keep their data")
        .note("directories. If the kept side still has a quorum, remove those that it lists, and add them as new members with")
        .note("empty directories. If not, stop all, and restore all from its snapshot into new directories, with etcdutl")
        .note("snapshot restore and a revision bump: see \"Restore a backup\" in docs/recovery.md. Then import the keys that only")
        .note("the others had.")
        .note("If the endpoints are meant to be separate clusters, examine each alone.");
    true
}

fn disagreements(one: &Side, other: &Side) -> Vec<&'static str> {
    let voting = |view: &View| Some(view.members.iter().map(|at| (at.id, at.is_learner)).collect::<Vec<_>>());
    // Members that were bootstrapped with the same peer URLs have the same id, and often the same index and
    // revision too.
    let own_entry = |view: &View| view.members.iter().find(|member| member.id == view.member_id).cloned();
    let id = |side: &Side| side.constant(|view| Some(view.member_id));
    let is_one_id = id(one).is_some() && id(one) == id(other);
    let is_other_process = differ(one, other, own_entry)
        || one.start_time().zip(other.start_time()).is_some_and(|(one, other)| one != other);
    let found = [
        ("leaders", differ(one, other, |view| (view.leader != 0).then_some((view.leader, view.term)))),
        ("member lists", differ(one, other, voting)),
        ("processes behind one member id", is_one_id && is_other_process),
        ("revisions", has_diverged(one, other)),
    ];
    found.into_iter().filter(|(_, is_found)| *is_found).map(|(name, _)| name).collect()
}

fn differ<T: PartialEq>(one: &Side, other: &Side, value: impl Fn(&View) -> Option<T>) -> bool {
    one.constant(&value).zip(other.constant(&value)).is_some_and(|(one, other)| one != other)
}

/// Whether the revision goes back from one view to the next, more than once. That finds different revisions
/// at one applied index without trusting the index, which a status does not read together with the revision.
fn has_diverged(one: &Side, other: &Side) -> bool {
    let revisions =
        one.views.iter().zip(&other.views).flat_map(|(one, other)| [one.revision, other.revision]);
    revisions.collect::<Vec<_>>().windows(2).filter(|pair| pair[1] < pair[0]).count() > 1
}

impl Side<'_> {
    /// The value, if all views have the same.
    fn constant<T: PartialEq>(&self, value: impl Fn(&View) -> Option<T>) -> Option<T> {
        let first = value(self.views.first()?)?;
        self.views.iter().all(|view| value(view).as_ref() == Some(&first)).then_some(first)
    }

    /// The start time of the member's process; `None` if it restarted between the samples, or a gateway
    /// passed a scrape to another member.
    fn start_time(&self) -> Option<f64> {
        let id = self.constant(|view| Some(view.member_id));
        let [first, last] = [&self.probe.first, &self.probe.last].map(|sample| {
            sample.metrics.as_ref().ok().filter(|metrics| metrics.member_id() == id)?.value(START_TIME)
        });
        first.filter(|_| first == last)
    }

    fn describe(&self) -> String {
        let View { member_id, leader, term, applied, revision, members, .. } =
            self.views[self.views.len() - 1];
        let names: Vec<_> = members.iter().map(|member| one_line(member.name.as_bytes())).collect();
        format!(
            "{}: member {member_id:x} of [{}], leader {leader:x} in term {term}, revision {revision} at index {applied}",
            self.probe.url,
            names.join(", ")
        )
    }
}
