//! Peer routes for a learner's promotion, which a follower forwards to the leader.

use super::Text;
use http::{Request, StatusCode, header};
use oxetcd_machine::MemberId;
use oxetcd_node::{Context, Error, ErrorKind, Node, UserSlot, peer_routes::ID_NOT_FOUND};
use oxetcd_transport::server::Drained;

/// Serves [`PROMOTE`](oxetcd_node::peer_routes::PROMOTE).
pub(super) async fn promote(member: &Node, id: &str, request: &Request<Drained>) -> Text {
    let context = forwarded_token(request);
    let promoted = async {
        let id = parse(id)?;
        let members = member.cluster().promote(&context, id).await.map_err(|error| failed(id, error))?;
        // A list of members always serializes.
        Ok(Text::ok(serde_json::to_string(&members).unwrap_or_default() + "\n").with_type("application/json"))
    };
    let (Ok(response) | Err(response)) = promoted.await;
    super::of_cluster(response, member)
}

/// Serves [`PROMOTABLE`](oxetcd_node::peer_routes::PROMOTABLE).
pub(super) async fn promotable(member: &Node, id: &str) -> Text {
    let response = match parse(id) {
        Ok(id) => match member.cluster().check_promotable(id).await {
            Ok(()) => Text::no_content(),
            Err(Error::NotLeader) => Text::error(StatusCode::SERVICE_UNAVAILABLE, "not leader"),
            Err(error) => failed(id, error),
        },
        Err(response) => response,
    };
    super::of_cluster(response, member)
}

/// Builds a context from the request's token alone. The connection's certificate is the follower's, not the
/// client's.
fn forwarded_token(request: &Request<Drained>) -> Context {
    let mut bare = Request::new(());
    if let Some(slot) = request.extensions().get::<UserSlot>() {
        bare.extensions_mut().insert(slot.clone());
    }
    if let Some(token) = request.headers().get(header::AUTHORIZATION) {
        bare.headers_mut().insert(header::AUTHORIZATION, token.clone());
    }
    oxetcd_node::Context::of(&bare)
}

fn parse(id: &str) -> Result<MemberId, Text> {
    id.parse()
        .map(MemberId::new)
        .map_err(|_| Text::error(StatusCode::NOT_FOUND, format!("member {id} not found in cluster")))
}

/// The responses that official members expect.
fn failed(id: MemberId, error: Error) -> Text {
    match error {
        Error::MemberNotFound => return Text::error(StatusCode::NOT_FOUND, ID_NOT_FOUND),
        Error::MemberNotLearner => {
            return Text::error(
                StatusCode::PRECONDITION_FAILED,
                "membership: can only promote a learner member",
            );
        }
        Error::Auth(_) => {
            tracing::warn!("member-id" = format!("{id:x}"), %error, "failed to promote a member")
        }
        _ if error.kind() == ErrorKind::FailedPrecondition => {
            return Text::error(StatusCode::PRECONDITION_FAILED, error.to_string());
        }
        _ => {}
    }
    let text = r#"{"message":"Internal Server Error"}"#;
    Text::error(StatusCode::INTERNAL_SERVER_ERROR, text).with_type("application/json")
}
