//! The gateway over a WebSocket. Browsers need it for watches, because they cannot stream a request and its
//! response.
//!
//! Each client message is a JSON value, and each server message one line of the response. Otherwise the
//! request is handled like a `POST` without a WebSocket. A method without a request stream uses only the
//! first message. Browsers cannot set headers on a WebSocket, so the auth token may be sent as a subprotocol:
//! `Bearer, TOKEN`.

use crate::{Gateway, MAX_JSON_FACTOR, respond, routes};
use bytes::Bytes;
use futures::{SinkExt, StreamExt, stream};
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, header};
use http_body::{Body as _, Frame};
use http_body_util::{BodyExt, StreamBody};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use oxetcd_transport::server::{Account, Remote, message_too_large};
use std::{pin::pin, sync::Arc, time::Duration};
use tokio::{io::AsyncWriteExt, sync::mpsc};
use tokio_tungstenite::{
    WebSocketStream,
    tungstenite::{
        self, Message,
        error::CapacityError,
        handshake::derive_accept_key,
        protocol::{
            CloseFrame, Role, WebSocketConfig,
            frame::{
                self, FrameHeader,
                coding::{CloseCode, Data, OpCode},
            },
        },
    },
};
use tonic::{Status, body::Body};

type Socket = WebSocketStream<TokioIo<Upgraded>>;

/// The capacity of the queue of client messages.
const QUEUE_CAPACITY: usize = 16;
/// The subprotocol that precedes a token.
const BEARER: &str = "Bearer";
/// The size of each buffer. It is small because there may be many sockets, most of them idle.
const BUFFER_BYTES: usize = 4 << 10;
/// A client shows that it still reads a large frame by taking this much of it.
const PROGRESS_BYTES: usize = 32 << 10;
/// How long the rest of a message that is too long is read and discarded.
const LINGER: Duration = Duration::from_secs(2);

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
                    _ = serve(gateway, socket, request, token, remote) => {}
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

/// Serves an open WebSocket until either side closes it. A call whose client has disconnected is dropped.
async fn serve(
    gateway: Arc<Gateway>,
    mut socket: Socket,
    request: Request<Body>,
    token: Option<HeaderValue>,
    remote: Remote,
) -> tungstenite::Result<()> {
    let (values, mut queued) = mpsc::channel::<Result<Frame<Bytes>, Status>>(QUEUE_CAPACITY);
    let (mut head, _) = request.into_parts();
    head.method = Method::POST;
    if let Some(token) = token {
        head.headers.insert(header::AUTHORIZATION, token);
    }
    let is_unary = routes::strip_version(head.uri.path())
        .and_then(routes::find)
        .is_none_or(|route| !route.method.is_client_streaming());
    let account = head.extensions.get::<Account>().cloned();
    let body = StreamBody::new(stream::poll_fn(move |context| queued.poll_recv(context)));
    let response = stream::once(respond(gateway, Request::from_parts(head, Body::new(body)), remote));
    let mut pieces = pin!(response.flat_map(|response| stream::unfold(response.into_body(), next_piece)));
    let mut values = Some(values);
    let mut can_read = true;
    let mut data = Data::Text;
    loop {
        let incoming = async {
            // There is no room once the call takes no more requests. Further messages are then discarded.
            let room = match values.clone() {
                Some(values) => values.reserve_owned().await.ok(),
                None => None,
            };
            (socket.next().await, room)
        };
        tokio::select! {
            (message, room) = incoming, if can_read => {
                let value = match message {
                    Some(Ok(message @ (Message::Text(_) | Message::Binary(_)))) => Ok(message.into_data()),
                    // The library answers pings and a close.
                    Some(Ok(_)) => continue,
                    Some(Err(tungstenite::Error::Capacity(CapacityError::MessageTooLong { size, max_size })))
                        if room.is_some() => Err(message_too_large(size, max_size)),
                    Some(Err(_)) | None => return Ok(()),
                };
                can_read = value.is_ok();
                values.take_if(|_| is_unary);
                if let Some(room) = room {
                    room.send(value.map(Frame::data));
                }
            }
            piece = pieces.next() => match piece {
                Some(Ok((text, is_final))) => {
                    let header = FrameHeader { is_final, opcode: OpCode::Data(data), ..FrameHeader::default() };
                    send_frame(&mut socket, header, text, account.as_ref()).await?;
                    data = if is_final { Data::Text } else { Data::Continue };
                }
                // A line that was cut short stays unfinished. Browsers drop it, so only the close code shows
                // the failure.
                Some(Err(_)) => {
                    let reason = "the response was cut short".into();
                    return socket.close(Some(CloseFrame { code: CloseCode::Error, reason })).await;
                }
                None => break,
            }
        }
    }
    if data == Data::Continue {
        socket.send(Message::Frame(frame::Frame::message(Bytes::new(), OpCode::Data(data), true))).await?;
    }
    socket.close(None).await?;
    if !can_read {
        // Closing a connection with unread input resets it, and the client would lose the error.
        let _ = tokio::time::timeout(LINGER, tokio::io::copy(socket.get_mut(), &mut tokio::io::sink())).await;
    }
    Ok(())
}

/// The next piece of a response without its line feed, and whether it is known to end its message.
async fn next_piece(mut body: Body) -> Option<(Result<(Bytes, bool), Status>, Body)> {
    let piece = body.frame().await?.map(|frame| {
        let piece = frame.into_data().unwrap_or_default();
        match piece.strip_suffix(b"\n") {
            Some(text) => (piece.slice(..text.len()), true),
            None => (piece, body.is_end_stream()),
        }
    });
    Some((piece, body))
}

/// Sends one frame. A large one bypasses the library, which would copy it into a buffer that never shrinks.
async fn send_frame(
    socket: &mut Socket,
    header: FrameHeader,
    text: Bytes,
    account: Option<&Account>,
) -> tungstenite::Result<()> {
    if text.len() <= BUFFER_BYTES {
        return socket.send(Message::Frame(frame::Frame::from_payload(header, text))).await;
    }
    // This charge only tracks whether the client reads.
    let charge = account.map(|account| account.charge(0));
    if let Some(charge) = &charge {
        charge.lock().set_awaits_client(true);
    }
    // The library may still hold a part of a pong.
    socket.flush().await?;
    let (first, rest) = text.split_at(text.len().min(PROGRESS_BYTES));
    let mut start = Vec::new();
    header.format(text.len() as u64, &mut start)?;
    start.extend_from_slice(first);
    for slice in [&start[..]].into_iter().chain(rest.chunks(PROGRESS_BYTES)) {
        socket.get_mut().write_all(slice).await?;
        if let Some(charge) = &charge {
            charge.lock().progress();
        }
    }
    Ok(socket.get_mut().flush().await?)
}

#[cfg(test)]
mod tests {
    use super::*;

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
