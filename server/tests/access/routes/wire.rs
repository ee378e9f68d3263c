//! Sends one request by any protocol, and returns the start of the response as text.

use super::table::Protocol;
use crate::{
    access::talk::{LIMIT, Socket, channel, connect},
    support::raw::Raw,
};
use bytes::Bytes;
use futures::{SinkExt, StreamExt};
use oxetcd_testkit::http::send_async;
use oxetcd_tls::TlsOptions;
use prost::Message as _;
use prost_reflect::{DescriptorPool, DynamicMessage};
use std::sync::LazyLock;
use tokio::{io::AsyncReadExt, net::TcpStream};
use tokio_tungstenite::tungstenite::{self, Message, client::IntoClientRequest};
use tonic::{Status, client::Grpc, transport::Channel};

pub static POOL: LazyLock<DescriptorPool> =
    LazyLock::new(|| DescriptorPool::decode(oxetcd_api::DESCRIPTORS).expect("descriptors"));

/// A client of one address.
#[derive(Default)]
pub struct Client {
    pub address: String,
    pub tls: Option<TlsOptions>,
    pub headers: Vec<(&'static str, String)>,
}

impl Client {
    pub fn plain(address: &str) -> Client {
        Client { address: address.to_owned(), ..Client::default() }
    }

    /// `body` is JSON, also for gRPC.
    pub async fn send(&self, protocol: Protocol, path: &str, body: &str) -> String {
        let response = async {
            match protocol {
                Protocol::Grpc => match self.grpc(path, body).await {
                    Ok(message) => String::from_utf8_lossy(&message).into_owned(),
                    Err(status) => format!("{:?}: {}", status.code(), status.message()),
                },
                Protocol::WebSocket => self.websocket(path, body).await,
                Protocol::Http(method) => self.http(method, path, body).await,
            }
        };
        let response = tokio::time::timeout(LIMIT, response).await;
        response.unwrap_or_else(|_| panic!("no response to {protocol:?} {path} {:?}", self.headers))
    }

    async fn socket(&self) -> Box<dyn Socket> {
        match &self.tls {
            Some(tls) => connect(&self.address, tls, oxetcd_tls::Protocol::Http1).await.expect("a handshake"),
            None => Box::new(TcpStream::connect(&self.address).await.expect("a connection")),
        }
    }

    async fn http(&self, method: &str, path: &str, body: &str) -> String {
        let mut headers = vec![("Host", self.address.as_str())];
        headers.extend(self.headers.iter().map(|(name, value)| (*name, value.as_str())));
        let mut socket = self.socket().await;
        send_async(&mut socket, (method, path), &headers, body.as_bytes()).await.expect("sent");
        let mut response = Vec::new();
        // A stream does not end: its first line will do.
        let has_line = |response: &[u8]| response.windows(2).any(|pair| pair == b"}\n");
        while !has_line(&response) && socket.read_buf(&mut response).await.is_ok_and(|read| read > 0) {}
        assert!(response.starts_with(b"HTTP/1.1 "), "{method} {path}: {response:?}");
        String::from_utf8_lossy(&response).into_owned()
    }

    async fn websocket(&self, path: &str, body: &str) -> String {
        let mut request = format!("ws://{}{path}", self.address).into_client_request().expect("a URL");
        for (name, value) in &self.headers {
            request.headers_mut().insert(*name, value.parse().expect("a header"));
        }
        // A page can send a token only as a sub-protocol.
        if let Some(token) = request.headers_mut().remove("authorization") {
            let protocols = format!("Bearer, {}", token.to_str().expect("text").replace(' ', "-"));
            request.headers_mut().insert("sec-websocket-protocol", protocols.parse().expect("a header"));
        }
        match tokio_tungstenite::client_async(request, self.socket().await).await {
            Ok((mut socket, _)) => {
                socket.send(Message::text(body)).await.expect("sent");
                socket.next().await.expect("a message").expect("a message").to_string()
            }
            Err(tungstenite::Error::Http(response)) => {
                format!("HTTP/1.1 {} at the handshake", response.status())
            }
            Err(error) => panic!("{path}: {error}"),
        }
    }

    async fn grpc(&self, path: &str, body: &str) -> Result<Bytes, Status> {
        let channel = match &self.tls {
            Some(tls) => channel(&self.address, tls).await,
            None => Channel::from_shared(format!("http://{}", self.address)).expect("a URL").connect().await,
        };
        let mut client = Grpc::new(channel.expect("a connection"));
        client.ready().await.expect("a connection");
        let mut request = tonic::Request::new(futures::stream::iter([encoded(path, body)]));
        for (name, value) in &self.headers {
            // `channel` has the authority `localhost`, so the headers must name it too.
            let value = value.replace(&self.address, "localhost");
            request.metadata_mut().insert(*name, value.parse().expect("a header"));
        }
        let mut responses = client.streaming(request, path.parse().expect("a path"), Raw).await?.into_inner();
        Ok(responses.message().await?.unwrap_or_default())
    }
}

/// The request of the method at `path`; empty for a method without a descriptor.
fn encoded(path: &str, json: &str) -> Bytes {
    let (service, name) = path[1..].split_once('/').expect("a method");
    let method =
        POOL.get_service_by_name(service).and_then(|service| service.methods().find(|m| m.name() == name));
    method.map_or_else(Bytes::new, |method| {
        let message =
            DynamicMessage::deserialize(method.input(), &mut serde_json::Deserializer::from_str(json));
        message.expect("a request").encode_to_vec().into()
    })
}
