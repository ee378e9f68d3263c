//! The events of a life, and the features that each of them needs.

use super::{
    Life,
    faults::Trouble,
    features::{Feature, Features},
};
use crate::harness::network::Fault;

#[derive(Clone, Copy, Debug)]
pub(super) enum Event {
    Outage(Trouble),
    /// Two of five members are in trouble at once.
    TwoOutages,
    AllKilled,
    /// A replica joins, serves clients through two outages, and leaves.
    ReplicaServes,
    Added,
    Promoted,
    Removed,
    /// A member is down while another is removed.
    MissesRemoval,
    Moved,
    Wiped,
    Cloned,
    RevertedToOldCopy,
    /// A member restarts, in a mixed cluster with the other server.
    Restarted,
    /// The last official members change to our server.
    Migrated,
    Compacted,
    Imported,
    ImportedDuringFailover,
    ImportedBeyondLimit,
    TwoPipelines,
    RolledBack,
    TenantFillsItsLimit,
    QuotaFilled,
    Reloaded,
    ArchiveOutage,
    BackedUp,
    Restored,
    RestoredFromArchive,
    ForcedStart,
}

impl Event {
    /// The events of a life with these features.
    pub(super) fn all_of(features: &Features) -> Vec<Event> {
        use Feature::*;
        // Each row has an event, the features that it needs, and those that rule it out.
        let table: [(Event, &[Feature], &[Feature]); _] = [
            (Event::Outage(Trouble::Dead), &[Faults], &[]),
            (Event::Outage(Trouble::Paused), &[Faults], &[]),
            // On PostgreSQL, the links that matter lead to the database; `postgres::chaos` cuts those.
            (Event::Outage(Trouble::Alone(Fault::Silent)), &[Faults], &[Postgres]),
            (Event::Outage(Trouble::Alone(Fault::Refused)), &[Faults], &[Postgres]),
            (Event::Outage(Trouble::Mute), &[Faults], &[Postgres]),
            (Event::Outage(Trouble::Deaf), &[Faults], &[Postgres]),
            (Event::TwoOutages, &[Faults], &[Postgres]),
            (Event::AllKilled, &[Faults], &[]),
            (Event::ReplicaServes, &[Faults], &[Postgres]),
            (Event::Added, &[Membership], &[]),
            (Event::Promoted, &[Membership], &[Postgres, Autopilot]),
            (Event::Removed, &[Membership], &[]),
            (Event::MissesRemoval, &[Membership], &[]),
            (Event::Moved, &[Membership], &[Postgres]),
            (Event::Wiped, &[Membership], &[Postgres]),
            (Event::Cloned, &[Membership], &[Postgres, Autopilot]),
            (Event::RevertedToOldCopy, &[Membership], &[Postgres]),
            (Event::Restarted, &[Membership], &[]),
            (Event::Restarted, &[Official], &[]),
            // Official members cannot apply v2 writes, so those begin after the migration.
            (Event::Migrated, &[Official, V2], &[]),
            (Event::Compacted, &[Compaction], &[]),
            (Event::Imported, &[Imports], &[]),
            (Event::ImportedDuringFailover, &[Imports, Faults], &[]),
            (Event::ImportedBeyondLimit, &[Imports, Tenants], &[]),
            (Event::TwoPipelines, &[Pipelines], &[]),
            (Event::RolledBack, &[Rollbacks], &[]),
            (Event::TenantFillsItsLimit, &[Quota, Tenants], &[]),
            (Event::QuotaFilled, &[Quota], &[]),
            (Event::Reloaded, &[Quota], &[]),
            (Event::ArchiveOutage, &[Archive], &[]),
            (Event::BackedUp, &[Restores], &[]),
            // The second restore must not repeat the revisions that followed the first.
            (Event::Restored, &[Restores], &[]),
            (Event::Restored, &[Restores], &[]),
            (Event::RestoredFromArchive, &[Restores, Archive], &[]),
            (Event::ForcedStart, &[ForcedStarts], &[]),
        ];
        let is_on = |feature: &Feature| features.has(*feature);
        let possible =
            table.into_iter().filter(|(_, needs, bars)| needs.iter().all(is_on) && !bars.iter().any(is_on));
        possible.map(|(event, ..)| event).collect()
    }
}

impl Life {
    pub(super) async fn happen(&mut self, event: Event) {
        let leader = self.cluster.leader().await;
        let any = self.any_but(&[]);
        let index = if self.rng.bool() { leader } else { any };
        let ours = self.ours();
        eprintln!("          m{index} of {:?}, ours {ours:?}, m{leader} leads", self.cluster.indices());
        match event {
            Event::Outage(trouble) => self.outage(&[(index, trouble)]).await,
            Event::TwoOutages => self.two_outages(index).await,
            Event::AllKilled => self.cluster.crash_and_restart_all().await,
            Event::ReplicaServes => self.serve_through_replica(leader).await,
            Event::Added => self.add_member(false).await,
            Event::Promoted => self.add_member(true).await,
            Event::Removed => self.remove_member(index).await,
            Event::MissesRemoval => self.miss_removal(index).await,
            Event::Moved => self.move_member(index).await,
            Event::Wiped => self.wipe(index).await,
            Event::Cloned => self.start_clone(index).await,
            Event::RevertedToOldCopy => self.revert_to_old_copy(index).await,
            Event::Restarted => self.change_server(index).await,
            Event::Migrated => self.finish_migration().await,
            Event::Compacted => self.compact().await,
            Event::Imported => self.import_large_tree().await,
            Event::ImportedDuringFailover => self.import_during_failover(leader).await,
            Event::ImportedBeyondLimit => self.import_beyond_limit().await,
            Event::TwoPipelines => self.race_pipelines().await,
            Event::RolledBack => self.roll_back().await,
            Event::TenantFillsItsLimit => self.fill_limit().await,
            Event::QuotaFilled => self.fill_quota().await,
            Event::Reloaded => self.reload_quota().await,
            Event::ArchiveOutage => self.interrupt_archive().await,
            Event::BackedUp => self.back_up().await,
            Event::Restored => self.restore_any_backup().await,
            Event::RestoredFromArchive => self.restore_from_archive().await,
            Event::ForcedStart => self.force_new_cluster().await,
        }
    }
}
