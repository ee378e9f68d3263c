//! Sends one request by any protocol, and returns the start of the response as text.

use super::table::{Protocol, Variant};
use crate::{
    access::talk::{LIMIT, Socket, channel, connect},
    support::raw::Raw,
};
use bytes::Bytes;
use futures::{SinkExt, StreamExt};
use http_body_util::{BodyExt, Full};
use oxetcd_tls::TlsOptions;
use prost::Message as _;
use prost_reflect::{DescriptorPool, DynamicMessage};
use std::sync::LazyLock;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};
use tokio_tungstenite::tungstenite::{self, Message, client::IntoClientRequest};
use tonic::{Status, client::Grpc, transport::Channel};
use tower::ServiceExt;

pub static POOL: LazyLock<DescriptorPool> =
    LazyLock::new(|| DescriptorPool::decode(oxetcd_api::DESCRIPTORS).expect("descriptors"));

/// A client of one address.
#[derive(Default)]
pub struct Client {
    pub address: String,
    pub tls: Option<TlsOptions>,
    pub headers: Vec<(&'static str, String)>,
    /// Replaces gRPC and the default of plain HTTP, which is HTTP/1.1 without a content type.
    pub variant: Option<Variant>,
}

impl Client {
    pub fn plain(address: &str) -> Client {
        Client { address: address.to_owned(), ..Client::default() }
    }

    /// `body` is JSON, also for gRPC.
    pub async fn send(&self, protocol: Protocol, path: &str, body: &str) -> String {
        let response = async {
            match protocol {
                Protocol::Grpc if self.variant.is_some() => {
                    let message = encoded(path, body);
                    let length = u32::try_from(message.len()).expect("a short message").to_be_bytes();
                    self.http("POST", path, &[&[0][..], &length, &message].concat()).await
                }
                Protocol::Grpc => match self.grpc(path, body).await {
                    Ok(message) => String::from_utf8_lossy(&message).into_owned(),
                    Err(status) => format!("{:?}: {}", status.code(), status.message()),
                },
                Protocol::WebSocket => self.websocket(path, body).await,
                Protocol::Http(method) => self.http(method, path, body.as_bytes()).await,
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

    async fn http(&self, method: &str, path: &str, body: &[u8]) -> String {
        let mut headers = self.headers.clone();
        headers.extend(self.variant.map(|variant| ("content-type", variant.content_type.to_owned())));
        let version = self.variant.map_or("1.1", |variant| variant.version);
        if version == "2" {
            return self.http2(method, path, &headers, body).await;
        }
        if !headers.iter().any(|(name, _)| *name == "host") {
            headers.push(("host", self.address.clone()));
        }
        let mut head = format!("{method} {path} HTTP/{version}\r\nConnection: close\r\n");
        for (name, value) in headers {
            head += &format!("{name}: {value}\r\n");
        }
        head += &format!("Content-Length: {}\r\n\r\n", body.len());
        let mut socket = self.socket().await;
        socket.write_all(&[head.as_bytes(), body].concat()).await.expect("sent");
        socket.flush().await.expect("sent");
        let mut response = Vec::new();
        while !has_line(&response) && socket.read_buf(&mut response).await.is_ok_and(|read| read > 0) {}
        assert!(response.starts_with(b"HTTP/1."), "{method} {path}: {response:?}");
        String::from_utf8_lossy(&response).replacen("HTTP/1.0", "HTTP/1.1", 1)
    }

    /// Returns the response in the form of HTTP/1.1, without its headers.
    async fn http2(&self, method: &str, path: &str, headers: &[(&str, String)], body: &[u8]) -> String {
        let mut request = http::Request::builder().method(method).uri(path);
        for (name, value) in headers {
            request = request.header(*name, value.replace(&self.address, "localhost"));
        }
        let body = tonic::body::Body::new(Full::new(Bytes::copy_from_slice(body)));
        let response = self.channel().await.oneshot(request.body(body).expect("a request")).await;
        let (head, mut body) = response.expect("a response").into_parts();
        let mut response = format!("HTTP/1.1 {}\r\n\r\n", head.status).into_bytes();
        while !has_line(&response)
            && let Some(Ok(frame)) = body.frame().await
        {
            response.extend(frame.into_data().unwrap_or_default());
        }
        String::from_utf8_lossy(&response).into_owned()
    }

    async fn channel(&self) -> Channel {
        let channel = match &self.tls {
            Some(tls) => channel(&self.address, tls).await,
            None => Channel::from_shared(format!("http://{}", self.address)).expect("a URL").connect().await,
        };
        channel.expect("a connection")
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
        let mut client = Grpc::new(self.channel().await);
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

/// Whether `response` holds a line of JSON. A stream does not end, so its first line must do.
fn has_line(response: &[u8]) -> bool {
    response.windows(2).any(|pair| pair == b"}\n")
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
