//! Prints a plan: its differences, its counts, and both as JSON.

use super::{
    super::diff::show_values,
    decide::{Action, Step},
    plan::Plan,
    review::Fingerprint,
};
use crate::{
    go::quote::quote,
    print::{Output, counted, one_line, padded_hex},
    transfer::{InputError, as_text, json_field},
};
use std::collections::HashMap;

/// Longer values of created and deleted keys are shown by their size.
const PREVIEW_BYTES: usize = 80;

/// The numbers of keys by what happens to them.
#[derive(Debug, Default)]
pub(super) struct Summary {
    actions: HashMap<Action, u64>,
    pub(super) leased: u64,
    pub(super) made_permanent: u64,
}

impl Summary {
    pub(super) fn add(&mut self, step: &Step) {
        *self.actions.entry(step.action()).or_default() += 1;
        self.leased += u64::from(step.writes() && step.record.lease != 0);
        self.made_permanent += u64::from(step.writes() && step.drops_lease);
    }

    pub(super) fn count(&self, action: Action) -> u64 {
        self.actions.get(&action).copied().unwrap_or(0)
    }

    fn sum(&self, actions: &[Action]) -> u64 {
        actions.iter().map(|action| self.count(*action)).sum()
    }

    pub(super) fn writes(&self) -> u64 {
        self.sum(&[Action::Create, Action::Replace, Action::Delete])
    }

    /// Whether the plan has found none of the source's keys in the cluster, and no key to delete.
    pub(super) fn starts_from_nothing(&self) -> bool {
        self.sum(&[Action::Replace, Action::Delete, Action::Unchanged, Action::SkipExisting]) == 0
    }

    /// Whether the plan deletes keys, and leaves only those that it may not touch.
    pub(super) fn empties_prefix(&self) -> bool {
        let left = self.sum(&[Action::Create, Action::Replace, Action::Unchanged, Action::SkipExisting]);
        self.count(Action::Delete) > 0 && left == 0
    }
}

/// Prints what a dry run shows for one key.
pub(super) fn show_step(out: &Output, step: &Step) {
    let key = one_line(&step.record.key);
    let lease = match step.record.lease {
        0 if step.drops_lease => " (loses its lease)".to_owned(),
        0 => String::new(),
        id => format!(" (lease {})", padded_hex(id)),
    };
    let preview = |value: &[u8]| match as_text(value).filter(|text| text.len() <= PREVIEW_BYTES) {
        Some(text) => quote(text),
        None => format!("{} bytes", value.len()),
    };
    match step.action() {
        Action::Create => out.line(format_args!("+ {key} = {}{lease}", preview(&step.record.value))),
        Action::Delete => out.line(format_args!("- {key} = {}", preview(&step.old_value))),
        Action::Replace | Action::Conflict => {
            out.line(format_args!("~ {key}{lease}"));
            show_values(out, &step.old_value, &step.record.value);
        }
        Action::SkipExisting | Action::SkipLeased | Action::SkipExpired => {
            out.line(format_args!("! {key} (skipped)"))
        }
        Action::Unchanged => {}
    }
}

/// Prints `remarks` on the plan, and its counts.
pub(super) fn simple(out: &Output, summary: &Summary, is_dry_run: bool, prunes: bool, remarks: &[String]) {
    let counts = [
        (Action::Create, "to create", "created"),
        (Action::Replace, "to replace", "replaced"),
        (Action::Delete, "to delete", "deleted"),
        (Action::Unchanged, "unchanged", "unchanged"),
    ];
    let counts = counts.into_iter().filter(|(action, ..)| prunes || *action != Action::Delete).map(
        |(action, planned, done)| {
            format!("{} {}", summary.count(action), if is_dry_run { planned } else { done })
        },
    );
    let heading = if is_dry_run { "Dry run: " } else { "" };
    for remark in remarks {
        out.line(remark);
    }
    out.line(format_args!("{heading}{}", counts.collect::<Vec<_>>().join(", ")));
    for (count, remark) in [
        (summary.count(Action::Conflict), "in conflict: use --overwrite or --skip-existing"),
        (summary.count(Action::SkipExisting), "skipped: different in the cluster"),
        (summary.count(Action::SkipLeased), "skipped: leased"),
        (
            summary.count(Action::SkipExpired),
            "skipped: the lease has ended (see --lease-ttl and --leases=drop)",
        ),
        (summary.leased, "with a lease, which expires unless it is renewed"),
        (summary.made_permanent, "made permanent: the lease is dropped"),
    ] {
        if count > 0 {
            out.line(format_args!("{} {remark}", counted(count, "key")));
        }
    }
}

/// Prints the counts, and each key that is not unchanged, as one JSON object.
pub(super) fn json(
    out: &Output,
    plan: &mut Plan,
    is_dry_run: bool,
    fingerprint: Option<Fingerprint>,
) -> Result<(), InputError> {
    let summary = &plan.summary;
    out.write(format!(r#"{{"dry_run":{is_dry_run},"revision":{}"#, plan.revision).as_bytes());
    if let Some(fingerprint) = fingerprint {
        out.write(format!(r#","fingerprint":"{fingerprint}""#).as_bytes());
    }
    for (name, count) in [
        ("created", summary.count(Action::Create)),
        ("replaced", summary.count(Action::Replace)),
        ("unchanged", summary.count(Action::Unchanged)),
        ("deleted", summary.count(Action::Delete)),
        ("conflicts", summary.count(Action::Conflict)),
        ("skipped", summary.sum(&[Action::SkipExisting, Action::SkipLeased, Action::SkipExpired])),
        ("leased", summary.leased),
        ("made_permanent", summary.made_permanent),
    ] {
        out.write(format!(r#","{name}":{count}"#).as_bytes());
    }
    out.write(br#","keys":["#);
    for (index, step) in plan.steps.records()?.enumerate() {
        let step = step?;
        let action = match step.action() {
            Action::Create => "create",
            Action::Replace => "replace",
            Action::Delete => "delete",
            Action::Conflict => "conflict",
            _ => "skip",
        };
        let comma = if index == 0 { "" } else { "," };
        out.write(
            format!(r#"{comma}{{{},"action":"{action}"}}"#, json_field("key", &step.record.key)).as_bytes(),
        );
    }
    out.line("]}");
    Ok(())
}
