//! The request context: everything that a handle gets beside the message.

use super::{
    Authorizer, Credentials, Login, UserSlot,
    identify::{current, root},
};
use crate::{Error, health::Retries, sharing::CallUsage};
use oxetcd_admission::Account;
use oxetcd_auth::{AuthError, Caller};
use oxetcd_metrics::ParentSpan;
use oxetcd_transport::server::Remote;
use std::{sync::Arc, time::Duration};

/// The caller of a request, and its trace. The default is an anonymous local caller.
///
/// Credentials are resolved whenever they are checked, so a context that lives as long as a stream notices
/// expired tokens and deleted users.
#[derive(Clone)]
pub struct Context {
    /// `None` for a trusted caller.
    pub(crate) credentials: Option<Credentials>,
    /// The login set by [`Context::identified_as`]. If it is present, the credentials are not checked
    /// again.
    pub(crate) identified: Option<Arc<Login>>,
    pub(crate) client: Remote,
    pub(crate) span: Option<ParentSpan>,
    /// The connection's memory account.
    pub(crate) account: Option<Arc<Account>>,
    /// Attributes the call to its user. Without it, no limit of a user applies.
    pub(crate) usage: Option<Arc<CallUsage>>,
    /// Whether the client repeats its call after [`Error::Withdrawn`].
    pub(crate) retries: Retries,
}

impl Default for Context {
    fn default() -> Self {
        Context::new(Credentials::default())
    }
}

impl Context {
    /// A request with these credentials.
    pub fn new(credentials: Credentials) -> Self {
        Context { credentials: Some(credentials), ..Context::trusted() }
    }

    /// An HTTP request's caller.
    pub fn of<B>(request: &http::Request<B>) -> Self {
        Context::new(Credentials::from_request(request))
    }

    /// A request that its protocol has authorized by rules of its own. It runs as root.
    pub fn trusted() -> Self {
        Context {
            credentials: None,
            identified: None,
            client: Remote::Unix,
            span: None,
            account: None,
            usage: None,
            retries: Retries::Never,
        }
    }

    /// Sets the client's address. The fair queues identify an anonymous client by it.
    #[must_use]
    pub fn with_client(self, client: Remote) -> Self {
        Context { client, ..self }
    }

    /// Sets the parent of the request's trace spans.
    #[must_use]
    pub fn with_span(self, span: Option<ParentSpan>) -> Self {
        Context { span, ..self }
    }

    /// Sets the account of the request's connection.
    #[must_use]
    pub fn with_account(self, account: Option<Arc<Account>>) -> Self {
        Context { account, ..self }
    }

    /// Sets the usage record of the request's call.
    #[must_use]
    pub fn with_usage(self, usage: Arc<CallUsage>) -> Self {
        Context { usage: Some(usage), ..self }
    }

    /// Sets whether a request that this member cannot serve fails with [`Error::Withdrawn`]. The client then
    /// repeats its whole call, which must therefore have had no other effect.
    #[must_use]
    pub fn with_retries(self, retries: bool) -> Self {
        Context { retries: if retries { Retries::Promptly } else { Retries::Never }, ..self }
    }

    /// As [`Context::with_retries`], for a client that makes a limited number of attempts within `timeout`,
    /// if it has one.
    #[must_use]
    pub fn with_limited_retries(self, timeout: Option<Duration>) -> Self {
        let remaining_ms =
            timeout.and_then(|timeout| timeout.as_millis().try_into().ok()).unwrap_or(u32::MAX);
        Context { retries: Retries::Limited { remaining_ms }, ..self }
    }

    /// Fixes the caller as the user of `login`, even if the token later expires. Each check still uses that
    /// user's current permissions. The credentials must have passed a linearizable permission check since
    /// `login` was made.
    #[must_use]
    pub fn identified_as(self, login: Login) -> Self {
        Context { identified: Some(Arc::new(login)), ..self }
    }

    /// The login of the caller, who has been identified as `user`.
    pub(crate) fn login(&self, authorizer: &Authorizer, user: &str) -> Login {
        let new = || Login::new(&authorizer.machine(), user, self.token().is_some());
        self.identified.as_deref().cloned().unwrap_or_else(new)
    }

    /// The user that the caller's certificate names while auth is enabled, unless a token takes precedence.
    pub(crate) fn certificate_user(&self) -> Option<&str> {
        let credentials = self.credentials.as_ref().filter(|credentials| credentials.token.is_none())?;
        credentials.certificate()?.common_name.as_deref()
    }

    /// The authenticated user; `None` for an anonymous caller, and while auth is disabled.
    pub(crate) async fn caller(&self, authorizer: &Authorizer) -> Result<Option<Caller>, Error> {
        if let Some(login) = &self.identified {
            let machine = authorizer.machine();
            // In this order, a password change in between outdates the caller's revision.
            let caller = current(&machine, &login.user);
            return if login.has_ended(&machine) { Err(AuthError::InvalidToken.into()) } else { Ok(caller) };
        }
        let Some(credentials) = &self.credentials else { return Ok(root(&authorizer.machine())) };
        authorizer.identify(credentials, self.retries).await
    }

    /// Waits for a [read barrier](crate::log_client::LogClient::read_barrier), unless the caller is
    /// redirected.
    pub(crate) fn read_barrier<'a>(
        &self,
        authorizer: &'a Authorizer,
    ) -> impl Future<Output = Result<(), Error>> + use<'a> {
        authorizer.read_barrier(self.retries)
    }

    /// As [`Context::caller`], but while auth is enabled, rejects anonymous callers, and tokens whose password
    /// is known to have changed. A mere doubt, as after a restart, must not cost a client its leases.
    pub(crate) async fn require_user(&self, authorizer: &Authorizer) -> Result<Option<Caller>, Error> {
        match self.caller(authorizer).await? {
            None if authorizer.machine().auth().is_enabled() => Err(AuthError::UserEmpty.into()),
            Some(caller)
                if self.is_identified_by_token() && authorizer.logins().is_known_to_be_revoked(&caller) =>
            {
                Err(AuthError::OldRevision.into())
            }
            caller => Ok(caller),
        }
    }

    /// Rejects callers without the root role, and revoked tokens, while auth is enabled.
    ///
    /// It trusts this member's state, so that a member without a quorum can still be backed up. A member that
    /// has not applied a password change accepts the old token, but holds no data from after that change.
    pub(crate) async fn require_admin(&self, authorizer: &Authorizer) -> Result<(), Error> {
        if self.credentials.is_none() {
            return Ok(());
        }
        let caller = self.caller(authorizer).await?;
        self.reject_revoked_token(authorizer, caller.as_ref())?;
        Ok(authorizer.machine().auth().may_administer(&caller.unwrap_or_default())?)
    }

    /// As [`Context::require_admin`], for a request that changes the cluster.
    pub(crate) async fn require_admin_to_propose(&self, authorizer: &Authorizer) -> Result<(), Error> {
        self.require_admin(authorizer).await?;
        self.confirm_token_with_quorum(authorizer).await
    }

    /// Rejects a token that is revoked in the cluster, even if this member lags behind.
    ///
    /// It must precede each proposal that relies on the root role. The state machine checks that role, but
    /// not the age of the token. The state machine cannot add that check, because members that run etcd apply
    /// the same entries and must reach the same result.
    pub(crate) async fn confirm_token_with_quorum(&self, authorizer: &Authorizer) -> Result<(), Error> {
        if self.token().is_none() || !authorizer.machine().auth().is_enabled() {
            return Ok(());
        }
        self.read_barrier(authorizer).await?;
        let caller = self.caller(authorizer).await?;
        Ok(self.reject_revoked_token(authorizer, caller.as_ref())?)
    }

    /// Rejects a JWT that may be older than its user's password. The error is the one after which etcd's
    /// clients log in again. A revoked simple token identifies no caller in the first place.
    pub(crate) fn reject_revoked_token(
        &self,
        authorizer: &Authorizer,
        caller: Option<&Caller>,
    ) -> Result<(), AuthError> {
        match caller {
            Some(caller) if self.is_identified_by_token() && authorizer.logins().is_revoked(caller) => {
                Err(AuthError::OldRevision)
            }
            _ => Ok(()),
        }
    }

    fn is_identified_by_token(&self) -> bool {
        self.token().is_some() && self.identified.is_none()
    }

    /// Where the call's identity and effects are recorded for the audit log.
    pub(crate) fn seen(&self) -> Option<&UserSlot> {
        self.credentials.as_ref()?.seen.as_ref()
    }

    /// The token that the caller has presented.
    pub(crate) fn token(&self) -> Option<&str> {
        self.credentials.as_ref()?.token.as_deref()
    }
}
