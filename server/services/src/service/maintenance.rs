//! The Maintenance service. The dispatcher serves `Snapshot` directly.

use super::{Replies, Reply, reply, reply_stream, unpack};
use oxetcd_api::etcdserverpb::{
    AlarmRequest, AlarmResponse, DefragmentRequest, DefragmentResponse, DowngradeRequest, DowngradeResponse,
    HashKvRequest, HashKvResponse, HashRequest, HashResponse, MoveLeaderRequest, MoveLeaderResponse,
    SnapshotRequest, SnapshotResponse, StatusRequest, StatusResponse,
};
use oxetcd_grpc::etcdserverpb::maintenance_server::Maintenance;
use oxetcd_node::Node;
use tonic::Request;

pub(crate) struct MaintenanceService(pub(crate) Node);

#[tonic::async_trait]
impl Maintenance for MaintenanceService {
    async fn alarm(&self, request: Request<AlarmRequest>) -> Reply<AlarmResponse> {
        let (context, request) = unpack(request);
        reply(self.0.maintenance().alarm(&context, request).await)
    }

    async fn status(&self, request: Request<StatusRequest>) -> Reply<StatusResponse> {
        reply(self.0.maintenance().status(&unpack(request).0).await)
    }

    async fn defragment(&self, request: Request<DefragmentRequest>) -> Reply<DefragmentResponse> {
        reply(
            self.0.maintenance().defragment(&unpack(request).0).await.map(|()| DefragmentResponse::default()),
        )
    }

    async fn hash(&self, request: Request<HashRequest>) -> Reply<HashResponse> {
        reply(self.0.maintenance().hash(&unpack(request).0).await)
    }

    async fn hash_kv(&self, request: Request<HashKvRequest>) -> Reply<HashKvResponse> {
        let (context, request) = unpack(request);
        reply(self.0.maintenance().hash_kv(&context, request.revision).await)
    }

    type SnapshotStream = Replies<SnapshotResponse>;

    async fn snapshot(&self, request: Request<SnapshotRequest>) -> Reply<Self::SnapshotStream> {
        reply_stream(self.0.maintenance().snapshot(&unpack(request).0).await)
    }

    async fn move_leader(&self, request: Request<MoveLeaderRequest>) -> Reply<MoveLeaderResponse> {
        let (context, request) = unpack(request);
        let moved = self.0.maintenance().move_leader(&context, request.target_id).await;
        reply(moved.map(|()| MoveLeaderResponse::default()))
    }

    async fn downgrade(&self, request: Request<DowngradeRequest>) -> Reply<DowngradeResponse> {
        let (context, request) = unpack(request);
        reply(self.0.maintenance().downgrade(&context, request).await)
    }
}
