//! `POST /timeline/authors`: the authors of changes, for `etcdctl` and the console.
//!
//! The caller names each change by its revision and a key. It gets the author only if it may read that key now,
//! and the revision has changed that key. In every other case it gets the same `null`, so a guess reveals nothing.

use super::{Authors, table::LEASE_ENDED};
use crate::refusal::refusal;
use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use http::{Method, Request, StatusCode};
use oxetcd_auth::AuthError;
use oxetcd_machine::{Machine, Permissions};
use oxetcd_node::{Context, Error, offload};
use oxetcd_transport::server::{Account, Drained, Text, read_body};
use serde::{Deserialize, Serialize};
use std::{sync::Arc, time::Duration};
use tonic::body::Body;

pub(super) const PATH: &str = "/timeline/authors";
const MAX_CHANGES: usize = 1000;
const MAX_BODY_BYTES: usize = 4 << 20;
/// The body is in memory as it was received, as parsed JSON, and as decoded keys.
const BODY_COPIES: usize = 3;
/// A member without a quorum gives up after this time, so that its caller can ask another one.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Deserialize)]
struct Question {
    /// Pairs of a revision and a key in base64.
    changes: Vec<(i64, String)>,
}

#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
enum Author {
    /// The user's name in base64.
    User(String),
    LeaseEnded,
}

pub(super) async fn answer(authors: Arc<Authors>, request: Request<Drained>) -> Text {
    if request.method() != Method::POST {
        return Text::method_not_allowed("POST");
    }
    let context = match authors.host.admit(&request).await {
        Ok(context) => context,
        Err(error) => return refusal(&error),
    };
    let account = request.extensions().get::<Account>().cloned();
    let received =
        read_body(Body::new(request.into_body()), MAX_BODY_BYTES, BODY_COPIES, account.as_ref()).await;
    let changes = match &received {
        Ok((body, _charge)) => parse(body),
        Err(error) => return Text::error(StatusCode::BAD_REQUEST, error.to_string()),
    };
    let Some(changes) = changes else {
        let text =
            format!(r#"expected {{"changes":[[REVISION,"BASE64 KEY"]]}} with up to {MAX_CHANGES} changes"#);
        return Text::error(StatusCode::BAD_REQUEST, text);
    };
    match look_up(authors, &context, changes).await {
        Ok(found) => Text::json(serde_json::json!({ "authors": found }).to_string()),
        Err(error) => refusal(&error),
    }
}

fn parse(body: &[u8]) -> Option<Vec<(i64, Bytes)>> {
    let Question { changes } = serde_json::from_slice(body).ok()?;
    if changes.len() > MAX_CHANGES {
        return None;
    }
    changes.into_iter().map(|(revision, key)| Some((revision, STANDARD.decode(key).ok()?.into()))).collect()
}

async fn look_up(
    authors: Arc<Authors>,
    context: &Context,
    changes: Vec<(i64, Bytes)>,
) -> Result<Vec<Option<Author>>, Error> {
    // A member that lags must not grant a permission that the cluster has revoked.
    tokio::time::timeout(BARRIER_TIMEOUT, authors.host.read_barrier())
        .await
        .map_err(|_| Error::Timeout)??;
    let turn = authors.lookups.clone().acquire_owned().await;
    let caller = authors.host.node().users().require_user(context).await?;
    offload(move || {
        // The work continues if the client disconnects, and so must its turn.
        let _turn = turn;
        let machine = authors.host.machine();
        let permissions = Permissions::new(machine.auth(), caller);
        let author = |(revision, key): (i64, Bytes)| match permissions.read(&key, &[]) {
            Ok(()) => Ok(author_of(&authors, &machine, revision, &key)),
            Err(AuthError::PermissionDenied) => Ok(None),
            Err(error) => Err(Error::from(error)),
        };
        changes.into_iter().map(author).collect()
    })
    .await?
}

/// The author of `revision`, if the store still shows that it has changed `key`.
fn author_of(authors: &Authors, machine: &Machine, revision: i64, key: &[u8]) -> Option<Author> {
    let name = authors.table.lock().get(revision)?;
    if !machine.store().has_changed(key, revision) {
        return None;
    }
    Some(if name == LEASE_ENDED { Author::LeaseEnded } else { Author::User(STANDARD.encode(name)) })
}
