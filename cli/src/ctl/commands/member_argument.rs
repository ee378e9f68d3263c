//! The argument that gives a member by its id or name.

use super::failed;
use crate::{
    args::Failure,
    member_lookup::{self, Listed, MemberList},
    remedy,
};
use oxetcd_api::etcdserverpb::{Member, MemberListRequest};
use oxetcd_client::Client;
use oxetcd_gotext::number::{NumberError, parse_uint};
use tokio::time::Instant;

/// Returns the id that `argument` stands for. An id that no member has is left for the server to refuse.
/// `not_an_id` gives etcd's error for an argument that is neither a name nor an id.
pub(super) async fn resolve(
    argument: &[u8],
    client: &Client,
    deadline: Instant,
    not_an_id: fn(NumberError) -> Failure,
) -> Result<u64, Failure> {
    match member_lookup::find(argument, client, deadline).await? {
        Some(id) => Ok(id),
        None => parse_uint(argument, 16).map_err(|error| not_an_id(error).with_hint(remedy::NO_SUCH_MEMBER)),
    }
}

impl MemberList for Client {
    async fn read(&self, linearizable: bool, deadline: Instant) -> Result<Vec<Listed>, Failure> {
        let request = MemberListRequest { linearizable };
        let response = self.with_deadline(deadline).member_list(request).await.map_err(failed)?;
        let listed =
            |member: Member| Listed { id: member.id, name: member.name, peer_urls: member.peer_ur_ls };
        Ok(response.members.into_iter().map(listed).collect())
    }
}
