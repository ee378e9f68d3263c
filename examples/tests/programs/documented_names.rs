//! The names that the user documentation mentions only in prose. Doctests and the other examples use the rest.
//!
//! This module is a test that passes by compiling. If it breaks, so do programs that follow the documentation.
#![allow(unused_imports, dead_code, reason = "naming an item is the test")]

/// Fails to compile unless each path names a function or a constructor.
macro_rules! functions {
    ($($path:expr),* $(,)?) => {
        fn functions() {
            $(let _ = $path;)*
        }
    };
}

mod api {
    use oxetcd_api::{KeyRange, LeaseId, etcdserverpb};
    use oxetcd_grpc::etcdserverpb::kv_client;
}

mod auth {
    use oxetcd_auth::{AuthEditor, AuthStorage, Intervals, Jwt, SimpleTokens, password};
}

mod client {
    use oxetcd_client::{
        Client, Config, Credentials, Error, Etcd, Events, FileTls, KeepAlive, MemoryTls, RangeStream,
        SnapshotStream, Watch, Watcher,
        concurrency::{Election, Mutex},
        dns, leasing, mirror,
        naming::Follower,
    };

    functions!(
        Client::alarm,
        Client::delete_range,
        Client::keep_alive,
        Client::lease_grant,
        Client::namespace as fn(&Client, &'static str) -> _,
        Client::ordered,
        Client::range_stream,
        Client::ready,
        Client::require_leader,
        Client::sync,
        Client::txn,
        Client::watch,
        Client::with_connect_timeout,
        Client::with_deadline,
        Client::with_timeout,
        Error::kind,
        Events::recv,
        KeepAlive::next,
        RangeStream::next,
        SnapshotStream::next,
        Watch::created,
        Watch::next,
        Watcher::request_progress,
        dns::Resolver::asking,
        dns::Resolver::of_system,
        |config: Config| (config.auto_sync_interval, config.first_connection_timeout, config.keep_alive_time),
    );
}

mod concurrency {
    use oxetcd_concurrency::{
        Election, ErrorKind, Isolation, Kv, KvExt, Leases, MemoryKv, Mutex, PrefixCache, contract,
        simulation::{Schedule, Simulation},
        transact,
    };

    functions!(
        MemoryKv::now,
        MemoryKv::sleep,
        MemoryKv::time_to_live,
        Election::<MemoryKv>::fence,
        PrefixCache::<MemoryKv>::wait_for,
        |cache: PrefixCache<MemoryKv>| cache.range("a".."b").count(),
        Mutex::<MemoryKv>::fence,
        Mutex::<MemoryKv>::revision,
        Schedule::default,
        Schedule::from_seed,
        Simulation::cases,
        Simulation::limits,
        Simulation::max_steps,
    );
}

mod consensus {
    use oxetcd_consensus::{
        Disk, Driver, Member, MemberConfig, MemberError, Node, NodeConfig, OsDisk, Replica, Replicated,
        disk::MemDisk, driver::contract, member, snap, wal,
    };
    use oxetcd_sim::{Machine, Simulation, check};
    use std::sync::Arc;

    functions!(MemberError::Removed, |config: NodeConfig| config.fixed_election_ticks);

    fn on_a_disk<S: Replicated>(disk: &Arc<MemDisk>, config: &MemberConfig, state: fn() -> S) {
        let _ = Member::open_on(disk.clone(), "dir", config.clone(), state());
        let _ = Member::join_on(disk.clone(), "dir", config.clone(), state());
        let _ = Member::reopen_on(disk.clone(), "dir", config.clone(), state());
    }
}

mod db {
    use oxetcd_db::{Db, Error, Retention};

    functions!(Db::close, Db::compact, Db::iter, Db::kv, Db::revision, Error::Storage);
}

mod lease {
    use oxetcd_lease::{
        LeaseBook, LeaseStore, NoStore,
        contract::{Subject, check_store_with},
        store_suite,
    };

    functions!(
        LeaseBook::apply_checkpoint,
        |book: &mut LeaseBook| book.apply_checkpoint_in(&mut NoStore, 1, 1),
        LeaseBook::attach,
        LeaseBook::checkpoint_all,
        LeaseBook::checkpoint_due,
        LeaseBook::demote,
        LeaseBook::detach,
        LeaseBook::expired,
        |book: &mut LeaseBook| book.grant_in(&mut NoStore, 1, 1, 0).is_ok(),
        LeaseBook::keys_of,
        LeaseBook::open,
        LeaseBook::promote,
        |book: &mut LeaseBook| book.revoke_in(&mut NoStore, 1).is_ok(),
        LeaseBook::snapshot,
    );
}

mod mvcc {
    use oxetcd_api::testing::check_steps;
    use oxetcd_mvcc::{
        Budget, Compaction, RangeReader, Store, Work, check,
        contract::{Subject, check_durable_engine_with, check_engine_with, check_subject_with},
        engine_suite, model_suite,
    };

    functions!(
        Compaction::run_batch,
        Store::compact,
        Store::defer_ranges,
        Store::events,
        Store::hash_kv,
        Store::open_range,
        Store::range_stream,
        Store::range_with_pauses,
        Store::read_txn,
        Store::try_range,
    );
}

mod server {
    use oxetcd_server::{Member, TestCluster, config::Config, logging};

    functions!(Member::failed, TestCluster::with_flags, |config: Config| logging::install(
        &config.log,
        Default::default()
    ));
}

mod storage {
    use oxetcd_storage::{
        Batch, DefragBacklog, Engine, Memory, Remote, Step, UnlinkedFile,
        contract::{Subject, Waiver},
        copy_ownership,
        folder::refuse_other_engines,
        fs::{LockedDir, free_bytes},
    };
    use oxetcd_storage_bolt::{ReadOnlyBolt, Reader, plan, write};

    functions!(
        Batch::may_use_reserve,
        Memory::sync,
        Memory::defragment,
        |options: oxetcd_storage_sled::Options| options.cache_bytes
    );

    fn overrides<S: Subject>() {
        let _ = (S::shrinks, S::defragments_beside_commits, S::reuses_room, S::preallocated_bytes);
        let _ = (S::disk_overhead_bytes, S::disk_multiple, S::waivers, S::proptest_config);
    }
}

mod watch {
    use oxetcd_watch::{
        Hub, Sink, Stream, WatchReply,
        contract::{Subject, check_history_with},
        history_suite,
    };

    functions!(Hub::set_memory_limit, WatchReply::into_frames, WatchReply::into_parts);
}
