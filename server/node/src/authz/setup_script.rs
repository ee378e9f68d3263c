//! Lets Bitnami's setup script succeed at a member that has already done the script's work.
//!
//! The script starts a member with `ETCD_ROOT_PASSWORD`. Without credentials, it then lists the members, adds
//! root, grants it its role and enables authentication, and it gives up at the first error. A member with that
//! variable has enabled authentication before it serves any client, so all of these calls would fail. The member
//! therefore reports success for a call that asks for what is already so. Nothing is proposed or changed.
//!
//! This lasts only as long as the script can run. A proxy on the member's host makes every client look local.

use super::{Authorizer, Context};
use crate::Error;
use oxetcd_api::etcdserverpb::{AuthUserAddRequest, AuthUserGrantRoleRequest};
use oxetcd_transport::server::Remote;

/// The name of the superuser and of its role.
const ROOT: &str = "root";

impl Authorizer {
    /// Whether a script may try to enable authentication, and it is enabled already.
    pub(crate) async fn is_ahead_of_setup_script(&self, context: &Context) -> Result<bool, Error> {
        if !self.expects_setup_script() {
            return Ok(false);
        }
        // A member that lags may not know yet that authentication was disabled.
        context.read_barrier(self).await?;
        Ok(self.machine().auth().is_enabled())
    }

    /// Whether `request` adds root with the password that root has.
    pub(crate) async fn repeats_root_user(
        &self,
        context: &Context,
        request: &AuthUserAddRequest,
    ) -> Result<bool, Error> {
        if request.name != ROOT || !self.is_ahead_of_setup_script(context).await? {
            return Ok(false);
        }
        let is_right = self.identify_by_password(ROOT, &request.password).await.is_some();
        if !is_right {
            // The answer tells the caller whether its guess was right, as that of a login does.
            tracing::warn!("user-name" = ROOT, "invalid authentication was requested");
        }
        Ok(is_right)
    }

    /// Whether `request` grants root its role, which it must have while authentication is enabled.
    pub(crate) async fn repeats_root_role(
        &self,
        context: &Context,
        request: &AuthUserGrantRoleRequest,
    ) -> Result<bool, Error> {
        Ok(request.user == ROOT && request.role == ROOT && self.is_ahead_of_setup_script(context).await?)
    }

    /// Whether the caller may be the script, which waits for the member list on the member's own host.
    pub(crate) fn may_be_setup_script(&self, context: &Context) -> bool {
        let is_local = matches!(context.client, Remote::Tcp(from) if from.ip().to_canonical().is_loopback());
        self.expects_setup_script() && is_local
    }
}
