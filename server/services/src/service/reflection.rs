//! Reflection: a client asks which services there are, and for their descriptors, so that tools such as
//! `grpcurl` need no .proto files. etcd does not offer it.

use bytes::Bytes;
use http::{Request, Response};
use oxetcd_api::DESCRIPTORS;
use oxetcd_transport::server::{ResponseFuture, boxed};
use std::{convert::Infallible, fmt::Display, sync::OnceLock};
use tonic::{Status, body::Body};
use tonic_reflection::server::Builder;
use tower::{Service, util::BoxCloneSyncService};

type Built = Option<BoxCloneSyncService<Request<Body>, Response<Body>, Infallible>>;

/// Both versions of the service, each built on first use, which most members never see.
#[derive(Default)]
pub(crate) struct Reflection {
    v1: OnceLock<Built>,
    v1alpha: OnceLock<Built>,
}

impl Reflection {
    /// Serves the stable version.
    pub(crate) fn v1<B>(&self, request: Request<B>) -> ResponseFuture
    where
        B: http_body::Body<Data = Bytes> + Send + 'static,
        B::Error: Display + Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        let built = self.v1.get_or_init(|| builder().build_v1().ok().map(BoxCloneSyncService::new));
        answer(built, request)
    }

    /// Serves the alpha version, which many tools still use.
    pub(crate) fn v1alpha<B>(&self, request: Request<B>) -> ResponseFuture
    where
        B: http_body::Body<Data = Bytes> + Send + 'static,
        B::Error: Display + Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        let built = self.v1alpha.get_or_init(|| builder().build_v1alpha().ok().map(BoxCloneSyncService::new));
        answer(built, request)
    }
}

fn builder() -> Builder<'static> {
    Builder::configure()
        .register_encoded_file_descriptor_set(DESCRIPTORS)
        .register_encoded_file_descriptor_set(super::health::DESCRIPTORS)
}

fn answer<B>(built: &Built, request: Request<B>) -> ResponseFuture
where
    B: http_body::Body<Data = Bytes> + Send + 'static,
    B::Error: Display + Into<Box<dyn std::error::Error + Send + Sync>>,
{
    match built.clone() {
        Some(mut service) => Box::pin(service.call(request.map(Body::new))),
        None => boxed(async { Status::unimplemented("no descriptors").into_http() }),
    }
}
