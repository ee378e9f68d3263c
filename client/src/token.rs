//! Login and token renewal.

use crate::{Client, Credentials, Error, ErrorKind, call::Retry};
use futures::future::BoxFuture;
use oxetcd_api::etcdserverpb::{AuthenticateRequest, AuthenticateResponse};
use oxetcd_grpc::etcdserverpb::auth_client::AuthClient;
use std::time::Duration;
use tokio::time::{Instant, timeout};
use tonic::{Request, Response, Status, transport::Channel};

/// The timeout of a login at one member, after which the next is tried.
const LOGIN_LIMIT: Duration = Duration::from_secs(5);

impl Client {
    /// Gets a token for our credentials, when we have any. Boxed, so that other crates do not compile it
    /// again.
    pub(crate) fn log_in(&self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(self.fetch_token())
    }

    async fn fetch_token(&self) -> Result<(), Error> {
        let (user, password) = match &self.inner.config.credentials {
            None => return Ok(()),
            Some(Credentials::Token(token)) => {
                self.inner.token.set(Some(token));
                return Ok(());
            }
            Some(Credentials::Password { user, password }) => (user, password),
        };
        if user.is_empty() || password.is_empty() {
            return Ok(());
        }
        let request = AuthenticateRequest { name: user.clone(), password: password.clone() };
        // A login is idempotent, and carries no token.
        let response = self
            .call_with_failover(
                "/etcdserverpb.Auth/Authenticate",
                Retry::Safe,
                &request,
                None,
                authenticate,
                |_| {},
            )
            .await;
        match response {
            Ok(response) => self.inner.token.set(Some(&response.token)),
            // Not an error: authentication is disabled.
            Err(error) if error.is_kind(ErrorKind::AuthNotEnabled) => self.inner.token.set(None),
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// The token of the last login, for other clients' [`Credentials::Token`]. `None` while authentication is
    /// disabled.
    #[doc(hidden)]
    pub fn token(&self) -> Option<String> {
        Some(self.inner.token.current()?.to_str().ok()?.to_owned())
    }

    fn has_password(&self) -> bool {
        matches!(&self.inner.config.credentials, Some(Credentials::Password { user, password }) if !user.is_empty() && !password.is_empty())
    }

    /// Whether `error` is an auth error that a new token or a retry may fix.
    pub(crate) fn is_token_error(&self, error: &Error) -> bool {
        let given =
            self.bearer.is_some() || matches!(self.inner.config.credentials, Some(Credentials::Token(_)));
        let refused = error.is_kind(ErrorKind::InvalidAuthToken) || error.is_kind(ErrorKind::UserEmpty);
        // A client authenticated by certificate has no token, but the auth revision may still change during a
        // call.
        !given && (error.is_kind(ErrorKind::AuthOldRevision) || refused && self.has_password())
    }

    /// Renews the token if `error` calls for it, unless that has happened since `started`. Returns whether to
    /// retry.
    pub(crate) async fn renew_token(&self, error: &Error, started: Instant) -> Result<bool, Error> {
        if !self.is_token_error(error) {
            return Ok(false);
        }
        if self.has_password() {
            let mut fetched = self.inner.token.fetched.lock().await;
            if fetched.is_none_or(|at| at <= started) {
                self.log_in().await?;
                *fetched = Some(Instant::now());
            }
        }
        Ok(true)
    }
}

/// Authenticates at one member.
async fn authenticate(
    channel: Channel,
    request: Request<AuthenticateRequest>,
) -> Result<Response<AuthenticateResponse>, Status> {
    let response = timeout(LOGIN_LIMIT, async move { AuthClient::new(channel).authenticate(request).await });
    response.await.unwrap_or_else(|_| Err(Status::unavailable("the login timed out")))
}
