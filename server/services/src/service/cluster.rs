//! The Cluster service.

use oxetcd_api::etcdserverpb::{
    Member, MemberAddRequest, MemberAddResponse, MemberListRequest, MemberListResponse, MemberPromoteRequest,
    MemberPromoteResponse, MemberRemoveRequest, MemberRemoveResponse, MemberUpdateRequest,
    MemberUpdateResponse,
};
use oxetcd_machine::MemberId;
use oxetcd_node::{Context, Error, Node};

fn message(member: oxetcd_machine::Member) -> Member {
    Member {
        id: member.id.get(),
        name: member.name,
        peer_ur_ls: member.peer_urls,
        client_ur_ls: member.client_urls,
        is_learner: member.is_learner,
    }
}

fn messages(members: Vec<oxetcd_machine::Member>) -> Vec<Member> {
    members.into_iter().map(message).collect()
}

pub(super) async fn list(
    node: &Node,
    context: &Context,
    request: MemberListRequest,
) -> Result<MemberListResponse, Error> {
    let members = messages(node.cluster().list(context, request.linearizable).await?);
    Ok(MemberListResponse { header: Some(node.cluster().header()), members })
}

pub(super) async fn add(
    node: &Node,
    context: &Context,
    request: MemberAddRequest,
) -> Result<MemberAddResponse, Error> {
    let (added, members) = node.cluster().add(context, &request.peer_ur_ls, request.is_learner).await?;
    Ok(MemberAddResponse {
        header: Some(node.cluster().header()),
        member: Some(message(added)),
        members: messages(members),
    })
}

pub(super) async fn remove(
    node: &Node,
    context: &Context,
    request: MemberRemoveRequest,
) -> Result<MemberRemoveResponse, Error> {
    let members = messages(node.cluster().remove(context, MemberId::new(request.id)).await?);
    Ok(MemberRemoveResponse { header: Some(node.cluster().header()), members })
}

pub(super) async fn update(
    node: &Node,
    context: &Context,
    request: MemberUpdateRequest,
) -> Result<MemberUpdateResponse, Error> {
    let members =
        messages(node.cluster().update(context, MemberId::new(request.id), request.peer_ur_ls).await?);
    Ok(MemberUpdateResponse { header: Some(node.cluster().header()), members })
}

pub(super) async fn promote(
    node: &Node,
    context: &Context,
    request: MemberPromoteRequest,
) -> Result<MemberPromoteResponse, Error> {
    let members = messages(node.cluster().promote(context, MemberId::new(request.id)).await?);
    Ok(MemberPromoteResponse { header: Some(node.cluster().header()), members })
}
