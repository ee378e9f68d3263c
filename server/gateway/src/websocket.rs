//! The gateway over a WebSocket. Browsers need it for watches, because they cannot stream a request and its
//! response.
//!
//! Each client message is a JSON value, and each server message one line of the response. Otherwise the
//! request is handled like a `POST` without a WebSocket. A method without a request stream uses only the
//! first message. Browsers cannot set headers on a WebSocket, so the auth token may be sent as a subprotocol:
//! `Bearer, TOKEN`.

use crate::{Gateway, MAX_JSON_FACTOR, respond, routes};
use bytes::Bytes;
use futures::{Sink, SinkExt, Stream, StreamExt, channel::mpsc};
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, header};
use http_body::{Body as _, Frame};
use http_body_util::{BodyExt, StreamBody};
use hyper_util::rt::TokioIo;
use oxetcd_transport::server::{Account, Remote};
use std::sync::Arc;
use tokio_tungstenite::{
    WebSocketStream,
    tungstenite::{
        self, Message,
        handshake::derive_accept_key,
        protocol::{
            CloseFrame, Role, WebSocketConfig,
            frame::{
                self,
                coding::{CloseCode, Data, OpCode},
            },
        },
    },
};
use tonic::{Status, body::Body};

/// The capacity of the queue of client messages.
const QUEUE_CAPACITY: usize = 16;
/// The subprotocol that precedes a token.
const BEARER: &str = "Bearer";
/// The size of each buffer. It is small because there may be many sockets, most of them idle.
const BUFFER_BYTES: usize = 4 << 10;

/// Whether a request asks for a WebSocket upgrade.
pub fn wanted(headers: &HeaderMap) -> bool {
    let lists = |name, what: &str| {
        let values = headers.get_all(name).iter().filter_map(|value| value.to_str().ok());
        values.flat_map(|value| value.split(',')).any(|item| item.trim().eq_ignore_ascii_case(what))
    };
    lists(header::CONNECTION, "upgrade") && lists(header::UPGRADE, "websocket")
}

/// Upgrades the connection of `request`, and serves the request on the WebSocket.
pub(crate) fn open(gateway: Arc<Gateway>, mut request: Request<Body>, remote: Remote) -> Response<Body> {
    let headers = request.headers();
    let version = headers.get(header::SEC_WEBSOCKET_VERSION);
    let Some(key) = headers.get(header::SEC_WEBSOCKET_KEY).filter(|_| version.is_some_and(|v| v == "13"))
    else {
        let mut response = Response::new(Body::empty());
        *response.status_mut() = StatusCode::BAD_REQUEST;
        response.headers_mut().insert(header::SEC_WEBSOCKET_VERSION, HeaderValue::from_static("13"));
        return response;
    };
    let accept = HeaderValue::try_from(derive_accept_key(key.as_bytes()));
    let token = token(headers);
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    let out = response.headers_mut();
    out.insert(header::CONNECTION, HeaderValue::from_static("Upgrade"));
    out.insert(header::UPGRADE, HeaderValue::from_static("websocket"));
    if let Ok(accept) = accept {
        out.insert(header::SEC_WEBSOCKET_ACCEPT, accept);
    }
    if token.is_some() {
        out.insert(header::SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static(BEARER));
    }
    let upgrade = hyper::upgrade::on(&mut request);
    let account = request.extensions().get::<Account>().cloned();
    tokio::spawn(async move {
        match upgrade.await {
            Ok(connection) => {
                let limit = gateway.max_message_bytes.saturating_mul(MAX_JSON_FACTOR);
                let config = WebSocketConfig::default()
                    .read_buffer_size(BUFFER_BYTES)
                    .write_buffer_size(BUFFER_BYTES)
                    .max_message_size(Some(limit))
                    .max_frame_size(Some(limit));
                let socket =
                    WebSocketStream::from_raw_socket(TokioIo::new(connection), Role::Server, Some(config))
                        .await;
                let evicted = futures::future::OptionFuture::from(account.as_ref().map(Account::evicted));
                tokio::select! {
                    () = serve(gateway, socket, request, token, remote) => {}
                    Some(()) = evicted => {}
                }
            }
            Err(error) => tracing::debug!(%error, "WebSocket upgrade failed"),
        }
    });
    response
}

/// The token from the subprotocols, as an `Authorization` value.
fn token(headers: &HeaderMap) -> Option<HeaderValue> {
    let mut protocols = headers.get(header::SEC_WEBSOCKET_PROTOCOL)?.to_str().ok()?.split(',').map(str::trim);
    protocols.next().filter(|first| *first == BEARER)?;
    HeaderValue::try_from(format!("{BEARER} {}", protocols.next()?)).ok()
}

/// Serves an open WebSocket until either side closes it.
async fn serve<S>(
    gateway: Arc<Gateway>,
    socket: S,
    request: Request<Body>,
    token: Option<HeaderValue>,
    remote: Remote,
) where
    S: Stream<Item = Result<Message, tungstenite::Error>> + Sink<Message, Error = tungstenite::Error> + Send,
{
    let (mut out, mut incoming) = socket.split();
    let (mut values, body) = mpsc::channel::<Bytes>(QUEUE_CAPACITY);
    let frames = body.map(|value| Ok::<_, Status>(Frame::data(value)));
    let (mut head, _) = request.into_parts();
    head.method = Method::POST;
    if let Some(token) = token {
        head.headers.insert(header::AUTHORIZATION, token);
    }
    let is_unary = routes::strip_version(head.uri.path())
        .and_then(routes::find)
        .is_none_or(|route| !route.method.is_client_streaming());
    let request = Request::from_parts(head, Body::new(StreamBody::new(frames)));
    let reading = async {
        let mut open = true;
        while let Some(Ok(message)) = incoming.next().await {
            let value = match message {
                Message::Text(text) => Bytes::from(text),
                Message::Binary(bytes) => bytes,
                Message::Close(_) => break,
                // Pings are answered by the library.
                _ => continue,
            };
            // The call may have ended, which the writing half reports.
            open = open
                && values.send(value).await.is_ok()
                && values.send(Bytes::from_static(b"\n")).await.is_ok();
            if is_unary {
                values.close_channel();
                open = false;
            }
        }
    };
    let writing = async { send_lines(respond(gateway, request, remote).await.into_body(), &mut out).await };
    // When either direction ends, so does the other: a call whose client has disconnected is dropped.
    tokio::select! {
        () = reading => {}
        _ = writing => {}
    }
}

/// Sends each line of a response as a message, and closes the socket. A line of several pieces is fragmented,
/// because the library's write buffer would keep the size of the largest frame.
async fn send_lines<S: Sink<Message> + Unpin>(mut body: Body, out: &mut S) -> Result<(), S::Error> {
    let fragment =
        |piece, data, is_final| Message::Frame(frame::Frame::message(piece, OpCode::Data(data), is_final));
    let mut data = Data::Text;
    while let Some(frame) = body.frame().await {
        let Ok(Ok(piece)) = frame.map(Frame::into_data) else {
            // A line that was cut short stays unfinished. Browsers drop it, so only the close code shows the
            // failure.
            let failure = CloseFrame { code: CloseCode::Error, reason: "the response was cut short".into() };
            return out.send(Message::Close(Some(failure))).await;
        };
        let text = piece.slice(..piece.strip_suffix(b"\n").map_or(piece.len(), <[u8]>::len));
        let is_final = text.len() < piece.len() || body.is_end_stream();
        out.send(fragment(text, data, is_final)).await?;
        data = if is_final { Data::Text } else { Data::Continue };
    }
    if data == Data::Continue {
        out.send(fragment(Bytes::new(), data, true)).await?;
    }
    out.send(Message::Close(None)).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn failure_within_a_line_closes_with_an_error_code() {
        let frames = [Ok(Frame::data(Bytes::from_static(b"{"))), Err(Status::unavailable("stopped"))];
        let mut sent = Vec::new();
        let Ok(()) = send_lines(Body::new(StreamBody::new(futures::stream::iter(frames))), &mut sent).await;
        assert!(matches!(sent.last(), Some(Message::Close(Some(close))) if close.code == CloseCode::Error));
    }

    #[test]
    fn an_upgrade_needs_two_headers() {
        let mut headers = HeaderMap::new();
        assert!(!wanted(&headers));
        headers.insert(header::UPGRADE, HeaderValue::from_static("websocket"));
        headers.insert(header::CONNECTION, HeaderValue::from_static("keep-alive, Upgrade"));
        assert!(wanted(&headers));
        assert_eq!(token(&headers), None);
        headers.insert(header::SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static("Bearer, t.1"));
        assert_eq!(token(&headers), Some(HeaderValue::from_static("Bearer t.1")));
        headers.insert(header::SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static("chat, t.1"));
        assert_eq!(token(&headers), None);
    }
}
