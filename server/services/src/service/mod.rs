//! The gRPC services. Each method unpacks its request, calls a handle of the member, and packs the result.

mod auth;
mod cluster;
mod election;
pub(crate) mod gate;
mod health;
mod kv;
pub(crate) mod lease;
mod local;
mod lock;
mod maintenance;
mod range;
mod reflection;
pub(crate) mod snapshot;
pub(crate) mod unary;
mod watch;

pub(crate) use auth::AuthService;
pub(crate) use cluster::ClusterService;
pub(crate) use election::ElectionService;
pub(crate) use health::HealthService;
pub(crate) use kv::KvService;
pub(crate) use local::LocalKv;
pub(crate) use lock::LockService;
pub(crate) use maintenance::MaintenanceService;
pub(crate) use reflection::Reflection;
pub(crate) use watch::WatchService;

use crate::status;
use futures::{Stream, StreamExt, TryStreamExt, stream::BoxStream};
use oxetcd_node::{Context, Error};
use tonic::{Request, Response, Status};

/// The result of a unary method.
type Reply<T> = Result<Response<T>, Status>;
/// The responses of a streaming method.
type Replies<T> = BoxStream<'static, Result<T, Status>>;

/// The context that the dispatcher attached to `request`, and its message. Without one the caller is anonymous.
fn unpack<T>(request: Request<T>) -> (Context, T) {
    let (_, mut extensions, message) = request.into_parts();
    (extensions.remove().unwrap_or_default(), message)
}

fn reply<T>(result: Result<T, Error>) -> Reply<T> {
    result.map(Response::new).map_err(status::of)
}

fn reply_stream<T: 'static>(
    opened: Result<impl Stream<Item = Result<T, Error>> + Send + 'static, Error>,
) -> Reply<Replies<T>> {
    reply(opened.map(|stream| stream.map_err(status::of).boxed()))
}
