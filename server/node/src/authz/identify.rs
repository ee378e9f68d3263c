//! Resolves credentials to a user, and a user to permissions.

use super::Credentials;
use crate::{
    Error,
    authn::Logins,
    clock::Clock,
    database::Database,
    health::{Redirection, Retries},
    log_client::LogClient,
};
use arc_swap::Guard;
use oxetcd_api::etcdserverpb::{InternalRaftRequest, RequestHeader};
use oxetcd_auth::{AuthError, Caller, SimpleTokens};
use oxetcd_machine::{Machine, Permissions};
use std::{sync::Arc, time::Duration};

/// How long the attribution of a call waits for a login that this member has not applied.
const LOGIN_WAIT: Duration = Duration::from_secs(1);
/// How long after the member's start Bitnami's setup script may call. It gives up after about two minutes.
const SETUP_SCRIPT_TIME_MS: u64 = 5 * 60 * 1000;

/// Identifies the callers of requests. It holds what a [`Context`](super::Context) needs to check a caller:
/// the replicated users, this member's tokens, and the log, to wait for a recent login or password change.
pub(crate) struct Authorizer {
    logins: Arc<Logins>,
    clock: Clock,
    database: Arc<Database>,
    log: Arc<LogClient>,
    redirection: Arc<Redirection>,
    /// Whether the member has `ETCD_ROOT_PASSWORD`, as it has under Bitnami's setup script.
    has_root_password_variable: bool,
}

impl Authorizer {
    pub(crate) fn new(
        logins: Logins,
        clock: Clock,
        database: Arc<Database>,
        log: Arc<LogClient>,
        redirection: Arc<Redirection>,
        has_root_password_variable: bool,
    ) -> Self {
        Authorizer { logins: Arc::new(logins), clock, database, log, redirection, has_root_password_variable }
    }

    /// Whether Bitnami's setup script may have started this member, and may still be running.
    pub(super) fn expects_setup_script(&self) -> bool {
        self.has_root_password_variable && self.clock.now_ms() < SETUP_SCRIPT_TIME_MS
    }

    /// The state machine, which has the users and their permissions.
    pub(crate) fn machine(&self) -> Guard<Arc<Machine>> {
        self.database.machine()
    }

    pub(crate) fn logins(&self) -> &Arc<Logins> {
        &self.logins
    }

    /// The user of `token`, if this member knows the token and it has not expired.
    pub(crate) fn user_of(&self, token: &str) -> Option<Caller> {
        self.logins.caller(token, self.clock.now_ms())
    }

    /// Waits for a [read barrier](LogClient::read_barrier), unless the caller is redirected.
    pub(super) async fn read_barrier(&self, retries: Retries) -> Result<(), Error> {
        self.redirection.admit(retries).await?;
        self.redirection.interrupt(retries, self.log.read_barrier()).await?
    }

    /// The user that `credentials` identify; `None` for an anonymous caller, and while auth is disabled.
    pub(crate) async fn identify(
        &self,
        credentials: &Credentials,
        retries: Retries,
    ) -> Result<Option<Caller>, Error> {
        if !self.machine().auth().is_enabled() {
            return Ok(None);
        }
        let caller = match &credentials.token {
            Some(token) => Some(self.identify_by_token(token, retries).await?),
            // A valid certificate without a name (monitors use these) may query cluster status, but no keys.
            None => credentials.certificate().filter(|_| self.logins.trusts_certificates()).map(|identity| {
                Caller::new(
                    identity.common_name.clone().unwrap_or_default(),
                    self.machine().auth().revision(),
                )
            }),
        };
        if let (Some(caller), Some(slot)) = (&caller, &credentials.seen) {
            slot.note(&caller.name);
        }
        Ok(caller)
    }

    async fn identify_by_token(&self, token: &str, retries: Retries) -> Result<Caller, Error> {
        self.await_login(token, retries, self.log.limits().request_timeout).await?;
        Ok(self.user_of(token).ok_or(AuthError::InvalidToken)?)
    }

    /// The user whose limits a call with `token` uses. A revoked JWT must not use up the rates of its user.
    pub(crate) fn tenant_of(&self, token: &str) -> Option<Caller> {
        self.user_of(token).filter(|caller| !self.logins.is_known_to_be_revoked(caller))
    }

    /// Waits briefly until this member has applied the login of `token`, and returns whether it has.
    pub(crate) async fn has_applied_login(&self, token: &str, retries: Retries) -> bool {
        self.await_login(token, retries, LOGIN_WAIT).await.is_ok()
    }

    /// Waits until this member has applied the login of a simple token.
    async fn await_login(&self, token: &str, retries: Retries, timeout: Duration) -> Result<(), Error> {
        if let Some(index) = SimpleTokens::index_of(token).filter(|_| self.logins.are_simple()) {
            // The token holds the index before that of its login entry, which may not be applied here yet.
            let index = index.saturating_add(1);
            if index > self.log.progress().applied {
                // Boxed, or the timer would enlarge the future of every request.
                let applied = self.redirection.interrupt(retries, self.log.when_applied(index));
                let applied = tokio::time::timeout(timeout, applied);
                Box::pin(applied).await.map_err(|_| AuthError::InvalidToken)??;
            }
        }
        Ok(())
    }

    /// The user with this name and password, for requests that carry both instead of a token.
    pub(crate) async fn identify_by_password(&self, name: &str, password: &str) -> Option<Caller> {
        let (hash, revision) = self.machine().auth().password_of(name).ok()?;
        let matches = self.logins.passwords().verify(name, password, hash).await.ok()?;
        matches.then(|| Caller::new(name, revision))
    }
}

/// The permissions of `caller` in this state.
pub(crate) fn permissions(machine: &Machine, caller: Option<Caller>) -> Permissions<'_> {
    Permissions::new(machine.auth(), caller)
}

/// Fails if users or roles have changed since `caller` was identified: the caller may have lost its
/// permission during its read.
pub(crate) fn check_unchanged(machine: &Machine, caller: Option<&Caller>) -> Result<(), AuthError> {
    match caller {
        Some(caller) if machine.auth().is_enabled() && caller.revision != machine.auth().revision() => {
            Err(AuthError::OldRevision)
        }
        _ => Ok(()),
    }
}

/// The user as which the cluster itself acts.
pub(super) fn root(machine: &Machine) -> Option<Caller> {
    current(machine, "root")
}

/// `user` at the current auth revision; `None` while auth is disabled.
pub(super) fn current(machine: &Machine, user: &str) -> Option<Caller> {
    let auth = machine.auth();
    auth.is_enabled().then(|| Caller::new(user, auth.revision()))
}

/// Requests that are proposed on behalf of a user.
pub(crate) trait AsUser: Sized {
    /// The same request on behalf of `caller`.
    fn by(self, caller: Option<Caller>) -> Self;
    /// The same request on behalf of the cluster itself, which has all permissions.
    fn by_cluster(self, machine: &Machine) -> Self;
}

impl AsUser for InternalRaftRequest {
    fn by(mut self, caller: Option<Caller>) -> Self {
        if let Some(Caller { name, revision }) = caller {
            self.header = Some(RequestHeader { id: 0, username: name, auth_revision: revision });
        }
        self
    }

    fn by_cluster(self, machine: &Machine) -> Self {
        self.by(root(machine))
    }
}
