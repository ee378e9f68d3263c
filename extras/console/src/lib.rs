//! The browser console of oxetcd, at `/console/`.
//!
//! The page uses only the public routes (`/v3`, `/v2`, `/timeline`, `/limits`, `/clients`, `/metrics`,
//! `/debug/vars`), `/console/decode` and `/console/passwordless`, so it has no privileges of its own.

mod decode;
mod files;
mod page;
mod passwordless;

pub use page::respond;

use bytes::Bytes;
use decode::Decode;
use http::Request;
use oxetcd_config::{Config, flags};
use oxetcd_node::{
    Host, Node,
    extra::{Audience, Extra, Route},
};
use oxetcd_transport::server::{Drained, Text};
use std::sync::Arc;

flags! {
    pub FLAGS:
    /// Serve the browser console at /console/, if the JSON gateway is enabled. Not a flag of etcd.
    ENABLE_CONSOLE: Bool = "enable-console", "true";
}

const PATH: &str = "/console";

/// The console of a member.
pub struct Console {
    node: Node,
    decode: Decode,
}

impl Console {
    /// The console of the member that has these settings.
    pub fn new(config: &Config, host: &Host) -> Self {
        Console { node: host.node().clone(), decode: Decode::new(config.limits.max_request_bytes) }
    }

    async fn answer(self: Arc<Self>, request: Request<Drained>) -> Text {
        let path = match request.uri().path() {
            Decode::PATH => return self.decode.answer(request).await,
            passwordless::PATH => return passwordless::answer(&self.node, request).await,
            "/" => PATH,
            path => path,
        };
        let file = respond(request.method(), path, request.uri().query());
        file.map_or_else(Text::not_found, |file| file.map(Bytes::from).into())
    }
}

impl Extra for Console {
    fn routes(self: Arc<Self>) -> Vec<Route> {
        vec![Route::new(Audience::Browsers, PATH, self, Console::answer)]
    }
}
