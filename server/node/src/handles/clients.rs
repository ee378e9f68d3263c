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

/// What a call is for, as far as its user's limits depend on that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallPurpose {
    /// It uses keys, watchers or leases.
    Data,
    /// It renews leases. Only a suspension refuses it, so that a burst of other calls costs no lease.
    Renewal,
    /// It inspects or manages the cluster, which must work on a member that lags or is cut off.
    Administration,
}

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
    pub async fn admit(self, context: &Context, purpose: CallPurpose) -> Result<(), Error> {
        let (Some(usage), Some(credentials)) = (&context.usage, &context.credentials) else { return Ok(()) };
        if !usage.is_attributed() {
            let token = context.token().filter(|_| self.authorizer.machine().auth().is_enabled());
            if let Some(token) = token
                && !self.authorizer.has_applied_login(token, context.retries).await
                && purpose != CallPurpose::Administration
            {
                // The token is invalid, or this member lags behind its login. In the second case the call
                // would be served as the user but counted as anonymous, so the member must catch up first.
                // Boxed to keep the future of every call small.
                Box::pin(context.read_barrier(self.authorizer)).await?;
            }
            let caller = token.and_then(|token| self.authorizer.tenant_of(token));
            let user = caller.as_ref().map(|caller| caller.name.as_str());
            self.sharing.identify(usage, user.or_else(|| credentials.common_name()));
        }
        match purpose {
            CallPurpose::Renewal => self.sharing.check_suspension(usage),
            CallPurpose::Data | CallPurpose::Administration => {
                self.sharing.pace(usage, Kind::Requests, 1).await
            }
        }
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
        let quota_bytes = self.database.policy().quota_bytes;
        let is_nearly_full = |quota| self.database.size().in_use_bytes as f64 > quota as f64 * NEARLY_FULL;
        let needs_prefix = wants_largest_prefix && quota_bytes.is_some_and(is_nearly_full);
        self.encode(&REPORTING, move |sharing| {
            let largest_prefix = needs_prefix.then(|| sharing.largest_prefix()).flatten();
            Report { largest_prefix, quota_bytes, ..sharing.report() }
        })
        .await
    }

    /// Returns the limits that the caller may see, as a [`Report`] in JSON: all for root, and otherwise those that
    /// apply to the caller.
    pub async fn limits(self, context: &Context, is_linearizable: bool) -> Result<String, Error> {
        // Not the queue of `report`, so that tenants cannot delay root's search for a noisy client.
        static LISTING: Semaphore = Semaphore::const_new(1);
        let user = context.require_user(self.authorizer).await?;
        context.reject_revoked_token(self.authorizer, user.as_ref())?;
        if is_linearizable {
            context.read_barrier(self.authorizer).await?;
        }
        let sees_all = context.require_admin(self.authorizer).await.is_ok();
        let is_caller_root = sees_all && user.is_some();
        let certificate = || context.credentials.as_ref()?.common_name().map(str::to_owned);
        let caller = user.map(|user| user.name).or_else(certificate).unwrap_or_default();
        let quota_bytes = if sees_all { self.database.policy().quota_bytes } else { None };
        self.encode(&LISTING, move |sharing| {
            if is_linearizable {
                sharing.refresh();
            }
            let limits = if sees_all { sharing.all_limits() } else { sharing.limits_of(&caller) };
            Report { caller, is_caller_root, quota_bytes, ..limits }
        })
        .await
    }

    /// Makes a report on a background thread, when it is its turn in `queue`.
    async fn encode(
        self,
        queue: &'static Semaphore,
        make: impl FnOnce(&Sharing) -> Report + Send + 'static,
    ) -> Result<String, Error> {
        let member_id = format!("{:x}", self.log.member_id());
        let sharing = self.sharing.clone();
        let permit = queue.acquire().await;
        offload(move || {
            let _permit = permit;
            let report = Report { member_id, ..make(&sharing) };
            serde_json::to_string(&report).expect("all maps of a report have text keys")
        })
        .await
    }
}
