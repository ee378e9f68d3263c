//! The features that a life combines, and the combinations that the product refuses.

use crate::support::engines;
use Feature::*;
use fastrand::Rng;
use oxetcd_testkit::Postgres as Database;
use std::{collections::BTreeSet, fmt};

/// A setting of the cluster, or a group of events.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Feature {
    Auth,
    /// Users with limits, which need [`Auth`].
    Tenants,
    V2,
    Archive,
    Autopilot,
    Compaction,
    /// The seed lowers the members' size thresholds, as `OXETCD_LIMITS` does.
    Thresholds,
    Lmdb,
    Sled,
    Rocksdb,
    Postgres,
    /// Some members run the official etcd.
    Official,
    Faults,
    Membership,
    Imports,
    Pipelines,
    Rollbacks,
    Quota,
    Restores,
    ForcedStarts,
}

/// The features of which a seed chooses some, with their names.
const SETTINGS: [(Feature, &str); 12] = [
    (Auth, "auth"),
    (Tenants, "tenants"),
    (V2, "v2"),
    (Archive, "archive"),
    (Autopilot, "autopilot"),
    (Compaction, "compaction"),
    (Thresholds, "thresholds"),
    (Lmdb, "lmdb"),
    (Sled, "sled"),
    (Rocksdb, "rocksdb"),
    (Postgres, "postgres"),
    (Official, "official"),
];

/// A life has all of these, unless its features are named.
const EVENT_GROUPS: [(Feature, &str); 8] = [
    (Faults, "faults"),
    (Membership, "membership"),
    (Imports, "imports"),
    (Pipelines, "pipelines"),
    (Rollbacks, "rollbacks"),
    (Quota, "quota"),
    (Restores, "restores"),
    (ForcedStarts, "forced-starts"),
];

/// A cluster has at most one feature of each row.
const EXCLUSIVE: [&[Feature]; 3] = [
    // Each decides where the data is stored. Members change between the servers, which needs etcd's engine.
    &[Lmdb, Sled, Rocksdb, Postgres, Official],
    // Autopilot needs raft, and must run on every voter.
    &[Autopilot, Postgres, Official],
    // An official leader uploads nothing.
    &[Archive, Official],
];

fn named() -> impl Iterator<Item = (Feature, &'static str)> {
    SETTINGS.into_iter().chain(EVENT_GROUPS)
}

/// A combination that the product accepts. It displays as the value of `OXETCD_FEATURES`.
pub(super) struct Features(BTreeSet<Feature>);

impl Features {
    /// Parses names that are separated by commas.
    pub(super) fn parse(names: &str) -> Features {
        let mut features = Features(BTreeSet::new());
        for name in names.split(',') {
            let Some((feature, _)) = named().find(|(_, known)| *known == name) else {
                let all = Features(named().map(|(feature, _)| feature).collect());
                panic!("there is no feature {name:?}; the features are {all}");
            };
            assert!(features.add(feature), "{name} cannot be combined with {features}");
        }
        features
    }

    /// Chooses among the settings that this build and this machine have.
    pub(super) fn random(seed: u64, has_official: bool) -> Features {
        let mut rng = Rng::with_seed(seed);
        let mut features = Features(EVENT_GROUPS.map(|(group, _)| group).into());
        let mut settings = SETTINGS;
        rng.shuffle(&mut settings);
        for (setting, name) in settings {
            let is_available = match setting {
                Lmdb | Sled | Rocksdb => engines().contains(&name),
                Postgres => cfg!(feature = "postgres") && Database::is_installed(),
                Official => has_official,
                _ => true,
            };
            // Several settings compete with the default engine, which would otherwise be rare.
            let odds = if EXCLUSIVE[0].contains(&setting) { 4 } else { 2 };
            if rng.u8(..odds) == 0 && is_available {
                features.add(setting);
            }
        }
        features
    }

    /// Adds `feature`, and returns true, unless it conflicts with another.
    fn add(&mut self, feature: Feature) -> bool {
        let mut rivals = EXCLUSIVE.into_iter().filter(|row| row.contains(&feature)).flatten();
        if rivals.any(|rival| *rival != feature && self.has(*rival)) {
            return false;
        }
        self.0.insert(feature);
        if feature == Tenants {
            self.0.insert(Auth);
        }
        true
    }

    pub(super) fn remove(&mut self, feature: Feature) {
        self.0.remove(&feature);
    }

    pub(super) fn has(&self, feature: Feature) -> bool {
        self.0.contains(&feature)
    }

    /// The flag that selects the engine, unless that is the default one.
    pub(super) fn backend_flag(&self) -> Option<String> {
        let is_engine = |feature| matches!(feature, Lmdb | Sled | Rocksdb) && self.has(feature);
        named().find(|(feature, _)| is_engine(*feature)).map(|(_, name)| format!("--backend={name}"))
    }
}

impl fmt::Display for Features {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<_> = named().filter(|(feature, _)| self.has(*feature)).map(|(_, name)| name).collect();
        f.write_str(&names.join(","))
    }
}
