//! Messages of long-lived gRPC streams, read and written in pieces.

use bytes::{Bytes, BytesMut};
use futures::{StreamExt, stream};
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use oxetcd_transport::{
    messages::Messages,
    server::streaming::{Outgoing, respond},
};
use std::task::{Context, Poll};
use tonic::{Code, Status, body::Body};

/// A message of bytes that are copied, and then bytes that are shared.
struct Parts(Option<(Bytes, Bytes)>);

impl Outgoing for Parts {
    fn encoded_len(&self) -> usize {
        self.0.as_ref().map_or(0, |(copied, shared)| copied.len() + shared.len())
    }

    fn write_next(&mut self, out: &mut BytesMut) -> Option<Bytes> {
        let (copied, shared) = self.0.take()?;
        out.extend_from_slice(&copied);
        Some(shared)
    }

    fn is_done(&self) -> bool {
        self.0.is_none()
    }

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }
}

fn response(shared: &[Bytes], end: Option<Status>) -> Body {
    let messages: Vec<_> =
        shared.iter().map(|shared| Ok(Parts(Some(("ab".into(), shared.clone()))))).collect();
    respond(stream::iter(messages).chain(stream::iter(end.map(Err))).boxed()).into_body()
}

fn in_frames(wire: &[u8], frame_bytes: usize) -> Body {
    let frames =
        wire.chunks(frame_bytes).map(|data| Ok::<_, Status>(Frame::data(Bytes::copy_from_slice(data))));
    Body::new(StreamBody::new(stream::iter(frames.collect::<Vec<_>>())))
}

#[tokio::test]
async fn messages_arrive_whole_and_then_the_status() -> Result<(), Status> {
    let shared = [0, 1, 300_000, 0, 7].map(|length| Bytes::from(vec![9; length]));
    let mut messages = Messages::new(response(&shared, Some(Status::aborted("over"))), usize::MAX);
    for shared in &shared {
        assert!(messages.message().await? == Some([&b"ab"[..], shared].concat().into()));
    }
    assert_eq!(messages.message().await.map_err(|status| status.code()), Err(Code::Aborted));
    assert_eq!(messages.message().await?, None);
    Ok(())
}

#[tokio::test]
async fn shared_bytes_are_not_copied_and_an_idle_response_holds_no_buffer() -> Result<(), Status> {
    let large = Bytes::from(vec![9; 1 << 20]);
    let message = Ok(Parts(Some(("ab".into(), large.clone()))));
    let mut body = respond(stream::iter([message]).chain(stream::pending()).boxed()).into_body();
    let mut sent = 0;
    while sent < large.len() {
        let piece = body.frame().await.expect("open")?.into_data().expect("data");
        match large.as_ptr_range().contains(&piece.as_ptr()) {
            true => sent += piece.len(),
            false => assert!(piece.len() == 7 && piece.is_unique()),
        }
    }
    assert!(large.is_unique());
    Ok(())
}

#[tokio::test]
async fn messages_are_split_however_they_are_framed_and_bad_ones_are_refused() -> Result<(), Status> {
    for frame_bytes in 1..20 {
        let mut messages =
            Messages::new(in_frames(b"\0\0\0\0\x03abc\0\0\0\0\0\0\0\0\0\x01d", frame_bytes), 3);
        for expected in ["abc", "", "d"] {
            let message = messages.message().await?.expect("three messages");
            assert!(message == expected && (message.is_empty() || message.is_unique()));
        }
        assert_eq!(messages.message().await?, None);
    }
    let bad: [(&[u8], Code); 4] = [
        (b"\0\0\0\0\x04abcd", Code::ResourceExhausted),
        (b"\x01\0\0\0\x01a", Code::Internal),
        (b"\0\0\0\0\x02a", Code::Internal),
        (b"\0\0", Code::Internal),
    ];
    for (wire, code) in bad {
        let outcome = Messages::new(in_frames(wire, 3), 3).message().await;
        assert_eq!(outcome.map_err(|status| status.code()), Err(code), "{wire:?}");
    }
    Ok(())
}
