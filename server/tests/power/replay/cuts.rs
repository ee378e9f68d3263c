//! Cuts the power at the points of a history, and compares each image with what was acknowledged by then.

use super::{
    history::{Action, History},
    image::{Image, Keep},
    state::DATABASE,
};
use crate::power::number;
use std::{collections::HashMap, fmt::Write};
use tempfile::TempDir;

/// How many of the history's acknowledgements an image honours, or why it is unacceptable at any point.
pub(super) type Verdict = Result<usize, String>;

/// Writes a fresh copy of an image.
pub(super) type WriteImage<'a> = &'a dyn Fn() -> TempDir;

/// The events before a cut that a failure lists.
const SHOWN_EVENTS: usize = 25;

/// Where the power is cut. Each level includes the ones before it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Points {
    /// After each rename and acknowledgement.
    Renames,
    /// Just before each sync ends, when the most changes are at risk.
    Syncs,
    /// After every event.
    All,
}

impl Points {
    /// The short form spends most of its time on the default engine. The log and the snapshots work alike on
    /// all.
    pub(super) fn for_engine(engine: &str) -> Points {
        match (number("OXETCD_ALL_POINTS", 0), engine) {
            (1, _) => Points::All,
            (_, "bolt") => Points::Syncs,
            _ => Points::Renames,
        }
    }
}

struct Failure {
    point: usize,
    keep: Keep,
    image: Image,
    reason: String,
}

pub(super) struct Cuts<'a> {
    history: History,
    points: Points,
    judge: Box<dyn Fn(WriteImage) -> Verdict + 'a>,
    verdicts: HashMap<Image, Verdict>,
}

impl<'a> Cuts<'a> {
    /// Fails the test unless every image honours the acknowledgements before its cut.
    pub(super) fn check(engine: &str, history: History, judge: impl Fn(WriteImage) -> Verdict + 'a) -> Self {
        let name = format!("{} on {engine}", std::thread::current().name().unwrap_or_default());
        let mut cuts = Cuts {
            history,
            points: Points::for_engine(engine),
            judge: Box::new(judge),
            verdicts: HashMap::new(),
        };
        if let Some(failure) = cuts.first_failure(&[]) {
            panic!("{name}: {}", cuts.describe(&failure));
        }
        let events = cuts.history.start..cuts.history.events.len();
        println!("{name}: {} events, {} distinct images", events.len(), cuts.verdicts.len());
        if number("OXETCD_DROP_SYNCS", 0) == 1 {
            for at in events {
                let is_sync = matches!(cuts.history.events[at].action, Action::Sync(_));
                let is_spare = is_sync && cuts.first_failure(&[at]).is_none();
                let remark = if is_spare { "  <- no image needs this" } else { "" };
                println!("{at:5} {}{remark}", cuts.history.events[at].label);
            }
        }
        cuts
    }

    /// Tests the test: it must fail without the last sync of a name that contains `path`, before the first
    /// event whose label ends with `event`.
    pub(super) fn assert_needs_sync(&mut self, path: &str, event: &str) {
        let events = &self.history.events;
        let end = (self.history.start..events.len()).find(|at| events[*at].label.ends_with(event));
        let before = &events[..end.unwrap_or_else(|| panic!("there is no event {event:?}"))];
        let is_wanted =
            |label: &str| label.starts_with("sync") && label.rsplit('/').next().unwrap().contains(path);
        let sync = before.iter().rposition(|event| is_wanted(&event.label));
        assert!(sync.is_some(), "there is no sync of {path:?} before {event:?}");
        assert!(
            self.first_failure(sync.as_slice()).is_some(),
            "no image needs the sync of {path:?} before {event:?}"
        );
    }

    /// Tests the test: it must fail without the syncs of bolt's file that directly precede the write of a
    /// meta page.
    pub(super) fn assert_needs_syncs_before_meta_pages(&mut self) {
        let events = &self.history.events;
        let precedes_meta = |at: &usize| {
            let next = events[at + 1..].iter().find(|next| next.inode == events[*at].inode);
            next.is_some_and(|next| matches!(next.action, Action::Write { offset: 0 | 4096, .. }))
        };
        let label = format!("sync {DATABASE}");
        let syncs: Vec<_> =
            (0..events.len()).filter(|at| events[*at].label == label).filter(precedes_meta).collect();
        assert!(self.first_failure(&syncs).is_some(), "no image needs the syncs before meta pages");
    }

    fn first_failure(&mut self, dropped_syncs: &[usize]) -> Option<Failure> {
        for point in
            dropped_syncs.first().map_or(self.history.start, |sync| sync + 1)..=self.history.events.len()
        {
            let unsynced = self.history.unsynced(point, dropped_syncs);
            for keep in self.choices(point) {
                let image = Image::new(&self.history, point, &unsynced, keep);
                let judge = || (self.judge)(&|| image.write(&self.history));
                let reason = match self.verdicts.entry(image.clone()).or_insert_with(judge) {
                    Ok(honoured) => {
                        let broken = self.history.acknowledged(point).nth(*honoured);
                        broken.map(|event| format!("the image does not honour {:?}", event.label))
                    }
                    Err(reason) => Some(reason.clone()),
                };
                if let Some(reason) = reason {
                    return Some(Failure { point, keep, image, reason });
                }
            }
        }
        None
    }

    /// The cuts to try at `point`.
    fn choices(&self, point: usize) -> Vec<Keep> {
        let seed = number("OXETCD_SEED", 1) << 32 | (point as u64) << 8;
        let mut choices =
            vec![Keep::Nothing, Keep::Names, Keep::LastWrites, Keep::Data, Keep::LastChange, Keep::All];
        if self.points == Points::All {
            choices.extend([Keep::Torn, Keep::Random(seed), Keep::Random(seed + 1)]);
            return choices;
        }
        let (past, future) = self.history.events.split_at(point);
        match [past.last(), future.first()].map(|event| event.map(|event| &event.action)) {
            [_, None] => choices.push(Keep::Random(seed)),
            [_, Some(Action::Sync(_))] if self.points == Points::Syncs => choices.push(Keep::Random(seed)),
            [Some(Action::Name(change)), _] if change.removed.is_some() && change.added.is_some() => {
                return vec![Keep::Names, Keep::LastChange];
            }
            [Some(Action::Acknowledge), _] => return vec![Keep::Nothing],
            _ => return Vec::new(),
        }
        choices
    }

    fn describe(&self, Failure { point, keep, image, reason }: &Failure) -> String {
        let kept = image.write(&self.history).keep();
        let mut text =
            format!("{reason}\nThe image is in {kept:?}. Of the unsynced changes (*), it keeps {keep:?}:\n");
        let unsynced = self.history.unsynced(*point, &[]);
        for at in
            (self.history.start..*point).filter(|at| at + SHOWN_EVENTS >= *point || unsynced.contains(at))
        {
            let mark = if unsynced.contains(&at) { '*' } else { ' ' };
            writeln!(text, "{at:5} {mark} {}", self.history.events[at].label).unwrap();
        }
        text
    }
}
