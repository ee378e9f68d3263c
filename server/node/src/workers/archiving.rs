//! Connects the member to its archiver, which the apply loop feeds.

use crate::{
    FatalError, SettingError,
    coordination::publish::publish,
    overload::background,
    shared::{OpenView, Shared},
    tasks,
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
    let Some(archive) = config.extensions().archive() else { return Ok(None) };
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

/// The member's archiver with its metrics, and the file that keeps its entries while the member is stopped.
pub(crate) fn open(
    config: &Config,
    metrics: &Metrics,
    machine: &Machine,
) -> Result<Option<(Arc<Archiver>, PathBuf)>, SettingError> {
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
    Ok(Some((archiver, tail_file)))
}

/// Starts uploading, until the member stops.
pub(crate) async fn start(shared: &Arc<Shared>) -> Result<(), FatalError> {
    let Some((archiver, _)) = shared.archiver.clone() else { return Ok(()) };
    let (abort, member) = (AbortOnDrop(archiver.clone()), Arc::new(Member(shared.clone())));
    spawn_blocking(move || archiver.start(member)).await?.map_err(SettingError::from)?;
    shared.tasks.essential("archive", std::future::pending().map(|()| drop(abort)));
    Ok(())
}

/// Uploads the remaining entries, and saves those that could not be uploaded in the tail file. Call it after
/// the apply loop has ended.
pub(crate) async fn finish(shared: &Shared) {
    if let Some((archiver, tail_file)) = shared.archiver.clone() {
        let (machine, has_own_records) = (shared.machine.load_full(), shared.has_own_records());
        let finish = move || {
            archiver.finish();
            // A member on a database starts from the state there, not from where it stopped.
            if has_own_records {
                archiver.save(&tail_file, &machine);
            }
        };
        let _ = tasks::job("archive-stop", tasks::blocking(finish), async {}).await;
    }
}

/// Ends the uploader, which holds the member's state, also if the runtime is dropped first.
struct AbortOnDrop(Arc<Archiver>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

struct Member(Arc<Shared>);

impl Source for Member {
    fn cluster_id(&self) -> u64 {
        self.0.cluster_id
    }

    fn is_leader(&self) -> bool {
        self.0.leadership.seen().leader == self.0.member_id
    }

    fn catch_up(&self) -> BoxFuture<'static, Option<u64>> {
        let shared = self.0.clone();
        // A sole member of raft is never behind, which also holds after its log has stopped.
        let is_sole = shared.log.has_quorum_rule()
            && shared.machine().members().list().iter().all(|member| member.id == shared.member_id);
        async move {
            if !is_sole {
                shared.read_barrier().await.ok()?;
            }
            Some(shared.progress().applied)
        }
        .boxed()
    }

    fn announce(&self) -> BoxFuture<'static, ()> {
        let shared = self.0.clone();
        async move {
            let own = shared.machine().members().get(shared.member_id);
            if let Some(own) = own {
                let _ = publish(&shared, &own.name, &own.client_urls).await;
            }
        }
        .boxed()
    }

    fn machine(&self) -> Arc<Machine> {
        self.0.machine.load_full()
    }

    fn view(&self) -> oxetcd_storage::Result<View> {
        Ok(Box::new(OpenView::guarded(&self.0)?))
    }

    fn spawn_background(&self, work: Box<dyn FnOnce() + Send>) -> io::Result<()> {
        background::with_low_priority("archive-job", work)
    }
}
