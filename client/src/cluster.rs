//! Members of the cluster.

use crate::call::unary_calls;
use oxetcd_api::etcdserverpb::{
    MemberAddRequest, MemberAddResponse, MemberListRequest, MemberListResponse, MemberPromoteRequest,
    MemberPromoteResponse, MemberRemoveRequest, MemberRemoveResponse, MemberUpdateRequest,
    MemberUpdateResponse,
};

unary_calls! {
    /// Lists the members.
    pub member_list(MemberListRequest) -> MemberListResponse = "/etcdserverpb.Cluster/MemberList", Safe;
    /// Adds a member with the given peer URLs.
    pub member_add(MemberAddRequest) -> MemberAddResponse = "/etcdserverpb.Cluster/MemberAdd", Never;
    /// Removes a member.
    pub member_remove(MemberRemoveRequest) -> MemberRemoveResponse = "/etcdserverpb.Cluster/MemberRemove", Never;
    /// Changes a member's peer URLs.
    pub member_update(MemberUpdateRequest) -> MemberUpdateResponse = "/etcdserverpb.Cluster/MemberUpdate", Never;
    /// Promotes a learner to a voter.
    pub member_promote(MemberPromoteRequest) -> MemberPromoteResponse = "/etcdserverpb.Cluster/MemberPromote", Never;
}
