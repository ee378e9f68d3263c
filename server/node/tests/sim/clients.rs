//! The simulated clients' requests, and their shared knowledge of the store.

use crate::{model::Model, promises::Promises};
use oxetcd_api::{
    authpb::UserAddOptions,
    etcdserverpb::{
        AuthRoleAddRequest, AuthUserAddRequest, AuthUserGrantRoleRequest, CompactionRequest, Compare,
        DeleteRangeRequest, InternalRaftRequest, LeaseGrantRequest, LeaseRevokeRequest, PutRequest, Request,
        RequestHeader, TxnRequest,
    },
    mvccpb::KeyValue,
};
use oxetcd_sim::{Context, Random};
use prost::Message;
use std::{collections::BTreeMap, rc::Rc};

const KEYS: [&str; 4] = ["a", "b", "c", "d"];
/// A user who does not exist.
const STRANGER: &str = "stranger";

/// A deliberate fault outside the replica. Most deceive the server's cores, so that one of their rules has no
/// effect.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Flaw {
    EngineSkipsSync,
    ExpireEarly,
    RenewBeforeClearing,
    RenewWithoutQuorum,
    ResumeAtCurrentRevision,
    TrustAllCheckpoints,
}

/// What a client does with a successful response.
#[derive(Clone, Copy)]
pub(crate) enum Purpose {
    Grant { lease: i64, ttl_s: i64, began_ms: u64 },
    Lock { lease: i64 },
}

#[derive(Default)]
pub(crate) struct Clients {
    pub(crate) flaw: Option<Flaw>,
    /// The model after each request, by its index, and whether the request succeeds.
    pub(crate) states: BTreeMap<u64, (Rc<Model>, Option<bool>)>,
    pub(crate) events: Vec<KeyValue>,
    pub(crate) promises: Promises,
    /// The next revisions of watchers that have lost their member.
    pub(crate) resuming: Vec<i64>,
    /// The first hash that a member reported at an index.
    pub(crate) hashes: BTreeMap<u64, u64>,
    pub(crate) seen: BTreeMap<&'static str, u64>,
}

/// Encodes a request in a user's name.
pub(crate) fn by(user: &str, request: InternalRaftRequest) -> Vec<u8> {
    let header = RequestHeader { id: 1, username: user.into(), auth_revision: u64::MAX };
    InternalRaftRequest { header: Some(header), ..request }.encode_to_vec()
}

impl Clients {
    pub(crate) fn see(&mut self, what: &'static str) {
        *self.seen.entry(what).or_default() += 1;
    }

    pub(crate) fn model_at(&self, index: u64) -> Rc<Model> {
        self.states.range(..=index).next_back().map(|(_, (model, _))| model.clone()).unwrap_or_default()
    }

    /// Advances the model when the first member applies an entry. Returns the expected revision and success.
    pub(crate) fn expect(
        &mut self,
        (index, term): (u64, u64),
        data: &[u8],
        auth_enabled: bool,
        now_ms: u64,
    ) -> (i64, Option<bool>) {
        if !self.states.contains_key(&index) {
            let mut model = self.model_at(index);
            let request = InternalRaftRequest::decode(data).unwrap_or_default();
            let succeeds = match &request.header {
                None => None,
                Some(header) if auth_enabled && header.username == STRANGER => {
                    self.see("denials");
                    Some(false)
                }
                Some(_) => Rc::make_mut(&mut model).apply(&request, &mut self.events),
            };
            if let Some(logged) = &request.lease_checkpoint {
                self.promises.note_checkpoints(term, &logged.checkpoints, now_ms);
                self.see("checkpoints");
            }
            if let (Some(revoke), Some(true)) = (request.lease_revoke, succeeds)
                && self.promises.end(revoke.id, now_ms)
            {
                self.see("expiries");
            }
            self.states.insert(index, (model, succeeds));
        }
        let (model, succeeds) = &self.states[&index];
        (model.revision(), *succeeds)
    }

    /// A random write, by a client that has seen the state at `index`.
    pub(crate) fn write(&mut self, index: u64, context: &mut Context<'_>) -> (Vec<u8>, Option<Purpose>) {
        let model = self.model_at(index);
        let random = &mut *context.random;
        let key = random.pick(&KEYS).unwrap();
        let lease = self.promises.pick(random);
        let value = random.number().to_string().repeat(random.pick(&[1, 1, 40]).unwrap());
        let put = PutRequest::new(key, value);
        let mut request = InternalRaftRequest::default();
        let mut purpose = None;
        match (random.below(16), lease) {
            (0, _) => return (v2_write(key, context), None),
            (1, _) => return (by(STRANGER, InternalRaftRequest { put: Some(put), ..request }), None),
            (2 | 3, _) => request = user_request(random),
            (4, _) => request.delete_range = Some(DeleteRangeRequest::key(key)),
            (5, _) => {
                let revision = random.between(1, model.revision() as u64) as i64;
                request.compaction = Some(CompactionRequest { revision, physical: false });
            }
            (6 | 7, _) => {
                let read = model.keys.get(key.as_bytes()).map_or(0, |found| found.mod_revision);
                let swap = TxnRequest::when([Compare::mod_revision_eq(key, read)]).and_then(put);
                request.txn = Some(swap.and_then(PutRequest::new("last", key)));
            }
            (8 | 9, _) => {
                let lease = random.between(1, 1 << 60) as i64;
                let ttl_s = random.pick(&[1, 1, 2, 3, 12]).unwrap();
                request.lease_grant = Some(LeaseGrantRequest { id: lease, ttl: ttl_s });
                purpose = Some(Purpose::Grant { lease, ttl_s, began_ms: context.true_ms });
            }
            (10, Some(id)) if random.chance(500) => {
                self.promises.release(id);
                request.lease_revoke = Some(LeaseRevokeRequest { id });
            }
            (11 | 12, Some(lease)) => {
                let free = TxnRequest::when([Compare::mod_revision_eq("lock", 0)]);
                request.txn = Some(free.and_then(PutRequest::new("lock", "").with_lease(lease)));
                purpose = Some(Purpose::Lock { lease });
            }
            (13, Some(lease)) => request.put = Some(put.with_lease(lease)),
            _ => request.put = Some(put),
        }
        (by("root", request), purpose)
    }
}

fn user_request(random: &mut Random) -> InternalRaftRequest {
    let mut request = InternalRaftRequest::default();
    let root = || "root".to_owned();
    match random.below(8) {
        0 | 1 => {
            let options = Some(UserAddOptions { no_password: true });
            request.auth_user_add = Some(AuthUserAddRequest { name: root(), options, ..Default::default() });
        }
        2 | 3 => request.auth_user_grant_role = Some(AuthUserGrantRoleRequest { user: root(), role: root() }),
        4 | 5 => request.auth_enable = Some(Default::default()),
        6 => request.auth_disable = Some(Default::default()),
        _ => request.auth_role_add = Some(AuthRoleAddRequest { name: random.below(4).to_string() }),
    }
    request
}

fn v2_write(key: &str, context: &mut Context<'_>) -> Vec<u8> {
    let now_ns = context.true_ms as i64 * 1_000_000;
    let request = Request {
        id: Some(1),
        method: context.random.pick(&["PUT", "PUT", "POST", "DELETE", "SYNC"]).map(Into::into),
        path: Some(format!("/1/{key}")),
        val: Some(now_ns.to_string()),
        expiration: context.random.chance(300).then_some(now_ns + 1_000_000_000),
        time: Some(now_ns),
        ..Request::default()
    };
    request.encode_to_vec()
}
