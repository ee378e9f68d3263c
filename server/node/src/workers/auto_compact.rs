//! The auto-compaction task: proposes a compaction when the schedule says that one is due.

use super::CompactionSchedule;
use crate::{Error, database::Database, log_client::LogClient};
use futures::FutureExt;
use oxetcd_api::etcdserverpb::{CompactionRequest, InternalRaftRequest};
use oxetcd_config::AutoCompaction;
use std::{sync::Arc, time::Instant};

/// The task; see the module's header.
pub(crate) struct AutoCompact {
    database: Arc<Database>,
    log: Arc<LogClient>,
    schedule: CompactionSchedule,
    began: Instant,
}

impl AutoCompact {
    /// Compacts as the database's policy says. Never returns.
    ///
    /// A change of the mode or the retention starts a new schedule, as a restart does. Other reloads must not,
    /// because each would postpone the next compaction by a whole period.
    pub(crate) async fn follow_policy(database: Arc<Database>, log: Arc<LogClient>) {
        let mut policies = database.policies();
        loop {
            let current = database.policy().auto_compaction;
            let changed = policies.wait_for(|policy| policy.auto_compaction != current).map(drop);
            match AutoCompact::new(database.clone(), log.clone(), current) {
                Some(compact) => tokio::select! { () = changed => {}, () = compact.run() => {} },
                None => changed.await,
            }
        }
    }

    /// The task for `policy`; `None` if auto-compaction is off.
    fn new(database: Arc<Database>, log: Arc<LogClient>, policy: AutoCompaction) -> Option<Self> {
        let began = Instant::now();
        let schedule =
            CompactionSchedule::new(policy, began.elapsed(), database.machine().store().revision())?;
        Some(AutoCompact { database, log, schedule, began })
    }

    /// Never returns.
    async fn run(mut self) {
        loop {
            tokio::time::sleep(self.schedule.interval()).await;
            // This may be out of date. A deposed leader's proposal is harmless, because its target is old
            // enough whoever proposes it, and every member checks it against its store when it applies the
            // entry.
            let leads = self.log.progress().leader == Some(self.log.member_id());
            let current = self.database.machine().store().revision();
            if let Some(revision) = self.schedule.due(self.began.elapsed(), current, leads) {
                self.compact(revision).await;
            }
        }
    }

    async fn compact(&mut self, revision: i64) {
        tracing::info!(revision, "starting auto compaction");
        let began = Instant::now();
        match self.propose(revision).await {
            Ok(()) => {
                tracing::info!(revision, took = ?began.elapsed(), "completed auto compaction");
                self.schedule.done(self.began.elapsed(), revision);
            }
            Err(error) => {
                let retry = self.schedule.interval();
                tracing::warn!(revision, "retry-interval" = ?retry, %error, "failed auto compaction");
            }
        }
    }

    async fn propose(&self, revision: i64) -> Result<(), Error> {
        let compaction = Some(CompactionRequest { revision, ..Default::default() });
        let request = InternalRaftRequest { compaction, ..Default::default() };
        match self.log.submit(request)?.await {
            // Another compaction got there first.
            Err(Error::Compacted) => Ok(()),
            done => done.map(drop),
        }
    }
}
