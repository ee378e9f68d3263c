//! When pings are acknowledged. The clock is paused, so it advances only while the server waits for a timer.

use crate::support::{POST, Peer, describing, request};
use oxetcd_testkit::http2::*;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const PROBE: &[u8] = &[2, 4, 16, 16, 9, 14, 7, 7];
const DELAY: Duration = Duration::from_millis(100);

/// A connection whose next stream is `stream`.
struct Client {
    peer: Peer,
    stream: u32,
}

impl Client {
    async fn connect() -> Client {
        let mut client = Client { peer: Peer::http2(describing(), 1 << 16).await, stream: 1 };
        client.ping(PROBE).await;
        client
    }

    async fn send_call(&mut self, block: &[u8]) {
        self.peer.send(&request(self.stream, block)).await;
        self.stream += 2;
    }

    async fn calls(&mut self, count: usize, block: &[u8]) {
        for _ in 0..count {
            self.send_call(block).await;
            self.peer.expect(DATA, self.stream - 2).await;
        }
    }

    /// How long the acknowledgement took.
    async fn ping(&mut self, payload: &[u8]) -> Duration {
        let sent = Instant::now();
        self.peer.send(&frame(PING, 0, 0, payload)).await;
        assert_eq!(self.peer.expect(PING, 0).await.as_bytes(), payload);
        sent.elapsed()
    }
}

#[tokio::test(start_paused = true)]
async fn after_many_small_responses_a_probe_waits_for_a_bounded_time() {
    let mut client = Client::connect().await;
    for _ in 0..3 {
        client.calls(10, POST).await;
        assert_eq!(client.ping(PROBE).await, DELAY);
    }
}

#[tokio::test(start_paused = true)]
async fn a_held_acknowledgement_precedes_the_next_output_and_is_sent_once() {
    let mut client = Client::connect().await;
    client.calls(10, POST).await;
    let start = Instant::now();
    client.peer.send(&frame(PING, 0, 0, PROBE)).await;
    sleep(DELAY / 2).await;
    client.send_call(POST).await;
    assert_eq!(client.peer.next().await, Some((PING, 0, PROBE.to_vec())));
    client.peer.expect(DATA, client.stream - 2).await;
    assert_eq!(start.elapsed(), DELAY / 2);
    sleep(DELAY * 2).await;
    assert_eq!(client.ping(&[0; 8]).await, Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn keepalive_pings_never_wait() {
    let mut client = Client::connect().await;
    client.calls(10, POST).await;
    assert_eq!(client.ping(&[0; 8]).await, Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn a_probe_after_a_single_response_or_much_data_does_not_wait() {
    let mut client = Client::connect().await;
    client.calls(1, POST).await;
    assert_eq!(client.ping(PROBE).await, Duration::ZERO);
    // The response repeats this header.
    let tagged = [POST, b"\x00\x03tag\x7e", &[b'x'; 0x7e]].concat();
    client.calls(200, &tagged).await;
    assert_eq!(client.ping(PROBE).await, Duration::ZERO);
}
