//! The HTTP routes of extras.

use futures::{FutureExt, future::BoxFuture};
use http::Request;
use oxetcd_transport::server::{Drained, Text};
use std::sync::Arc;

/// Who calls a route, which decides where it is served. The listener's checks of hosts, origins and certificates
/// come first. The route authorizes its caller itself, with [`Host::admit`](crate::Host::admit).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Audience {
    /// It is served on all client listeners, also on those for gRPC, which are all that etcdctl knows.
    Clients,
    /// It is a page, with all paths below it. It is served beside the JSON gateway, and to no other origin. A
    /// browser that opens `/` gets the first such route.
    Browsers,
    /// It is served on the peer listeners, by the thread that carries heartbeats, so it must answer at once.
    /// It is not audited.
    Peers,
}

/// A path, and what answers its requests.
pub struct Route {
    /// Who calls it.
    pub audience: Audience,
    /// The path.
    pub path: &'static str,
    answer: Box<dyn Fn(Request<Drained>) -> BoxFuture<'static, Text> + Send + Sync>,
}

impl Route {
    /// A route that calls `answer` on `extra`.
    pub fn new<E: Send + Sync + 'static, F: Future<Output = Text> + Send + 'static>(
        audience: Audience,
        path: &'static str,
        extra: Arc<E>,
        answer: fn(Arc<E>, Request<Drained>) -> F,
    ) -> Route {
        Route { audience, path, answer: Box::new(move |request| answer(extra.clone(), request).boxed()) }
    }

    /// Answers a request.
    pub fn answer(&self, request: Request<Drained>) -> BoxFuture<'static, Text> {
        (self.answer)(request)
    }
}
