//! The table of unary methods. Each decodes its request, calls a handle of the member, and encodes the
//! result.

use super::{HealthService, LocalKv, cluster, election, local::failure};
use crate::{call::CallMemory, status};
use bytes::Bytes;
use futures::{TryFutureExt, future::BoxFuture};
use oxetcd_api::{
    etcdserverpb as pb,
    internal::decoded_size,
    v3lockpb::{LockRequest, LockResponse, UnlockRequest, UnlockResponse},
};
use oxetcd_concurrency::Mutex;
use oxetcd_machine::MemberId;
use oxetcd_mvcc::check::Invalid;
use oxetcd_node::{Context, Encoded, Error, Node};
use oxetcd_transport::server::unary;
use prost::Message;
use tokio_util::sync::CancellationToken;
use tonic::Status;

/// A call whose request has arrived.
#[derive(Clone, Copy)]
pub(crate) struct Received<'a> {
    pub(crate) node: &'a Node,
    pub(crate) closing: &'a CancellationToken,
    pub(crate) context: &'a Context,
    pub(crate) message: &'a Bytes,
}

impl Received<'_> {
    fn decode<M: Message + Default>(self) -> Result<M, Status> {
        decoded_size::check(self.message, self.node.limits().max_message_bytes()).map_err(too_many)?;
        unary::decode(self.message.clone())
    }

    /// The store of a lock or an election. Such a call is redirected here, before it has a place in a queue,
    /// or not at all.
    async fn local(self) -> Result<LocalKv, Status> {
        self.node.admit(self.context).await.map_err(crate::status::of)?;
        Ok(LocalKv::new(self.node.clone(), self.closing.clone(), self.context.clone()))
    }
}

fn too_many(_: decoded_size::TooManyElements) -> Status {
    Status::invalid_argument(Invalid::TooManyOperations.to_string())
}

pub(crate) type Serve =
    for<'a> fn(Received<'a>, &'a mut CallMemory) -> BoxFuture<'a, Result<Encoded, Status>>;

/// Generates [`find`] and `has_service` from rows that map a method's path to its handler.
macro_rules! table {
    ($($path:literal => $serve:expr;)*) => {
        /// Whether `service` has unary methods.
        pub(crate) fn has_service(service: &str) -> bool {
            [$($path),*].iter().any(|path| path.split('/').nth(1) == Some(service))
        }

        /// The unary method at `path`, with that path.
        pub(crate) fn find(path: &str) -> Option<(&'static str, Serve)> {
            match path {
                $($path => Some(($path, |call, memory| Box::pin($serve(call, memory)))),)*
                _ => None,
            }
        }
    };
}

/// A method that changes nothing, and so may run twice.
macro_rules! read {
    (|$call:ident, $request:pat_param| $response:expr) => {
        async |$call: Received<'_>, memory: &mut CallMemory| {
            let read = || async move {
                let $request = $call.decode()?;
                encode($response.await)
            };
            memory.read(read).await
        }
    };
}

/// A method that runs once.
macro_rules! write {
    (|$call:ident, $request:pat_param| $response:expr) => {
        async |$call: Received<'_>, memory: &mut CallMemory| {
            let $request = $call.decode()?;
            memory.written(encode($response.await)?).await
        }
    };
}

/// A method that waits for another client. It releases its memory first, because the other client may need
/// memory to unblock it.
macro_rules! blocking {
    ($serve:path) => {
        async |call: Received<'_>, memory: &mut CallMemory| {
            memory.release();
            let response = tokio::select! {
                response = $serve(call.local().await?, call.decode()?) => response,
                error = call.node.clients().suspension(call.context) => Err(status::of(error)),
            };
            memory.written(encode(response)?).await
        }
    };
}

table! {
    "/etcdserverpb.KV/Put" => put;
    "/etcdserverpb.KV/Txn" => txn;
    "/etcdserverpb.KV/Range" => range;
    "/etcdserverpb.KV/DeleteRange" => delete_range;
    "/etcdserverpb.KV/Compact" => write!(|call, request| call.node.keys().compact(call.context, request));

    "/etcdserverpb.Lease/LeaseGrant" =>
        write!(|call, request| call.node.leases().grant(call.context, request));
    "/etcdserverpb.Lease/LeaseRevoke" =>
        write!(|call, pb::LeaseRevokeRequest { id }| call.node.leases().revoke(call.context, id));
    "/etcdserverpb.Lease/LeaseTimeToLive" => time_to_live;
    "/etcdserverpb.Lease/LeaseLeases" => leases;

    "/etcdserverpb.Cluster/MemberList" =>
        read!(|call, request| cluster::list(call.node, call.context, request));
    "/etcdserverpb.Cluster/MemberAdd" =>
        write!(|call, request| cluster::add(call.node, call.context, request));
    "/etcdserverpb.Cluster/MemberRemove" =>
        write!(|call, request| cluster::remove(call.node, call.context, request));
    "/etcdserverpb.Cluster/MemberUpdate" =>
        write!(|call, request| cluster::update(call.node, call.context, request));
    "/etcdserverpb.Cluster/MemberPromote" =>
        write!(|call, request| cluster::promote(call.node, call.context, request));

    "/etcdserverpb.Maintenance/Alarm" =>
        write!(|call, request| call.node.maintenance().alarm(call.context, request));
    "/etcdserverpb.Maintenance/Status" =>
        read!(|call, pb::StatusRequest {}| call.node.maintenance().status(call.context));
    "/etcdserverpb.Maintenance/Defragment" => write!(|call, pb::DefragmentRequest {}| {
        call.node.maintenance().defragment(call.context).map_ok(|()| pb::DefragmentResponse::default())
    });
    "/etcdserverpb.Maintenance/Hash" =>
        write!(|call, pb::HashRequest {}| call.node.maintenance().hash(call.context));
    "/etcdserverpb.Maintenance/HashKV" =>
        write!(|call, pb::HashKvRequest { revision }| call.node.maintenance().hash_kv(call.context, revision));
    "/etcdserverpb.Maintenance/MoveLeader" => write!(|call, pb::MoveLeaderRequest { target_id }| {
        call.node.maintenance().move_leader(call.context, MemberId::new(target_id)).map_ok(|()| pb::MoveLeaderResponse::default())
    });
    "/etcdserverpb.Maintenance/Downgrade" =>
        write!(|call, request| call.node.maintenance().downgrade(call.context, request));

    "/etcdserverpb.Auth/Authenticate" =>
        write!(|call, pb::AuthenticateRequest { name, password }| call.node.users().log_in(call.context, &name, &password));
    "/etcdserverpb.Auth/AuthEnable" =>
        write!(|call, request| call.node.users().auth_enable(call.context, request));
    "/etcdserverpb.Auth/AuthDisable" =>
        write!(|call, request| call.node.users().auth_disable(call.context, request));
    "/etcdserverpb.Auth/AuthStatus" =>
        write!(|call, request| call.node.users().auth_status(call.context, request));
    "/etcdserverpb.Auth/UserAdd" => write!(|call, request| call.node.users().user_add(call.context, request));
    "/etcdserverpb.Auth/UserGet" => read!(|call, request| call.node.users().user_get(call.context, request));
    "/etcdserverpb.Auth/UserList" =>
        read!(|call, request| call.node.users().user_list(call.context, request));
    "/etcdserverpb.Auth/UserDelete" =>
        write!(|call, request| call.node.users().user_delete(call.context, request));
    "/etcdserverpb.Auth/UserChangePassword" =>
        write!(|call, request| call.node.users().user_change_password(call.context, request));
    "/etcdserverpb.Auth/UserGrantRole" =>
        write!(|call, request| call.node.users().user_grant_role(call.context, request));
    "/etcdserverpb.Auth/UserRevokeRole" =>
        write!(|call, request| call.node.users().user_revoke_role(call.context, request));
    "/etcdserverpb.Auth/RoleAdd" => write!(|call, request| call.node.users().role_add(call.context, request));
    "/etcdserverpb.Auth/RoleGet" => read!(|call, request| call.node.users().role_get(call.context, request));
    "/etcdserverpb.Auth/RoleList" =>
        read!(|call, request| call.node.users().role_list(call.context, request));
    "/etcdserverpb.Auth/RoleDelete" =>
        write!(|call, request| call.node.users().role_delete(call.context, request));
    "/etcdserverpb.Auth/RoleGrantPermission" =>
        write!(|call, request| call.node.users().role_grant_permission(call.context, request));
    "/etcdserverpb.Auth/RoleRevokePermission" =>
        write!(|call, request| call.node.users().role_revoke_permission(call.context, request));

    "/v3lockpb.Lock/Lock" => blocking!(lock);
    "/v3lockpb.Lock/Unlock" => write!(|call, request| unlock(call.local().await?, request));

    "/v3electionpb.Election/Campaign" => blocking!(election::campaign);
    "/v3electionpb.Election/Proclaim" => write!(|call, request| election::proclaim(call.local().await?, request));
    "/v3electionpb.Election/Leader" => read!(|call, request| election::leader(call.local().await?, request));
    "/v3electionpb.Election/Resign" => write!(|call, request| election::resign(call.local().await?, request));

    "/grpc.health.v1.Health/Check" =>
        read!(|call, request| std::future::ready(HealthService::check(&request)));
    "/grpc.health.v1.Health/List" =>
        read!(|call, ()| std::future::ready(Ok::<_, Status>(HealthService::list())));
}

fn encode(response: Result<impl Message, impl status::IntoStatus>) -> Result<Encoded, Status> {
    response.map(|response| Encoded::of(&response)).map_err(status::IntoStatus::into_status)
}

/// Encodes a response that may have very many `items`.
async fn encode_many<M: Message + 'static>(response: M, items: usize) -> Result<Encoded, Status> {
    oxetcd_node::offload_unless_small(items, move || Encoded::of(&response)).await.map_err(status::of)
}

/// Refuses a response that exceeds gRPC's limit of 4 GiB.
fn sendable(response: Result<Encoded, Error>) -> Result<Encoded, Status> {
    let length = response.as_ref().map_or(0, Encoded::message_len);
    if u32::try_from(length).is_err() {
        return Err(Status::resource_exhausted(format!("grpc: message too large ({length} bytes)")));
    }
    response.map_err(status::of)
}

async fn put(call: Received<'_>, memory: &mut CallMemory) -> Result<Encoded, Status> {
    let keys = call.node.keys();
    let request = call.decode()?;
    memory.expect(call.node.estimates().previous_of_put(&request)).await?;
    let encoded = encode(keys.put(call.context, request).await)?;
    memory.written(encoded).await
}

async fn delete_range(call: Received<'_>, memory: &mut CallMemory) -> Result<Encoded, Status> {
    let keys = call.node.keys();
    let request = call.decode()?;
    memory.expect(call.node.estimates().previous_of_delete(&request)).await?;
    let encoded = sendable(keys.delete_range_encoded(call.context, request).await)?;
    memory.written(encoded).await
}

async fn txn(call: Received<'_>, memory: &mut CallMemory) -> Result<Encoded, Status> {
    let keys = call.node.keys();
    let limits = call.node.limits();
    let decoded_bytes = decoded_size::of_txn(call.message, limits.max_message_bytes(), limits.max_txn_ops);
    memory.expect(decoded_bytes.map_err(too_many)?).await?;
    let request = call.decode()?;
    let run = |request| async move { sendable(keys.txn_encoded(call.context, request).await) };
    let sort_bytes = call.node.estimates().sorts_of_txn(call.context, &request).await.map_err(status::of)?;
    memory.expect_sort(call.node.estimates().previous_of_txn(&request), sort_bytes).await?;
    if oxetcd_mvcc::check::is_read_only(&request) {
        // Boxed to keep the future of every write small.
        return Box::pin(memory.read(|| run(request.clone()))).await;
    }
    let encoded = run(request).await?;
    memory.written(encoded).await
}

async fn range(call: Received<'_>, memory: &mut CallMemory) -> Result<Encoded, Status> {
    let request = call.decode()?;
    if oxetcd_mvcc::internal::needs_sort(&request) {
        // Boxed to keep the future of every read small.
        let size = Box::pin(call.node.estimates().sort_of_range(call.context, &request)).await;
        memory.expect_sort(0, size.map_err(status::of)?.peak_bytes).await?;
    }
    let read = || async { sendable(call.node.keys().range_encoded(call.context, &request).await) };
    memory.read(read).await
}

async fn time_to_live(call: Received<'_>, memory: &mut CallMemory) -> Result<Encoded, Status> {
    let request: pb::LeaseTimeToLiveRequest = call.decode()?;
    if request.keys {
        let bytes =
            call.node.leases().sort_bytes_of_keys(call.context, request.id).await.map_err(status::of)?;
        memory.expect_sort(0, bytes).await?;
    }
    let read = || async {
        let response = call.node.leases().time_to_live(call.context, request).await.map_err(status::of)?;
        let items = response.keys.len();
        encode_many(response, items).await
    };
    memory.read(read).await
}

async fn leases(call: Received<'_>, memory: &mut CallMemory) -> Result<Encoded, Status> {
    let pb::LeaseLeasesRequest {} = call.decode()?;
    let bytes = call.node.leases().sort_bytes_of_list(call.context).await.map_err(status::of)?;
    memory.expect_sort(0, bytes).await?;
    let read = || async {
        let response = call.node.leases().list(call.context).await.map_err(status::of)?;
        let items = response.leases.len();
        encode_many(response, items).await
    };
    memory.read(read).await
}

// The lock service: [`oxetcd_concurrency::Mutex`] for plain gRPC clients.
//
// The lock is the key in the response, held for as long as its lease lives. Unlocking deletes that key,
// which any client with permission to delete it may do.

/// Waits for the lock. If the caller cancels, dropping the future deletes its key from the queue.
pub(super) async fn lock(kv: LocalKv, request: LockRequest) -> Result<LockResponse, Status> {
    let session = kv.session(request.lease).await?;
    let mut mutex = Mutex::new(&session, &request.name);
    mutex.lock().await.map_err(failure)?;
    Ok(LockResponse { header: mutex.header().cloned(), key: mutex.key().cloned().unwrap_or_default() })
}

async fn unlock(kv: LocalKv, request: UnlockRequest) -> Result<UnlockResponse, Status> {
    Ok(UnlockResponse { header: kv.delete(request.key).await?.header })
}
