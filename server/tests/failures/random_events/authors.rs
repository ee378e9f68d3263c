//! The authors of changes: a member names the right user or none, and a new change has an author.

use super::{
    Life,
    clients::{connect_as, http_with_body},
    users::FILLER,
};
use crate::harness::{
    ask::{ANSWER_LIMIT, within},
    autopilot::until,
};
use base64::{Engine, engine::general_purpose::STANDARD};
use oxetcd_api::etcdserverpb::PutRequest;
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;
use serde_json::{Value, json};

impl Life {
    /// Writes through each of our members, and asks it about that write and about the marks, which root has written.
    pub(super) async fn check_authors(&mut self) {
        let key = format!("/{FILLER}/authored");
        let [filler, root] = [FILLER, "root"].map(|name| json!({"user": STANDARD.encode(name)}));
        let marks: Vec<_> = self
            .marks
            .iter()
            .rev()
            .take(500)
            .map(|mark| json!([mark.revision, STANDARD.encode("mark")]))
            .collect();
        for url in self.our_urls() {
            // A compaction may overtake the write, and then the next one is tried.
            until(async || {
                let put = async {
                    let mut kv = KvClient::new(connect_as(FILLER, &url).await?);
                    within(ANSWER_LIMIT, kv.put(PutRequest::new(key.clone(), ""))).await
                };
                let header = put.await.map_err(|error| format!("{url}: {error}"))?.header.unwrap_or_default();
                let changes = [&[json!([header.revision, STANDARD.encode(&key)])], &marks[..]].concat();
                let body = json!({ "changes": changes }).to_string();
                let response = http_with_body(&url, "POST", "/timeline/authors", body.as_bytes()).await?;
                let authors = response.json["authors"].as_array().map(Vec::as_slice);
                let Some([new @ Value::Object(_), older @ ..]) = authors else {
                    return Err(format!("{url}: {response:?}"));
                };
                assert_eq!(*new, filler, "{url}");
                assert!(older.iter().all(|author| author.is_null() || *author == root), "{url}: {older:?}");
                Ok(())
            })
            .await;
        }
    }
}
