//! A store on a data directory, opened with its index cache or without. Dropping it is a kill: uncommitted
//! changes are lost.

use oxetcd_api::{LeaseId, etcdserverpb::RangeRequest};
use oxetcd_datadir::{
    EngineDir, EngineOptions, Export,
    index_cache::{IndexCache, run_check},
};
use oxetcd_mvcc::{Compaction, NoLeases, Progress, Store};
use oxetcd_storage::{Buffer, Durability};
use std::{collections::VecDeque, fs, path::Path, sync::Arc};

#[derive(Clone, Debug)]
pub(crate) enum Change {
    Put { key: u8, bytes: usize, lease: LeaseId },
    Delete { key: u8, count: u8 },
}

pub(crate) struct Member {
    pub(crate) store: Store,
    pub(crate) cache: IndexCache,
    pub(crate) compactions: VecDeque<Compaction>,
    pub(crate) is_from_cache: bool,
    /// As reported at opening.
    pub(crate) leases: Vec<(Vec<u8>, LeaseId)>,
}

impl Member {
    /// Without `uses_cache` it is a program that does not know the cache, as etcd and earlier releases.
    pub(crate) fn start(dir: &Path, uses_cache: bool) -> Member {
        let snap_dir = dir.join("member/snap");
        fs::create_dir_all(&snap_dir).unwrap();
        let mut cache = IndexCache::of(dir);
        let home = EngineDir::for_engine("auto", &snap_dir, EngineOptions { max_bytes: None }).unwrap();
        let home = if uses_cache { home.with_index_cache(&cache) } else { home };
        let buffer = Arc::new(Buffer::new(home.open_latest().unwrap().engine));
        let mut leases = Vec::new();
        let leased = &mut |key: &[u8], id| leases.push((key.to_vec(), id));
        let (store, interrupted) =
            if uses_cache { cache.open_store(buffer, leased) } else { Store::open(buffer, leased) }.unwrap();
        let is_from_cache = cache.coverage(&store).is_some();
        Member { store, cache, compactions: interrupted.into_iter().collect(), is_from_cache, leases }
    }

    pub(crate) fn write(&self, changes: &[Change]) {
        let step = self.store.buffer().begin();
        let leases = &mut NoLeases;
        let mut txn = self.store.begin(&step, leases);
        for change in changes {
            match *change {
                Change::Put { key, bytes, lease } => txn.put(&[b'k', key], &vec![key; bytes], lease).unwrap(),
                Change::Delete { key, count } => {
                    _ = txn.delete_range(&[b'k', key], &[b'k', key + count]).unwrap()
                }
            }
        }
        txn.end();
    }

    pub(crate) fn commit(&self) {
        self.store.buffer().commit(Durability::Buffered).unwrap();
    }

    pub(crate) fn update_cache(&mut self) -> bool {
        self.cache.update(&self.store, &|_| None).unwrap()
    }

    /// Schedules a compaction that keeps the last `kept` revisions.
    pub(crate) fn schedule(&mut self, kept: i64, skips_hash: bool) {
        let revision = self.store.revision() - kept;
        if revision > self.store.compacted().max(0) {
            let mut compaction = self.store.compact(&self.store.buffer().begin(), revision).unwrap();
            if skips_hash {
                compaction.skip_hash();
            }
            self.compactions.push_back(compaction);
        }
    }

    /// Runs so many batches of one record.
    pub(crate) fn compact(&mut self, batches: usize) {
        for _ in 0..batches {
            let Some(compaction) = self.compactions.front_mut() else { return };
            if compaction.run_batch(1).unwrap() == Progress::Done {
                self.compactions.pop_front();
            }
        }
    }

    pub(crate) fn check(&mut self) -> oxetcd_mvcc::Result<()> {
        if let Some(check) = self.cache.take_check() {
            assert!(run_check(check, self.store.buffer(), &|| false)?);
        }
        Ok(())
    }

    pub(crate) fn snapshot(&self) -> Vec<u8> {
        let export = Export::new(self.store.buffer().checkpoint().unwrap()).unwrap();
        export.snapshot_file().unwrap().write(Vec::new()).unwrap()
    }

    /// Compares the state that clients can see, and the index itself unless a compaction is unfinished.
    pub(crate) fn assert_equals(&self, other: &Member) {
        let numbers =
            |store: &Store| (store.revision(), store.compacted(), store.live_keys(), store.bump_revision());
        assert_eq!(numbers(&self.store), numbers(&other.store));
        assert_eq!(self.leases, other.leases);
        for revision in self.store.compacted().max(1)..=self.store.revision() {
            let all = RangeRequest { key: "k".into(), range_end: "l".into(), revision, ..Default::default() };
            let [ours, theirs] =
                [self, other].map(|member| member.store.range(&all).unwrap().kvs.decode().unwrap());
            assert!(ours == theirs, "at revision {revision}");
        }
        let [ours, theirs] = [self, other].map(|member| member.store.hash_kv(0).unwrap());
        assert_eq!(ours, theirs);
        assert_eq!(self.index(), other.index());
    }

    fn index(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        let emit = &mut |block: &[u8]| {
            bytes.extend(block);
            oxetcd_mvcc::Result::<()>::Ok(())
        };
        let written = self.store.write_cache_segment(None, &|_| None, emit).unwrap();
        assert_eq!(written.is_some(), self.compactions.is_empty());
        bytes
    }
}
