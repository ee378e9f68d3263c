//! Encodes and decodes the membership part of a v2 store, exported as `membership_json`.

use crate::DatadirError;
use oxetcd_machine::{Member, MemberId, MemberSet, Members};
use oxetcd_v2::Tree;
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// Go's zero time.
const NEVER: &str = "0001-01-01T00:00:00Z";

fn file(path: &str, index: u64, value: &str) -> Value {
    json!({
        "Path": path, "CreatedIndex": index, "ModifiedIndex": index, "ExpireTime": NEVER,
        "Value": value, "Children": null,
    })
}

fn directory(path: &str, index: u64, children: Map<String, Value>) -> Value {
    json!({
        "Path": path, "CreatedIndex": index, "ModifiedIndex": index, "ExpireTime": NEVER,
        "Value": "", "Children": children,
    })
}

/// The membership files of a serialised v2 store: their paths and values.
pub(crate) struct Saved(Vec<(String, String)>);

impl Saved {
    /// Extracts the membership files from `store`. A store that cannot be decoded has none.
    pub(crate) fn decode(store: &[u8]) -> Self {
        Saved(oxetcd_v2::membership_files(store).unwrap_or_default())
    }

    /// The ids and values of the files `<directory><id><file>`.
    fn by_id<'a>(&'a self, directory: &'a str, file: &'a str) -> impl Iterator<Item = (MemberId, &'a str)> {
        self.0.iter().filter_map(move |(path, value)| {
            let hex = path.strip_prefix(directory)?.strip_suffix(file)?;
            Some((MemberId::from_hex(hex)?, &**value))
        })
    }

    /// The members, each with the fields that its file `file` has.
    fn parts(&self, file: &'static str) -> impl Iterator<Item = Member> {
        let member = |(id, value)| Some(Member { id, ..serde_json::from_str(value).ok()? });
        self.by_id("/0/members/", file).filter_map(member)
    }

    /// The members by id.
    pub(crate) fn members(&self) -> BTreeMap<MemberId, Member> {
        let mut members: BTreeMap<_, _> =
            self.parts("/raftAttributes").map(|member| (member.id, member)).collect();
        for Member { id, name, client_urls, .. } in self.parts("/attributes") {
            members.entry(id).and_modify(|member| (member.name, member.client_urls) = (name, client_urls));
        }
        members
    }

    pub(crate) fn removed(&self) -> BTreeSet<MemberId> {
        self.by_id("/0/removed_members/", "").map(|(id, _)| id).collect()
    }

    pub(crate) fn cluster_version(&self) -> Option<String> {
        self.0.iter().find(|(path, _)| path == "/0/version").map(|(_, version)| version.clone())
    }
}

/// Id, name and client URLs of each member that has published them in a serialised v2 store.
pub fn attributes(saved: &[u8]) -> Vec<(MemberId, String, Vec<String>)> {
    Saved::decode(saved)
        .parts("/attributes")
        .map(|member| (member.id, member.name, member.client_urls))
        .collect()
}

/// The membership in a serialised v2 store, for validating membership changes.
pub fn member_set(saved: &[u8]) -> MemberSet {
    let saved = Saved::decode(saved);
    MemberSet::new(saved.members().values(), saved.removed())
}

/// Serialises the members and the cluster version as a v2 store without client keys.
///
/// # Errors
/// When the store cannot be serialised.
pub fn encode_store(members: &Members) -> Result<Vec<u8>, DatadirError> {
    let (cluster, last) = cluster(members);
    save(&Tree::untouched(last), &cluster)
}

/// Serialises `tree` for a `.snap` file, with `cluster` as its membership directory.
pub(crate) fn save(tree: &Tree, cluster: &str) -> Result<Vec<u8>, DatadirError> {
    Ok(tree.to_snapshot(Some(cluster))?.into_bytes())
}

/// The members and the cluster version as directory `/0` of a serialised v2 store, and the highest index
/// used.
pub(crate) fn cluster(members: &Members) -> (String, u64) {
    let mut index = 0;
    let mut next = || {
        index += 1;
        index
    };
    let mut listed = Map::new();
    for member in members.list() {
        let path = format!("/0/members/{:x}", member.id);
        let mut raft = json!({ "peerURLs": member.peer_urls });
        if member.is_learner {
            raft["isLearner"] = true.into();
        }
        let created = next();
        let raft = file(&format!("{path}/raftAttributes"), created, &raft.to_string());
        let mut children = Map::from_iter([("raftAttributes".to_owned(), raft)]);
        if !member.name.is_empty() {
            let attributes = json!({ "name": member.name, "clientURLs": member.client_urls });
            let attributes = file(&format!("{path}/attributes"), next(), &attributes.to_string());
            children.insert("attributes".to_owned(), attributes);
        }
        listed.insert(format!("{:x}", member.id), directory(&path, created, children));
    }
    let mut zero = Map::from_iter([("members".to_owned(), directory("/0/members", 1, listed))]);
    let mut removed = Map::new();
    for id in members.removed() {
        let path = format!("/0/removed_members/{id:x}");
        removed.insert(format!("{id:x}"), file(&path, next(), ""));
    }
    if !removed.is_empty() {
        zero.insert("removed_members".to_owned(), directory("/0/removed_members", 1, removed));
    }
    if let Some(version) = members.cluster_version() {
        zero.insert("version".to_owned(), file("/0/version", next(), &version));
    }
    (directory("/0", 0, zero).to_string(), index)
}
