//! Paths and texts that both ends of a request between members use.

/// Renews a lease at the leader.
pub const LEASE_RENEW: &str = "/leases";
/// Returns a lease's remaining TTL from the leader.
pub const LEASE_TIME_TO_LIVE: &str = "/leases/internal";
/// The content type of both lease routes.
pub const PROTOBUF: &str = "application/protobuf";
/// Promotes the learner whose decimal id follows. With auth enabled it needs an administrator's token.
pub const PROMOTE: &str = "/members/promote/";
/// Says whether the learner whose decimal id follows may be promoted. etcd does not have this route.
pub const PROMOTABLE: &str = "/members/promotable/";
/// etcd's response body for an unknown id on both promotion routes.
pub const ID_NOT_FOUND: &str = "membership: ID not found";
/// Succeeds on members that can apply v2 log entries. etcd does not have this route.
pub const V2_SUPPORTED: &str = "/v2/spoken";
/// The answer to that of a member whose cluster was migrated from etcd.
pub const V2_FROM_ETCD: &str = "from-etcd";
/// The header of that answer with the member's v2 index. A member that sends it also adopts the index that a
/// write carries.
pub const V2_INDEX_HEADER: &str = "x-oxetcd-v2-index";
/// Exchanges the votes on a restored cluster's revision. Only members that take part in that have this route.
pub const RESTORE: &str = "/members/restore";
/// Returns a member's term and the speed of its disk, even while that hangs. etcd does not have this route.
pub const MEMBER_REPORT: &str = "/members/report";
/// The header of a peer's `/members` response that holds the revision of its bump marker.
pub const BUMP_REVISION_HEADER: &str = "x-oxetcd-bump-revision";
/// The header of a request for a hash that comes from a member's gate, and not from a leader's periodic
/// check.
pub const GATE_HEADER: &str = "x-oxetcd-gate";
