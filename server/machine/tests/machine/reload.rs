//! Whatever an entry changes in memory is equal after a reload. The auth crate tests that for users and
//! roles.

use crate::{members, replay};
use oxetcd_api::{
    etcdserverpb::{InternalRaftRequest, Request},
    membershippb::{
        Attributes, ClusterMemberAttrSetRequest, ClusterVersionSetRequest, DowngradeInfoSetRequest,
    },
};
use oxetcd_lease::LeaseConfig;
use oxetcd_machine::{Machine, MemberChange, meta::Applied};
use oxetcd_storage::{Buffer, Memory};
use proptest::{prelude::*, sample::select};
use prost::Message;
use std::sync::Arc;

const VERSIONS: &[&str] = &["3.5.0", "3.6.0", "3.7.0"];

#[derive(Clone, Debug)]
enum Entry {
    Request(Box<InternalRaftRequest>),
    V2(Box<Request>),
    Change(MemberChange),
}

fn cluster_request() -> impl Strategy<Value = InternalRaftRequest> {
    let none = InternalRaftRequest::default;
    prop_oneof![
        select(VERSIONS).prop_map(move |version| {
            let set = ClusterVersionSetRequest { ver: version.into() };
            InternalRaftRequest { cluster_version_set: Some(set), ..none() }
        }),
        (any::<bool>(), select(VERSIONS)).prop_map(move |(enabled, version)| {
            let set = DowngradeInfoSetRequest { enabled, ver: version.into() };
            InternalRaftRequest { downgrade_info_set: Some(set), ..none() }
        }),
        (1..6u64, 0..3u8).prop_map(move |(member_id, number)| {
            let attributes = Attributes {
                name: format!("m{number}"),
                client_urls: vec![format!("http://m{number}:2379")],
            };
            let set = ClusterMemberAttrSetRequest { member_id, member_attributes: Some(attributes) };
            InternalRaftRequest { cluster_member_attr_set: Some(set), ..none() }
        }),
    ]
}

fn v2_request() -> impl Strategy<Value = Request> {
    let method = select(&["PUT", "POST", "DELETE", "SYNC"][..]);
    let path = select(&["/1/a", "/1/a/b", "/1/c"][..]);
    (method, path, any::<[bool; 2]>(), 0..4i64).prop_map(|(method, path, [dir, recursive], second)| Request {
        id: Some(1),
        method: Some(method.into()),
        path: Some(path.into()),
        val: Some(second.to_string()),
        dir: Some(dir),
        recursive: Some(recursive),
        // The key's expiry, and the time up to which a `SYNC` expires keys.
        expiration: Some(second * 1_000_000_000),
        time: Some(second * 1_000_000_000),
        ..Request::default()
    })
}

fn entry() -> impl Strategy<Value = Entry> {
    prop_oneof![
        3 => replay::request().prop_map(|request| Entry::Request(request.into())),
        1 => cluster_request().prop_map(|request| Entry::Request(request.into())),
        1 => v2_request().prop_map(|request| Entry::V2(request.into())),
        1 => members::change().prop_map(Entry::Change),
    ]
}

fn open(buffer: &Arc<Buffer>) -> Machine {
    Machine::open(buffer.clone(), LeaseConfig::default(), oxetcd_mvcc::Store::open)
        .expect("memory can be read")
        .0
}

fn apply(machine: &Machine, index: u64, entry: &Entry) {
    let at = Applied { index, term: 1 };
    let data = match entry {
        Entry::Request(request) => request.encode_to_vec(),
        Entry::V2(request) => request.encode_to_vec(),
        Entry::Change(change) => {
            let accepted = machine.members().member_set().check(change, 1).is_ok().then(|| change.clone());
            return machine.begin(1).apply_conf_change(at, accepted, b"{}".to_vec());
        }
    };
    let _ = machine.begin(1).apply(at, data.into(), &|_| true).expect("memory does not fail");
}

/// What `machine` holds in memory, a line for each part.
fn contents(machine: &Machine) -> Vec<String> {
    let store = machine.store();
    let members = machine.members();
    let alarms = machine.alarms();
    let mut v2 = machine.v2().lock();
    let mut lines = vec![
        format!("revisions {:?}", (store.revision(), store.compacted())),
        format!("members {:?}", (members.list(), members.removed())),
        format!("versions {:?}", (members.cluster_version(), members.storage_version(), members.downgrade())),
        format!("alarms {:?}", (alarms.list(None), alarms.no_space(), alarms.corrupt())),
        format!("v2 {:?}", (v2.index(), v2.has_ttl_keys(), v2.get("/1", true, 0))),
    ];
    let leases = machine.leases().lock();
    for id in leases.list() {
        let mut keys = leases.keys(id).unwrap_or_default();
        keys.sort_unstable();
        lines.push(format!("lease {id} {keys:?}"));
    }
    lines.sort_unstable();
    lines
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn every_entry_survives_a_reload(entries in prop::collection::vec(entry(), 1..60)) {
        let buffer = Arc::new(Buffer::new(Arc::new(Memory::new())));
        let machine = open(&buffer);
        for (index, entry) in (1..).zip(&entries) {
            apply(&machine, index, entry);
            prop_assert_eq!(contents(&open(&buffer)), contents(&machine), "{:?}", entry);
        }
    }
}
