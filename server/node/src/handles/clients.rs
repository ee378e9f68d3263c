//! The handle for the clients of a shared cluster: it admits their calls, and reports what they use.

use crate::{
    Error,
    authz::{Authorizer, Context},
    database::Database,
    log_client::LogClient,
    overload::background::offload,
    sharing::Sharing,
};
use oxetcd_api::etcdserverpb::InternalRaftRequest;
use oxetcd_sharing::{Kind, report::Report};
use std::sync::Arc;
use tokio::sync::Semaphore;

/// From this part of the quota on, a report may name the largest prefix.
const NEARLY_FULL: f64 = 0.8;

/// Applies the limits of users to their calls. A user is the authenticated name, or else the common name of
/// the client's certificate.
#[derive(Clone, Copy)]
pub struct Clients<'a> {
    pub(crate) authorizer: &'a Authorizer,
    pub(crate) database: &'a Database,
    pub(crate) log: &'a LogClient,
    pub(crate) sharing: &'a Arc<Sharing>,
}

impl Clients<'_> {
    /// Attributes a call to its user if that needs no wait. [`Clients::admit`] must follow.
    pub fn attribute(self, context: &Context) {
        let (Some(usage), Some(credentials)) = (&context.usage, &context.credentials) else { return };
        match context.token().filter(|_| self.authorizer.machine().auth().is_enabled()) {
            Some(token) => {
                if let Some(caller) = self.authorizer.tenant_of(token) {
                    self.sharing.identify(usage, Some(caller.name.as_str()));
                }
            }
            None => self.sharing.identify(usage, credentials.common_name()),
        }
    }

    /// Attributes a call to its user, and waits until that user's rate of requests allows it. This authorizes
    /// nothing: a caller with an invalid token counts as one without a token, and is refused later.
    pub async fn admit(self, context: &Context) -> Result<(), Error> {
        let (Some(usage), Some(credentials)) = (&context.usage, &context.credentials) else { return Ok(()) };
        if usage.is_attributed() {
            return self.sharing.pace(usage, Kind::Requests, 1).await;
        }
        let caller = match context.token().filter(|_| self.authorizer.machine().auth().is_enabled()) {
            Some(token) => self.authorizer.user_of_recent(token, context.retries).await,
            None => None,
        };
        let user = caller.as_ref().map(|caller| caller.name.as_str());
        self.sharing.identify(usage, user.or_else(|| credentials.common_name()));
        self.sharing.pace(usage, Kind::Requests, 1).await
    }

    /// Whether a write passes even though [`Clients::admit`] has refused its call.
    pub fn is_exempt(self, write: &InternalRaftRequest) -> bool {
        self.sharing.is_exempt(write)
    }

    /// Resolves with the reason when the user of an admitted call is suspended.
    pub fn suspension(self, context: &Context) -> impl Future<Output = Error> + Send + use<> {
        // Boxed, because every anonymous stream would pay for its size.
        let suspension =
            context.usage.as_ref().and_then(|usage| self.sharing.suspension(usage)).map(Box::pin);
        async move {
            match suspension {
                Some(suspension) => suspension.await,
                None => std::future::pending().await,
            }
        }
    }

    /// Returns this member's [`Report`] as JSON. Needs the root role.
    pub async fn report(self, context: &Context, wants_largest_prefix: bool) -> Result<String, Error> {
        static REPORTING: Semaphore = Semaphore::const_new(1);
        context.require_admin(self.authorizer).await?;
        let is_nearly_full = |quota| self.database.size().in_use_bytes as f64 > quota as f64 * NEARLY_FULL;
        let needs_prefix = wants_largest_prefix && self.log.limits().quota_bytes.is_some_and(is_nearly_full);
        let member_id = format!("{:x}", self.log.member_id());
        let sharing = self.sharing.clone();
        let permit = REPORTING.acquire().await;
        offload(move || {
            let _permit = permit;
            let largest_prefix = needs_prefix.then(|| sharing.largest_prefix()).flatten();
            let report = Report { member_id, largest_prefix, ..sharing.report() };
            serde_json::to_string(&report).expect("all maps of a report have text keys")
        })
        .await
    }
}
