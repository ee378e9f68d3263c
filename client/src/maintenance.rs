//! The health of single members, and their data as a whole.
//!
//! These calls are about the member that answers them: use a client with one endpoint.

use crate::{
    Client, Error,
    answers::Answers,
    call::{Repeat, unary_calls},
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

unary_calls! { MaintenanceClient;
    /// Lists, raises or clears alarms.
    pub alarm(AlarmRequest) -> AlarmResponse = alarm, "/etcdserverpb.Maintenance/Alarm", Safe;
    /// Tells how the member is.
    pub status(StatusRequest) -> StatusResponse = status, "/etcdserverpb.Maintenance/Status", Safe;
    /// Gives the space of deleted data back to the file system.
    pub defragment(DefragmentRequest) -> DefragmentResponse = defragment, "/etcdserverpb.Maintenance/Defragment", Never;
    /// Hashes the member's whole store.
    pub hash(HashRequest) -> HashResponse = hash, "/etcdserverpb.Maintenance/Hash", Safe;
    /// Hashes the history of keys up to a revision.
    pub hash_kv(HashKvRequest) -> HashKvResponse = hash_kv, "/etcdserverpb.Maintenance/HashKV", Safe;
    /// Makes another member the leader; the leader must be asked.
    pub move_leader(MoveLeaderRequest) -> MoveLeaderResponse = move_leader, "/etcdserverpb.Maintenance/MoveLeader", Never;
    /// Prepares the cluster for an older version, or stops doing so.
    pub downgrade(DowngradeRequest) -> DowngradeResponse = downgrade, "/etcdserverpb.Maintenance/Downgrade", Never;
}

impl Client {
    /// Opens a copy of the member's store, as the bytes of a bbolt file with a SHA-256 behind it.
    ///
    /// # Errors
    /// When the stream cannot be opened.
    pub async fn snapshot(&self) -> Result<SnapshotStream, Error> {
        let limit = self.inner.config.max_receive_bytes;
        // Opening and reading share one limit.
        let client = self.with_fixed_deadline();
        let path = "/etcdserverpb.Maintenance/Snapshot";
        let stream = client
            .unary(path, Repeat::Safe, SnapshotRequest {}, |channel, request| async move {
                MaintenanceClient::new(channel).max_decoding_message_size(limit).snapshot(request).await
            })
            .await?;
        Ok(SnapshotStream(Answers::new(client, stream)))
    }
}

/// The pieces of [`Client::snapshot`], in order, also as a [`Stream`].
#[derive(Debug)]
pub struct SnapshotStream(Answers<SnapshotResponse>);

impl SnapshotStream {
    /// The next piece; `None` after the last. Cancel-safe.
    ///
    /// # Errors
    /// When the stream breaks; it is over then.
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
