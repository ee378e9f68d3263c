//! Revisions and their times: no revision is used twice, and a member tells the right time or none.

use super::{Life, clients::http};
use crate::harness::{
    ask::{ANSWER_LIMIT, connect, within},
    autopilot::until,
};
use oxetcd_api::etcdserverpb::PutRequest;
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;
use serde_json::Value;

/// How far a time may be from the truth, according to the manual.
const TOLERANCE_MS: i64 = 2000;
/// The number of recent marks about which each member is asked.
const RECENT_MARKS: usize = 8;

/// A write, and the times between which it was committed.
#[derive(Clone, Copy, Debug)]
pub(super) struct Mark {
    pub(super) revision: i64,
    sent_ms: i64,
    answered_ms: i64,
}

fn now_ms() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}

impl Life {
    /// Writes a key, and returns the revision. That must be above all that clients have seen in this life.
    pub(super) async fn mark(&mut self) -> i64 {
        let seen = self.marks.last().map_or(0, |mark| mark.revision).max(self.watcher.revision());
        let urls = self.urls();
        let url = self.rng.choice(urls).expect("a member runs");
        let mark = until(async || {
            let sent_ms = now_ms();
            let put = async {
                within(ANSWER_LIMIT, KvClient::new(connect(&url).await?).put(PutRequest::new("mark", "x")))
                    .await
            };
            let header = put.await.map_err(|error| format!("{url}: {error}"))?.header;
            Ok(Mark { revision: header.unwrap_or_default().revision, sent_ms, answered_ms: now_ms() })
        })
        .await;
        assert!(mark.revision > seen, "a put got revision {}, but clients have seen {seen}", mark.revision);
        self.marks.push(mark);
        mark.revision
    }

    /// Asks our members for the times of recent marks, and for the revision at a random time among them.
    pub(super) async fn check_times(&mut self) {
        let recent = self.marks[self.marks.len().saturating_sub(RECENT_MARKS)..].to_vec();
        let revisions: Vec<String> = recent.iter().map(|mark| mark.revision.to_string()).collect();
        for url in self.our_urls() {
            let answer = timeline(&url, &format!("revisions={}", revisions.join(","))).await;
            for (mark, told) in recent.iter().zip(answer["times_ms"].as_array().expect("times")) {
                let possible = mark.sent_ms - TOLERANCE_MS..=mark.answered_ms + TOLERANCE_MS;
                assert!(
                    told.as_i64().is_none_or(|told| possible.contains(&told)),
                    "{url}: {told} for {mark:?}"
                );
            }

            let time_ms = self.rng.i64(recent[0].sent_ms..=now_ms().max(recent[0].sent_ms));
            let answer = timeline(&url, &format!("at={time_ms}")).await;
            let Some(told) = answer["at"]["revision"].as_i64() else { continue };
            for mark in &self.marks {
                let is_too_old = mark.revision > told && mark.answered_ms < time_ms - TOLERANCE_MS;
                let is_too_new = mark.revision <= told && mark.sent_ms > time_ms;
                assert!(!is_too_old && !is_too_new, "{url}: revision {told} at {time_ms}, despite {mark:?}");
            }
        }
    }
}

async fn timeline(url: &str, query: &str) -> Value {
    until(async || {
        let response = http(url, "GET", &format!("/timeline?{query}")).await?;
        if response.status == 200 { Ok(response.json) } else { Err(format!("{url}: {response:?}")) }
    })
    .await
}
