//! `POST /console/decode`: decodes the Kubernetes object in the request's body, for the console.
//!
//! The route reads no state of the member, so it needs no authentication.

use http::{Method, Request, StatusCode};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use oxetcd_kube::Decoded;
use oxetcd_transport::server::{Drained, Text};
use serde_json::{Value, json};
use std::sync::Arc;
use tokio::sync::Semaphore;

/// The route.
pub(crate) struct Decode {
    max_request_bytes: usize,
    /// One value is decoded at a time, which bounds the memory and the CPU that unauthenticated callers can
    /// take.
    turn: Arc<Semaphore>,
}

impl Decode {
    pub(crate) const PATH: &str = "/console/decode";

    pub(crate) fn new(max_request_bytes: usize) -> Self {
        Decode { max_request_bytes, turn: Arc::new(Semaphore::new(1)) }
    }

    /// Handles the request.
    pub(crate) async fn answer(&self, request: Request<Drained>) -> Text {
        if request.method() != Method::POST {
            return Text::method_not_allowed("POST");
        }
        let value = match Limited::new(request.into_body(), self.max_request_bytes).collect().await {
            Ok(body) => body.to_bytes(),
            Err(error) if error.is::<LengthLimitError>() => {
                return Text::error(
                    StatusCode::PAYLOAD_TOO_LARGE,
                    "the value is larger than --max-request-bytes",
                );
            }
            Err(error) => {
                return Text::error(StatusCode::BAD_REQUEST, format!("error reading body: {error}"));
            }
        };
        let turn = self.turn.clone().acquire_owned().await;
        let decoding = tokio::task::spawn_blocking(move || {
            // This task holds the permit, because decoding continues if the client disconnects.
            let _turn = turn;
            describe(&value).to_string()
        });
        match decoding.await {
            Ok(json) => Text::json(json).nosniff(),
            Err(error) => Text::error(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()),
        }
    }
}

fn describe(value: &[u8]) -> Value {
    match oxetcd_kube::decode(value) {
        Ok(Decoded::Object(object)) => {
            let mut json =
                json!({"format": "kubernetes", "apiVersion": object.api_version(), "kind": object.kind()});
            json["yaml"] = object.to_yaml().into();
            if let Some(redacted) = object.redacted() {
                json["redactedYaml"] = redacted.to_yaml().into();
            }
            if let Some(note) = object.note() {
                json["note"] = note.into();
            }
            json
        }
        Ok(Decoded::Encrypted(how)) => json!({"format": "encrypted", "note": how.to_string()}),
        Ok(_) => json!({"format": "none"}),
        Err(error) => json!({"format": "none", "note": error.to_string()}),
    }
}
