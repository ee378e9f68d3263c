//! The results of applying an entry.

use crate::{ApplyError, Kind, Member};
use oxetcd_api::{
    EventBatch,
    authpb::Permission,
    etcdserverpb::{
        AlarmResponse, AuthStatusResponse, CompactionResponse, DeleteRangeResponse, LeaseGrantResponse,
        LeaseRevokeResponse, PutResponse, RangeResponse, TxnResponse,
    },
};
use oxetcd_mvcc::Compaction;
use std::sync::Arc;

/// The result returned to an entry's proposer.
pub type Outcome = Result<Response, ApplyError>;

/// The response to a request. Its header holds at most the revision.
#[derive(Debug)]
pub enum Response {
    /// To a put.
    Put(PutResponse),
    /// To a range that went through the log.
    Range(RangeResponse),
    /// To a delete.
    DeleteRange(DeleteRangeResponse),
    /// To a transaction.
    Txn(TxnResponse),
    /// To a compaction, which now runs in the background.
    Compaction(CompactionResponse),
    /// To a lease's grant.
    LeaseGrant(LeaseGrantResponse),
    /// To a lease's revocation.
    LeaseRevoke(LeaseRevokeResponse),
    /// To an alarm request.
    Alarm(AlarmResponse),
    /// To an auth status request.
    AuthStatus(AuthStatusResponse),
    /// To a request for users or roles: their names.
    Names(Vec<String>),
    /// To a request for a role's permissions.
    Permissions(Vec<Permission>),
    /// To a login: its simple token, and the revision of the auth store at which it was made.
    Login {
        /// The token, if tokens are simple.
        token: String,
        /// The revision.
        revision: u64,
    },
    /// To a membership change: the resulting members.
    Members(Vec<Member>),
    /// To a v2 request; `None` if it has no event.
    V2(Option<Arc<oxetcd_v2::Event>>),
    /// To requests without a response body.
    Done,
}

/// The side effects of an entry.
#[derive(Default)]
pub struct Effects {
    /// The lease that was revoked, or has expired.
    pub revoked_lease: Option<oxetcd_api::LeaseId>,
    /// The kind of the entry's request.
    pub kind: Kind,
    /// Changes for watchers.
    pub events: Option<EventBatch>,
    /// A compaction to run in the background.
    pub compaction: Option<Compaction>,
    /// An auth change that affects tokens and watchers.
    pub auth: Option<AuthChange>,
}

/// The effect of an auth request on existing logins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AuthChange {
    /// A user logged in.
    Login {
        /// The user.
        user: String,
        /// The simple token.
        token: String,
    },
    /// A user was deleted or changed its password: its tokens are invalid.
    User(String),
    /// Auth was disabled: all tokens are invalid.
    Disabled,
    /// Permissions have changed.
    Rights,
}
