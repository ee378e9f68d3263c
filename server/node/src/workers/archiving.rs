//! Connects the member to its archiver, which the apply loop feeds.

use crate::{
    FatalError, SettingError,
    cluster_view::ClusterView,
    coordination::publish::publish,
    database::{Database, OpenView},
    log_client::LogClient,
    overload::background,
    tasks::{self, Shutdown, Tasks},
};
use futures::{FutureExt, future::BoxFuture};
use oxetcd_archive::{Archiver, Error, KeyError, Options, Recipients, Source, Store, View};
use oxetcd_config::Config;
use oxetcd_machine::Machine;
use oxetcd_metrics::Metrics;
use parking_lot::Mutex;
use std::{io, path::PathBuf, sync::Arc};
use tokio::task::spawn_blocking;

/// The settings of an archive.
pub(crate) struct Settings {
    pub(crate) store: Store,
    options: Options,
    /// Why the file of recipients cannot be read. That stops the uploads, not the member.
    pub(crate) unreadable: Option<Error>,
}

/// The archive that the configuration names, if any. Sends no request.
pub(crate) fn settings(config: &Config) -> Result<Option<Settings>, SettingError> {
    let Some(archive) = &config.archive else { return Ok(None) };
    let mut options = Options::default();
    options.interval = archive.interval;
    options.base_interval = archive.base_interval;
    options.retention = archive.retention;
    let mut unreadable = None;
    match Recipients::load(&archive.recipients, archive.recipients_file.as_deref()) {
        Err(error @ (Error::File { .. } | Error::Key(KeyError::NoKeys(_)))) => unreadable = Some(error),
        loaded => options.recipients = loaded?,
    }
    options.lacks_recipients = unreadable.is_some();
    options.is_forced = config.member.force_new_cluster;
    Ok(Some(Settings { store: Store::open(&archive.url)?, options, unreadable }))
}

/// The archive of a running member.
#[derive(Clone)]
pub(crate) struct Archive {
    pub(crate) archiver: Arc<Archiver>,
    /// The file that keeps the entries that are not uploaded yet, while the member is stopped.
    tail_file: PathBuf,
}

/// Opens the archive that the configuration names, if any, and registers its metrics.
pub(crate) fn open(
    config: &Config,
    metrics: &Metrics,
    machine: &Machine,
) -> Result<Option<Archive>, SettingError> {
    let tail_file = config.member.data_dir.join("member/snap/archive.tail");
    let Some(Settings { store, options, unreadable }) = settings(config)? else {
        // Archiving is off. A leftover tail file holds clients' values, and nothing else would remove it.
        let _ = std::fs::remove_file(tail_file);
        return Ok(None);
    };
    if let Some(error) = unreadable {
        tracing::error!(%error, "cannot read the archive's recipients; this member uploads nothing");
    }
    let archiver = Arc::new(Archiver::new(store, options));
    archiver.load(&tail_file, machine);
    let sampled = Mutex::new(Arc::downgrade(&archiver));
    metrics.archive.enabled.set(1);
    metrics.on_scrape(move |Metrics { archive, .. }| {
        // The lock keeps two scrapes from counting the same failures.
        let sampled = sampled.lock();
        let Some(status) = sampled.upgrade().map(|archiver| archiver.status()) else { return };
        archive.age.set(status.age.as_secs_f64());
        archive.revision.set(status.revision);
        archive.highest_revision.set(status.highest_revision);
        archive.failures.inc_by(status.failures.saturating_sub(archive.failures.get()));
        archive.losses.inc_by(status.losses.saturating_sub(archive.losses.get()));
    });
    Ok(Some(Archive { archiver, tail_file }))
}

/// Starts uploading, until the member stops.
pub(crate) async fn start(archive: &Archive, source: MemberSource, tasks: &Tasks) -> Result<(), FatalError> {
    let archiver = archive.archiver.clone();
    let abort = AbortOnDrop(archiver.clone());
    spawn_blocking(move || archiver.start(Arc::new(source))).await?.map_err(SettingError::from)?;
    tasks.essential("archive", std::future::pending().map(|()| drop(abort)));
    Ok(())
}

/// Uploads the remaining entries, and saves those that could not be uploaded in the tail file. Call it after
/// the apply loop has ended.
pub(crate) async fn finish(Archive { archiver, tail_file }: Archive, database: &Database) {
    let machine = database.owned_machine();
    let has_own_records = database.has_own_records();
    let finish = move || {
        archiver.finish();
        // A member on a database starts from the state there, not from where it stopped.
        if has_own_records {
            archiver.save(&tail_file, &machine);
        }
    };
    let _ = tasks::job("archive-stop", tasks::blocking(finish), async {}).await;
}

/// Ends the uploader, which holds the member's database, also if the runtime is dropped first.
struct AbortOnDrop(Arc<Archiver>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// The member, as its archiver sees it.
#[derive(Clone)]
pub(crate) struct MemberSource {
    pub(crate) database: Arc<Database>,
    pub(crate) log: Arc<LogClient>,
    pub(crate) cluster: Arc<ClusterView>,
    pub(crate) shutdown: Shutdown,
}

impl Source for MemberSource {
    fn cluster_id(&self) -> u64 {
        self.cluster.cluster_id()
    }

    fn is_leader(&self) -> bool {
        self.log.leadership().seen().leader == self.log.member_id()
    }

    fn catch_up(&self) -> BoxFuture<'static, Option<u64>> {
        let log = self.log.clone();
        // A sole member of raft is never behind, which also holds after its log has stopped.
        let is_sole = log.rules().has_quorum
            && self.cluster.members().iter().all(|member| member.id == log.member_id());
        async move {
            if !is_sole {
                log.read_barrier().await.ok()?;
            }
            Some(log.progress().applied)
        }
        .boxed()
    }

    fn announce(&self) -> BoxFuture<'static, ()> {
        let MemberSource { database, log, cluster, shutdown } = self.clone();
        async move {
            let own = cluster.member(log.member_id());
            if let Some(own) = own {
                let _ = publish(&database, &log, &cluster, &shutdown, &own.name, &own.client_urls).await;
            }
        }
        .boxed()
    }

    fn machine(&self) -> Arc<Machine> {
        self.database.owned_machine()
    }

    fn view(&self) -> oxetcd_storage::Result<View> {
        Ok(Box::new(OpenView::guarded(&self.database)?))
    }

    fn spawn_background(&self, work: Box<dyn FnOnce() + Send>) -> io::Result<()> {
        background::with_low_priority("archive-job", work)
    }
}
