//! What a caller has proved at the start of a long call.

use oxetcd_auth::AuthError;
use oxetcd_machine::Machine;

/// A user whose credentials were valid. It outlasts the expiry of its token, but not a change of its password.
#[derive(Clone)]
pub struct Login {
    pub(crate) user: String,
    /// The hash of the password for which the token was issued; `None` if the caller has used no password.
    password: Option<Vec<u8>>,
}

impl Login {
    /// The login counts only once a later check has found the token current. Otherwise the password may have
    /// changed before this call, and its new hash would be taken for the caller's.
    pub(crate) fn new(machine: &Machine, user: &str, has_token: bool) -> Login {
        let password = has_token.then(|| machine.auth().password_of(user).ok()).flatten();
        Login { user: user.to_owned(), password: password.map(|(hash, _)| hash) }
    }

    /// Whether the caller can get a new token, as far as this member knows.
    pub(crate) fn has_password(&self) -> bool {
        self.password.is_some()
    }

    /// Whether the user's password has changed. A deleted user has no permissions, and needs no check here.
    pub(crate) fn has_ended(&self, machine: &Machine) -> bool {
        self.password.as_ref().is_some_and(|known| match machine.auth().password_of(&self.user) {
            Ok((hash, _)) => hash != *known,
            Err(error) => error == AuthError::NoPasswordUser,
        })
    }
}
