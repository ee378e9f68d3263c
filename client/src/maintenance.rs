//! The Maintenance API: alarms, status, defragmentation, hashes and snapshots.
//!
//! These calls concern the member that serves them: use a client with one endpoint.

use crate::{
    Client, Error,
    call::{Retry, unary_calls},
    responses::Responses,
};
use futures::Stream;
use oxetcd_api::etcdserverpb::{
    AlarmRequest, AlarmResponse, DefragmentRequest, DefragmentResponse, DowngradeRequest, DowngradeResponse,
    HashKvRequest, HashKvResponse, HashRequest, HashResponse, MoveLeaderRequest, MoveLeaderResponse,
    SnapshotRequest, SnapshotResponse, StatusRequest, StatusResponse,
};
use oxetcd_grpc::etcdserverpb::maintenance_client::MaintenanceClient;
use std::{
    pin::Pin,
    task::{Context, Poll},
};

unary_calls! {
    /// Lists, raises or clears alarms.
    pub alarm(AlarmRequest) -> AlarmResponse = "/etcdserverpb.Maintenance/Alarm", Safe;
    /// Returns the member's status.
    pub status(StatusRequest) -> StatusResponse = "/etcdserverpb.Maintenance/Status", Safe;
    /// Returns unused database space to the file system.
    pub defragment(DefragmentRequest) -> DefragmentResponse = "/etcdserverpb.Maintenance/Defragment", Never;
    /// Hashes the member's whole store.
    pub hash(HashRequest) -> HashResponse = "/etcdserverpb.Maintenance/Hash", Safe;
    /// Hashes the history of keys up to a revision.
    pub hash_kv(HashKvRequest) -> HashKvResponse = "/etcdserverpb.Maintenance/HashKV", Safe;
    /// Transfers leadership to another member. Must be sent to the leader.
    pub move_leader(MoveLeaderRequest) -> MoveLeaderResponse = "/etcdserverpb.Maintenance/MoveLeader", Never;
    /// Validates, enables or cancels a downgrade.
    pub downgrade(DowngradeRequest) -> DowngradeResponse = "/etcdserverpb.Maintenance/Downgrade", Never;
}

impl Client {
    /// Streams a snapshot of the member's database: a bbolt file followed by its SHA-256.
    ///
    /// # Errors
    /// When the stream cannot be opened.
    pub async fn snapshot(&self) -> Result<SnapshotStream, Error> {
        let limit = self.inner.config.max_receive_bytes;
        // Opening and reading share one deadline.
        let client = self.with_fixed_deadline();
        let path = "/etcdserverpb.Maintenance/Snapshot";
        let stream = client
            .unary(path, Retry::UntilOpen, SnapshotRequest {}, |channel, request| async move {
                MaintenanceClient::new(channel).max_decoding_message_size(limit).snapshot(request).await
            })
            .await?;
        Ok(SnapshotStream(Responses::new(client, stream)))
    }
}

/// The chunks of [`Client::snapshot`], in order, also as a [`Stream`].
#[derive(Debug)]
pub struct SnapshotStream(Responses<SnapshotResponse>);

impl SnapshotStream {
    /// The next chunk; `None` after the last. Cancel-safe.
    ///
    /// # Errors
    /// When the stream breaks; it yields nothing more.
    pub async fn next(&mut self) -> Result<Option<SnapshotResponse>, Error> {
        std::future::poll_fn(|context| self.0.poll(context)).await.transpose()
    }
}

impl Stream for SnapshotStream {
    type Item = Result<SnapshotResponse, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll(context)
    }
}
