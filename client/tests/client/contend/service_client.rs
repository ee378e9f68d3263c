//! A user of the Lock or the Election service, with two calls on each lease.

use super::{
    board::{Board, Line},
    users::TOKEN_TTL,
    vigil::insist,
};
use bytes::Bytes;
use oxetcd_api::{LeaseId, etcdserverpb as pb, v3electionpb::CampaignRequest, v3lockpb::LockRequest};
use oxetcd_client::{Client, ErrorKind};
use oxetcd_grpc::{
    etcdserverpb::auth_client::AuthClient, v3electionpb::election_client::ElectionClient,
    v3lockpb::lock_client::LockClient,
};
use rand::{RngExt as _, rngs::StdRng, seq::IndexedRandom as _};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::time::{sleep, timeout};
use tonic::{Request, Status, metadata::MetadataMap, transport::Channel};

/// No lease expires, so a key that is left behind stops its queue for good.
const LEASE_TTL_S: i64 = 86_400;
/// One turn in so many lasts until the waiters' tokens have expired.
const LONG_TURNS: usize = 50;

pub(super) struct ServiceClient {
    pub(super) user: &'static str,
    pub(super) line: Line,
    /// Members and proxies.
    pub(super) routes: Vec<Channel>,
    /// For all but the contending calls, so that those requests work without the user's permission.
    pub(super) root: Client,
    pub(super) board: Arc<Board>,
}

impl ServiceClient {
    /// Contends with a new lease, and revokes it. Returns whether it has held.
    pub(super) async fn take_turn(&self, random: &mut StdRng) -> bool {
        let id = insist(|| self.root.lease_grant(pb::LeaseGrantRequest::new(LEASE_TTL_S))).await.id;
        // The twin comes and goes at any moment, and never releases what it gets.
        let [delay, patience] =
            [(); 2].map(|()| Duration::from_secs_f64(random.random::<f64>().powi(3) / 2.0));
        let route = random.random_bool(0.5).then(|| self.route(random));
        let twin = async {
            let Some(route) = route else { return };
            sleep(delay).await;
            if timeout(patience, self.call(route, id)).await.is_err() {
                self.board.count("calls dropped beside another of their lease");
            }
        };
        let (has_held, ()) = tokio::join!(self.contend(id, random), twin);
        insist(|| async {
            match self.root.lease_revoke(pb::LeaseRevokeRequest { id }).await {
                Err(error) if error.kind() != Some(ErrorKind::LeaseNotFound) => Err(error),
                _ => Ok(()),
            }
        })
        .await;
        has_held
    }

    fn route(&self, random: &mut StdRng) -> Channel {
        self.routes.choose(random).expect("there are routes").clone()
    }

    /// Waits without a timeout, which would hide a queue that stands still. Retries after most errors.
    async fn contend(&self, lease: LeaseId, random: &mut StdRng) -> bool {
        loop {
            let began = Instant::now();
            match self.call(self.route(random), lease).await {
                Ok(key) => {
                    if began.elapsed() > TOKEN_TTL {
                        self.board.count("calls that succeeded after a token's lifetime");
                    }
                    self.hold(lease, key).await;
                    return true;
                }
                Err(status) => self.board.count(&format!("calls that ended with: {}", status.message())),
            }
            sleep(Duration::from_millis(100)).await;
            if random.random_bool(0.3) {
                return false;
            }
        }
    }

    /// Logs in, and waits for its turn. Returns the key.
    async fn call(&self, route: Channel, lease: LeaseId) -> Result<Bytes, Status> {
        let login = pb::AuthenticateRequest { name: self.user.into(), password: self.user.into() };
        let token = AuthClient::new(route.clone()).authenticate(login).await?.into_inner().token;
        let mut metadata = MetadataMap::new();
        metadata.insert("token", token.parse().expect("a token is text"));
        let name = self.line.name().into();
        if self.line == Line::Lock {
            let request = Request::from_parts(metadata, Default::default(), LockRequest { name, lease });
            return Ok(LockClient::new(route).lock(request).await?.into_inner().key);
        }
        // The values of a lease's calls often differ.
        let campaign = CampaignRequest { name, lease, value: token.into() };
        let won = ElectionClient::new(route)
            .campaign(Request::from_parts(metadata, Default::default(), campaign))
            .await?;
        Ok(won.into_inner().leader.expect("a leader key").key)
    }

    async fn hold(&self, lease: LeaseId, key: Bytes) {
        let since = Instant::now();
        self.board.holds(self.line, 0, lease);
        let found = insist(|| self.root.range(pb::RangeRequest::key(key.clone()))).await;
        let fence = found.kvs.first().map_or(-1, |kv| kv.create_revision);
        if self.board.turns(self.line) % LONG_TURNS == 2 {
            sleep(TOKEN_TTL).await;
        }
        let record = pb::PutRequest::new(self.line.record(), Board::entry(fence, &key));
        let txn =
            pb::TxnRequest::when([pb::Compare::create_revision_eq(key.clone(), fence)]).and_then(record);
        if !insist(|| self.root.txn(txn.clone())).await.succeeded {
            self.board.violated(format!("{key:?} vanished while it was held"));
        }
        self.board.held(self.line, since, Instant::now());
    }
}
