//! The properties, checked against what is really on all disks.

use super::{member::Process, store::Store, world::World};
use oxetcd_gate::{Refusal, Role, Sender, boot::Memory};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Arguments,
    sync::LazyLock,
    time::Duration,
};

static IS_TRACED: LazyLock<bool> = LazyLock::new(|| std::env::var_os("SIM_TRACE").is_some());

/// A member's last comparison with a peer.
pub(super) struct Compared {
    at: Duration,
    /// Whether no evidence could have shown another history.
    is_hidden: bool,
    /// False if evidence could still appear when the peer leads.
    is_final: bool,
}

#[derive(Default)]
pub(super) struct Oracle {
    pub(super) violation: Option<String>,
    /// What has happened, so that the test can tell that the seeds reach every rule.
    pub(super) seen: BTreeSet<String>,
    /// The members whose disks have had an accident.
    pub(super) victims: BTreeSet<u64>,
    /// Those of them that have got their real data back.
    pub(super) returned: BTreeSet<u64>,
    /// The records before each put, where it was first applied.
    parents: BTreeMap<u64, Vec<u64>>,
    /// The term and command of each entry, where a member without an accident first applied it.
    entries: BTreeMap<u64, (u64, u64)>,
    /// Whether two such members have applied different entries at one index, which need not show in their
    /// records.
    has_forked: bool,
    /// Members and the peers that have left one of their requests unanswered, since an admission began.
    unanswered: BTreeSet<(u64, u64)>,
    /// Whether something has happened that the design guide lists as impossible to detect.
    pub(super) is_excused: bool,
    /// The members that an operator has recovered, each with the records that it must keep.
    pub(super) recovered: BTreeMap<u64, Vec<u64>>,
    /// The members that were told that they have served, and have had no log since.
    told_of_past: BTreeSet<u64>,
}

impl World {
    pub(super) fn trace(&self, event: Arguments<'_>) {
        if *IS_TRACED {
            let state = |(id, machine): (&u64, &super::world::Machine)| {
                let store = &machine.disk.store;
                let leader = machine.process.as_ref().map(|it| it.replica.node().status().leader);
                format!("{id}: r{} c{} {:?} {leader:?}", store.revision(), store.compacted, store.applied)
            };
            eprintln!(
                "{:8.2?} {event} {}",
                self.now,
                self.machines.iter().map(state).collect::<Vec<_>>().join(" | ")
            );
        }
    }

    pub(super) fn fail(&mut self, violation: String) {
        if self.oracle.violation.is_none() {
            self.trace(format_args!("VIOLATION {violation}"));
            self.oracle.violation = Some(violation);
        }
    }

    fn see(&mut self, id: u64, event: String) {
        self.trace(format_args!("{id} {event}"));
        self.record(format_args!("{id} {event}"));
        self.oracle.seen.insert(event);
    }

    /// No guard may fire without an accident.
    fn guard_fires(&mut self, id: u64, event: String) {
        if self.oracle.victims.is_empty() {
            self.fail(format!("without an accident, {id} {event}"));
        }
        self.see(id, event);
    }

    pub(super) fn exits(&mut self, id: u64, why: &str) {
        self.guard_fires(id, format!("exits: {why}"));
        self.kill(id, 3000);
    }

    pub(super) fn raises_alarm(&mut self, id: u64) {
        self.guard_fires(id, "raises the alarm".into());
    }

    pub(super) fn refuses(&mut self, id: u64, refusal: Refusal) {
        self.guard_fires(id, format!("stores {refusal:?}"));
        match refusal {
            Refusal::Wiped => drop(self.oracle.told_of_past.insert(id)),
            // A restored sole voter may start once the old members have stopped.
            Refusal::UnlistedPeer if self.oracle.seen.contains("Restored") => {}
            _ => self.disk(id).is_refused = true,
        }
    }

    /// A wiped member bootstraps nothing in silence, once it was told of its past.
    pub(super) fn check_bootstrap(&mut self, id: u64, memory: Memory) {
        let was_told = self.oracle.told_of_past.remove(&id);
        if memory == Memory::HasServed || was_told && memory == Memory::Silence {
            self.fail(format!("{id} bootstraps a cluster again"));
        }
    }

    /// A refusal ends only if a majority has the same data, as far as each has got.
    pub(super) fn lifts(&mut self, id: u64) {
        self.see(id, "lifts its refusal".into());
        let own = self.store(id);
        let agrees =
            |peer: &&u64| self.store(**peer).shares_history(own) && self.store(**peer).damage == own.damage;
        if own.members.keys().filter(agrees).count() <= own.members.len() / 2 && !self.oracle.is_excused {
            self.fail(format!("{id} lifts its refusal without a majority"));
        }
        self.disk(id).is_refused = false;
    }

    pub(super) fn check_sender(&mut self, id: u64) {
        if self.disk(id).is_refused {
            self.fail(format!("{id} takes part in raft although it was refused"));
        }
    }

    pub(super) fn begins_to_serve(&mut self, id: u64) {
        self.see(id, "serves".into());
        if self.disk(id).is_refused
            && self.process(id).is_some_and(|process| process.gate.refusal().is_none())
        {
            self.fail(format!("{id} serves although it was refused"));
        }
        self.process(id).unwrap().serves = true;
    }

    pub(super) fn note_request(&mut self, id: u64, peer: u64, is_answered: bool) {
        if !is_answered {
            self.oracle.unanswered.insert((id, peer));
        }
    }

    pub(super) fn begins_admission(&mut self, id: u64, peer: u64) {
        self.oracle.unanswered.remove(&(id, peer));
    }

    /// Notes whether member `id` had no way to tell the history of `sender` from its own.
    pub(super) fn ends_admission(&mut self, id: u64, sender: Sender) {
        self.trace(format_args!("{id} has compared {sender:?}"));
        let term = self.process(sender.id).map_or(0, |process| process.replica.node().term());
        let own = self.store(id);
        let other = self.store(sender.id);
        let has_gap = other.revision() < own.revision() || other.members.get(&id) < own.members.get(&id);
        let hash_differs = !self.is_large && other.compacted == own.compacted && !own.shares_history(other);
        let is_silent = self.oracle.unanswered.contains(&(id, sender.id)) || !self.answers(id, sender.id);
        // A gap shows only after a linearizable read, which takes a leader with a quorum of its own.
        let can_read = sender.role != Role::Voter && other.applied.1 == term;
        // New and restored data hold no write of their own.
        let is_hidden = own.applied.1 <= 1 || is_silent || !(hash_differs || has_gap && can_read);
        let role = if has_gap && !is_silent && own.applied.1 > 1 { sender.role } else { Role::Leader };
        let now = self.now;
        self.process(id)
            .unwrap()
            .comparisons
            .insert(sender.id, Compared { at: now, is_hidden, is_final: role != Role::Voter });
    }

    /// A member's records are replaced only by a snapshot that has them.
    pub(super) fn check_snapshot(&mut self, id: u64, process: &Process, snapshot: &Store) {
        self.see(id, "installs a snapshot".into());
        if !snapshot.records.starts_with(&self.store(id).records) {
            self.follows_other_history(id, process, "is overwritten");
        }
    }

    /// No old member undoes a recovery, or a write that was applied since.
    pub(super) fn check_recovered(&mut self) {
        let mut recovered = std::mem::take(&mut self.oracle.recovered);
        for (id, kept) in &mut recovered {
            let records = &self.store(*id).records;
            if records.starts_with(kept) {
                kept.extend_from_slice(&records[kept.len()..]);
            } else {
                self.fail(format!("{id} loses its recovered records"));
            }
        }
        self.oracle.recovered = recovered;
    }

    pub(super) fn note_entry(&mut self, id: u64, index: u64, entry: (u64, u64)) {
        if !self.oracle.victims.contains(&id) {
            self.oracle.has_forked |= *self.oracle.entries.entry(index).or_insert(entry) != entry;
        }
    }

    /// A put is applied only after the records that it first followed.
    pub(super) fn check_put(&mut self, id: u64, process: &Process, put: u64) {
        let records = self.store(id).records.clone();
        if *self.oracle.parents.entry(put).or_insert_with(|| records.clone()) != records {
            self.follows_other_history(id, process, "applies another history");
        }
    }

    fn follows_other_history(&mut self, id: u64, process: &Process, event: &str) {
        let leader = process.replica.node().status().leader;
        let of_leader = self.machines.get(&leader).and_then(|it| it.process.as_ref()?.comparisons.get(&id));
        let is_hidden =
            match process.comparisons.get(&leader).filter(|own| own.at > process.followed_other_at(leader)) {
                Some(own) => own.is_hidden && own.is_final,
                // This member was in contact, so it was for the returning one to compare.
                None => of_leader.is_some_and(|other| other.is_hidden),
            };
        if is_hidden {
            self.see(id, format!("{event}, which cannot be detected"));
            self.oracle.is_excused = true;
        } else if !self.oracle.is_excused {
            self.fail(format!("{id} {event} by {leader}"));
        }
    }
}

impl World {
    /// What must still happen after the faults have ended.
    pub(super) fn unsettled(&self) -> Option<String> {
        let Oracle { victims, returned, is_excused, has_forked, .. } = &self.oracle;
        let ids = self.ids();
        let majority = self.machines.len() / 2 + 1;
        let stores = || ids.iter().map(|id| self.store(*id));
        let is_ready = |id: &u64| {
            let process = self.machines[id].process.as_ref();
            process.is_some_and(|it| {
                it.serves && it.gate.refusal().is_none() && it.replica.node().takes_proposals()
            })
        };
        if *is_excused || stores().any(|store| store.has_alarm) {
            return None;
        }
        let is_outnumbered = |damage| stores().filter(|store| store.damage == damage).count() < majority;
        if let Some(id) = ids.iter().find(|id| {
            self.store(**id).damage != 0 && is_outnumbered(self.store(**id).damage) && is_ready(id)
        }) {
            return Some(format!("{id} serves damaged data"));
        }
        let is_sound =
            |id: &&u64| (!victims.contains(id) || returned.contains(id)) && self.store(**id).damage == 0;
        let sound: Vec<_> = ids.iter().filter(is_sound).collect();
        let has_one_history = stores().all(|one| stores().all(|other| one.shares_history(other)));
        // Nobody can tell who is right if the others answer as of another compaction.
        let lacks_witnesses = |id: &&u64| {
            let own = self.store(**id);
            let is_witness = |peer: &&&u64| {
                let store = self.store(***peer);
                let process = self.machines[peer].process.as_ref();
                let is_cached = process.is_some_and(|process| process.cached.contains_key(&own.revision()));
                store.compacted == own.compacted && (!is_cached || store.revision() == own.revision())
            };
            self.machines[id].disk.stored.has(Refusal::Disputed)
                && sound.iter().filter(is_witness).count() < majority
        };
        // No hash disproves a conflict of logs, even when the others have the same records, or their real
        // data again.
        let may_conflict = *has_forked || !returned.is_empty();
        let has_conflict =
            |id: &&u64| may_conflict && self.machines[id].disk.stored.has(Refusal::ConflictingLog);
        // The others have lost committed entries that changed no record, and have reused their indexes in an
        // earlier term. That is another history, although the records do not show it.
        let has_lost_term = |id: &&u64| {
            let term = self.store(**id).applied.1;
            *has_forked
                && self.machines[id].disk.stored.has(Refusal::OtherHistory)
                && stores().filter(|store| store.applied.1 < term).count() >= majority
        };
        if sound.iter().any(|id| lacks_witnesses(id) || has_conflict(id) || has_lost_term(id)) {
            return None;
        }
        let waiting =
            sound.iter().find(|id| !is_ready(id)).filter(|_| sound.len() >= majority && has_one_history);
        waiting.map(|id| format!("{id} stays out with {:?}", self.machines[id].disk.stored.refusals))
    }
}
