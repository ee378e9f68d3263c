//! The random life of a cluster: what operators, tenants and accidents do to it, in random order, under load,
//! and with a random combination of features.
//!
//! A *life* starts a cluster with some [`features`], and lets each [`Event`] of those features happen once.
//! After every event, the cluster must match the [`model`], and the commands that [`doctor`] suggests must
//! work. A seed decides the features and the events, but not their timing or who leads.
//!
//! `docs/contributing/testing.md` lists the variables that select seeds, features and binaries.

mod archive;
mod authors;
mod clients;
mod deployments;
mod doctor;
mod events;
mod faults;
mod features;
mod members;
mod model;
mod recoveries;
mod shell;
mod space;
mod times;
mod users;
mod v2;
mod watcher;

use crate::harness::{
    cluster::{Cluster, require_ours},
    load::Load,
    tls::Pki,
};
use events::Event;
use fastrand::Rng;
use features::{Feature, Features};
use model::Model;
use oxetcd_testkit::{Postgres, env_number};
use recoveries::Backup;
use shell::Shell;
use std::{
    env,
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};
use times::Mark;
use tokio::sync::watch;
use watcher::Watcher;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn tenants_deploy_fill_the_quota_and_are_restored() {
    fixed_life(1, "auth,tenants,archive,imports,pipelines,rollbacks,quota,restores").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn v2_and_compaction_survive_faults_and_forced_starts() {
    fixed_life(2, "v2,compaction,thresholds,faults,forced-starts").await;
}

#[cfg(feature = "postgres")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full tier"]
async fn a_cluster_on_postgres_is_deployed_to_restored_and_forced() {
    fixed_life(3, "postgres,rollbacks,restores,forced-starts").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by `cargo xtask soak life`"]
async fn lives_with_any_features_match_the_model_external() {
    let end = Instant::now() + Duration::from_secs(60 * env_number::<u64>("OXETCD_MINUTES").unwrap_or(0));
    let releases: Vec<PathBuf> = env::var_os("OXETCD_BESIDE").iter().flat_map(env::split_paths).collect();
    for seed in env_number::<u64>("OXETCD_SEED").unwrap_or(1).. {
        let official = Rng::with_seed(seed).choice(&releases).cloned();
        let features = match env::var("OXETCD_FEATURES") {
            Ok(names) => Features::parse(&names),
            Err(_) => Features::random(seed, official.is_some()),
        };
        live(seed, features, official).await;
        if Instant::now() > end {
            return;
        }
    }
}

/// One of the lives that CI runs. Its features are named, so that a new feature does not change it.
async fn fixed_life(seed: u64, features: &str) {
    if require_ours() {
        live(seed, Features::parse(features), None).await;
    }
}

/// Runs one life. `official` is the server that [`Feature::Official`] mixes with ours.
async fn live(seed: u64, features: Features, official: Option<PathBuf>) {
    let official = official.filter(|_| features.has(Feature::Official));
    assert_eq!(
        official.is_some(),
        features.has(Feature::Official),
        "OXETCD_BESIDE must name an official etcd"
    );
    let beside = official.as_ref().map(|path| format!(" OXETCD_BESIDE={}", path.display()));
    eprintln!("OXETCD_SEED={seed} OXETCD_FEATURES={features}{}", beside.unwrap_or_default());
    let mut events = Event::all_of(&features);
    let mut rng = Rng::with_seed(seed);
    rng.shuffle(&mut events);

    let Some(mut life) = Life::plan(seed, features, official).await else { return };
    let began = Instant::now();
    Box::pin(life.begin()).await;
    for event in events {
        // Retries draw random numbers too, and must not change the choices of later events.
        life.rng = rng.fork();
        eprintln!("{:6.1} s: {event:?}", began.elapsed().as_secs_f64());
        Box::pin(life.happen(event)).await;
        Box::pin(life.settle()).await;
    }
    life.stop_load().await;
    // Hashes are comparable only between compactions.
    if !life.has(Feature::Compaction) {
        life.cluster.assert_equal_hashes().await;
    }
    eprintln!("{:6.1} s: seed {seed} has passed", began.elapsed().as_secs_f64());
}

/// A cluster, its clients, and what they expect of it. The other modules add the methods for their subjects.
struct Life {
    seed: u64,
    features: Features,
    rng: Rng,
    cluster: Cluster,
    /// The server of the members that are not ours.
    official: Option<PathBuf>,
    /// The members' PostgreSQL server, and the URL of their current schema.
    database: Option<(Postgres, String)>,
    /// The certificates, by which members and users authenticate.
    pki: Option<Arc<Pki>>,
    shell: Shell,
    /// The members that the load and the watcher may connect to.
    endpoints: watch::Sender<Vec<String>>,
    load: Option<Load>,
    watcher: Watcher,
    model: Model,
    marks: Vec<Mark>,
    backups: Vec<Backup>,
    /// See [`Life::unique`].
    counter: u64,
}

impl Life {
    /// A life whose members have not started. Returns `None`, and skips the test, if PostgreSQL is missing.
    async fn plan(seed: u64, features: Features, official: Option<PathBuf>) -> Option<Life> {
        let pki = features.has(Feature::Auth).then(Pki::shared);
        let shell = Shell::new(pki.clone());
        let cluster = Cluster::planned_with(&shell.server(), members::MIN_SIZE).await;
        let mut database = None;
        if features.has(Feature::Postgres) {
            let server = Postgres::start()?;
            let url = server.url();
            database = Some((server, url));
        }
        let endpoints = watch::Sender::default();
        Some(Life {
            seed,
            features,
            rng: Rng::with_seed(seed),
            cluster,
            official,
            database,
            pki,
            shell,
            watcher: Watcher::start(endpoints.subscribe()),
            endpoints,
            load: None,
            model: Model::default(),
            marks: Vec::new(),
            backups: Vec::new(),
            counter: 0,
        })
    }

    async fn begin(&mut self) {
        self.prepare_archive();
        self.bootstrap().await;
        self.add_users().await;
        self.deploy_first_tree().await;
        self.settle().await;
        if self.has(Feature::Restores) {
            self.back_up().await;
        }
    }

    /// Completes the cluster after an event, lets the clients work, and checks everything.
    async fn settle(&mut self) {
        self.complete_cluster().await;
        self.start_load();
        self.work(&[]).await;
        self.check_model().await;
        self.follow_doctor().await;
    }

    fn has(&self, feature: Feature) -> bool {
        self.features.has(feature)
    }

    /// Returns a number that this life has not used, for names and values.
    fn unique(&mut self) -> u64 {
        self.counter += 1;
        self.counter
    }
}
