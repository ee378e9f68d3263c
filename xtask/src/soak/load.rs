//! The load of the soak test: requests of a restricted user over TLS, whose events several watchers read
//! back.

use crate::target::Target;
use anyhow::{Context, Result, ensure};
use oxetcd_api::{authpb::Permission, etcdserverpb::*};
use oxetcd_client::{Client, Config, Credentials, FileTls, TlsOptions};
use std::{
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};
use tokio::{task::JoinSet, time::sleep};
use tokio_util::sync::CancellationToken;

/// Keys that are written over and over.
const KEYS: u64 = 2_000;
const PREFIX: &str = "soak/";
/// The end of the keys with that prefix.
const END: &str = "soak0";
const VALUE_BYTES: usize = 256;
const WATCHERS: usize = 4;
/// The number of revisions that compactions keep.
const HISTORY: i64 = 5_000;
const COMPACT_INTERVAL: Duration = Duration::from_secs(5);
/// After the load has stopped, a watcher that gets nothing for this long has received all events.
const IDLE: Duration = Duration::from_secs(3);
const PASSWORD: &str = "secret";

/// Completed requests and received events.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Counts {
    pub(super) puts: u64,
    pub(super) ranges: u64,
    pub(super) txns: u64,
    pub(super) compactions: u64,
    /// Each lease was granted and revoked.
    pub(super) leases: u64,
    pub(super) events: u64,
    /// The store's revision, as the watchers have last seen it.
    revision: i64,
}

pub(super) struct Load {
    pub(super) stop: CancellationToken,
    root: Client,
    app: Client,
    /// The watchers start at this revision, so that they see all events however late they connect.
    start_revision: i64,
    counts: Mutex<Counts>,
}

impl Load {
    /// Creates the users, and enables authentication.
    pub(super) async fn prepare(target: &Target) -> Result<Arc<Load>> {
        let anonymous = connect(target, None).await?;
        for name in ["root", "app"] {
            let user =
                AuthUserAddRequest { name: name.into(), password: PASSWORD.into(), ..Default::default() };
            anonymous.user_add(user).await?;
            anonymous.role_add(AuthRoleAddRequest { name: name.into() }).await?;
            anonymous
                .user_grant_role(AuthUserGrantRoleRequest { user: name.into(), role: name.into() })
                .await?;
        }
        let perm = Some(Permission { perm_type: 2, key: PREFIX.into(), range_end: END.into() });
        anonymous.role_grant_permission(AuthRoleGrantPermissionRequest { name: "app".into(), perm }).await?;
        anonymous.auth_enable(AuthEnableRequest {}).await?;
        let root = connect(target, Some("root")).await?;
        let app = connect(target, Some("app")).await?;
        let start_revision = app.range(RangeRequest::key(PREFIX)).await?.revision() + 1;
        Ok(Arc::new(Load {
            stop: CancellationToken::new(),
            root,
            app,
            start_revision,
            counts: Mutex::default(),
        }))
    }

    pub(super) fn counts(&self) -> Counts {
        *self.count()
    }

    fn count(&self) -> MutexGuard<'_, Counts> {
        self.counts.lock().expect("no task panics while it counts")
    }

    /// Sends requests until [`Load::stop`] is cancelled and all events have arrived, or until the first
    /// error.
    pub(super) async fn run(self: &Arc<Self>, clients: u64) -> Result<()> {
        let mut tasks = JoinSet::new();
        for _ in 0..WATCHERS {
            tasks.spawn(self.clone().watch());
        }
        for seed in 0..clients {
            tasks.spawn(self.clone().send_requests(seed));
        }
        tasks.spawn(self.clone().compact());
        while let Some(outcome) = tasks.join_next().await {
            outcome??;
        }
        Ok(())
    }

    async fn send_requests(self: Arc<Self>, seed: u64) -> Result<()> {
        let mut random = fastrand::Rng::with_seed(seed);
        while !self.stop.is_cancelled() {
            self.send(random.u64(..)).await?;
        }
        Ok(())
    }

    async fn send(&self, number: u64) -> Result<()> {
        let key = format!("{PREFIX}{:05}", number % KEYS);
        let put = PutRequest::new(key.clone(), vec![number as u8; VALUE_BYTES]);
        let get = RangeRequest::key(key);
        match number % 16 {
            0..8 => {
                self.app.put(put).await?;
                self.count().puts += 1;
            }
            8..12 => {
                self.app.range(get).await?;
                self.count().ranges += 1;
            }
            12 => {
                self.app
                    .range(RangeRequest { range_end: END.into(), limit: 100, serializable: true, ..get })
                    .await?;
                self.count().ranges += 1;
            }
            13 | 14 => {
                self.app.txn(TxnRequest::default().and_then(put).and_then(get)).await?;
                self.count().txns += 1;
            }
            _ => {
                let id = self.app.lease_grant(LeaseGrantRequest::new(600)).await?.id;
                // The lease has a key of its own, so its revocation makes exactly one event and one revision.
                self.app
                    .put(PutRequest { key: format!("{PREFIX}lease/{id:x}").into(), lease: id, ..put })
                    .await?;
                self.count().puts += 1;
                self.app.keep_alive_once(id).await?;
                self.app.lease_revoke(LeaseRevokeRequest { id }).await?;
                self.count().leases += 1;
            }
        }
        Ok(())
    }

    /// Keeps the history short.
    async fn compact(self: Arc<Self>) -> Result<()> {
        let mut compacted = 0;
        while self.stop.run_until_cancelled(sleep(COMPACT_INTERVAL)).await.is_some() {
            let revision = self.counts().revision - HISTORY;
            if revision > compacted {
                self.root.compact(CompactionRequest { revision, physical: false }).await?;
                self.count().compactions += 1;
                compacted = revision;
            }
        }
        Ok(())
    }

    async fn watch(self: Arc<Self>) -> Result<()> {
        let start_revision = self.start_revision;
        let mut watch =
            self.app.watch(WatchCreateRequest { start_revision, ..WatchCreateRequest::prefix(PREFIX) });
        loop {
            let update = tokio::select! {
                update = watch.next() => update.context("a watch has ended")?,
                () = async { self.stop.cancelled().await; sleep(IDLE).await } => return Ok(()),
            };
            ensure!(update.error.is_none() && !update.response.canceled, "a watch has ended: {update:?}");
            let mut counts = self.count();
            counts.events += update.response.events.len() as u64;
            counts.revision = counts.revision.max(update.response.header.map_or(0, |header| header.revision));
        }
    }
}

async fn connect(target: &Target, user: Option<&str>) -> Result<Client> {
    let mut config = Config::new([target.first().url()]);
    let tls = TlsOptions { trusted_ca_file: Some(target.ca_file()), ..TlsOptions::default() };
    config.tls = Some(Arc::new(FileTls::new(tls)?));
    config.credentials =
        user.map(|user| Credentials::Password { user: user.into(), password: PASSWORD.into() });
    Ok(Client::connect(config).await?)
}
