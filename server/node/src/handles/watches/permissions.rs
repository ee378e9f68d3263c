//! Permission checks for the watchers of one stream.
//!
//! A watcher outlives its permission check, so the check is repeated whenever users or roles change: by the
//! stream's receiving half, which is notified of its user's changes, and by its sending half, before it sends anything.
//! The second check is the one that guarantees safety: a permission change precedes later events in the log,
//! so a task that holds such an event sees the change too, and events queued for a cancelled watcher are
//! dropped. Only the watchers of users whose rights have changed are checked.
//!
//! When auth is enabled under an anonymous watcher, or the password of the stream's user changes, the whole
//! stream ends instead. Its client may have valid credentials, and would not resume a cancelled watcher.

use crate::{
    Error, ErrorKind,
    authz::{self, Authorizer, Context, Login},
};
use oxetcd_api::{KeyRange, etcdserverpb::WatchCreateRequest};
use oxetcd_auth::{AuthError, Caller};
use oxetcd_machine::Machine;
use oxetcd_watch::{ReplyBody, Stream, WatchReply};
use parking_lot::Mutex;
use std::{
    collections::{HashMap, hash_map::Entry},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};
use tokio::sync::Notify;

/// The users on whose permissions a stream's watchers depend.
pub(super) struct Permissions {
    authorizer: Arc<Authorizer>,
    watchers: Mutex<Watchers>,
    /// The [`auth_state`] at the last check.
    checked: AtomicU64,
    has_login_ended: AtomicBool,
    /// Notified when one of the [subscribed](Watchers::subscribed) users has changed.
    pub(super) changed: Arc<Notify>,
}

impl Drop for Permissions {
    fn drop(&mut self) {
        for user in &self.watchers.get_mut().subscribed {
            self.authorizer.logins().subscribers().remove(user, &self.changed);
        }
    }
}

#[derive(Default)]
struct Watchers {
    /// The user and the range of each authorized watcher, by id.
    allowed: HashMap<i64, (String, KeyRange)>,
    /// The users of those watchers, and the revision of each one's rights when they were last checked.
    users: HashMap<String, Option<u64>>,
    /// The ids of watchers that have ended, until the client has been notified. An id may be in `allowed`
    /// again meanwhile.
    ending: HashMap<i64, Ending>,
    /// Whether a watcher was created while auth was disabled, by a client whose certificate names no user.
    has_anonymous: bool,
    /// Whether a watcher was created while auth was disabled, and has not been checked since.
    has_unchecked: bool,
    /// The login with which the first authorized watcher was created.
    login: Option<Login>,
    /// The users that have created watchers; `None` for an anonymous one.
    subscribed: Vec<Option<String>>,
}

/// The watchers that have had one id, and whose last replies are still queued.
#[derive(Default)]
struct Ending {
    watchers: usize,
    /// Whether any of those watchers has lost its permission. The queued events of the id are then dropped.
    is_revoked: bool,
}

impl Ending {
    fn add(&mut self, is_revoked: bool) {
        self.watchers += 1;
        self.is_revoked |= is_revoked;
    }
}

/// Packs the auth revision and, in the lowest bit, whether auth is enabled, so that one atomic can hold both.
fn auth_state(machine: &Machine) -> u64 {
    let auth = machine.auth();
    auth.revision() << 1 | u64::from(auth.is_enabled())
}

fn is_auth_enabled(state: u64) -> bool {
    state & 1 == 1
}

fn may_watch(machine: &Machine, caller: Option<&Caller>, range: &KeyRange) -> Result<(), AuthError> {
    let (key, range_end): (&[u8], &[u8]) = match range {
        KeyRange::Single(key) => (key, &[]),
        KeyRange::Between(key, end) => (key, end),
        KeyRange::From(key) => (key, &[0]),
    };
    authz::permissions(machine, caller.cloned()).read(key, range_end)
}

fn has_lost_permission(machine: &Machine, user: &str, range: &KeyRange) -> bool {
    // The highest revision, so that a concurrent change cannot make the check fail as outdated.
    may_watch(machine, Some(&Caller::new(user, u64::MAX)), range).is_err()
}

/// An error in the form that etcd gives a watcher's `cancel_reason`.
#[derive(Debug, thiserror::Error)]
#[error("rpc error: code = {:?} desc = {}", .0.kind(), .0)]
struct CancelReason(Error);

impl Permissions {
    pub(super) fn new(authorizer: Arc<Authorizer>) -> Self {
        Permissions {
            authorizer,
            watchers: Mutex::default(),
            checked: AtomicU64::new(0),
            has_login_ended: AtomicBool::new(false),
            changed: Arc::default(),
        }
    }

    /// Creates a watcher if the limits have `admitted` it and the caller may read its range, and returns its id.
    pub(super) async fn create(
        &self,
        stream: &Stream,
        context: &Context,
        request: &WatchCreateRequest,
        admitted: Result<(), Error>,
    ) -> Result<i64, ErrorKind> {
        let mut caller = context.caller(&self.authorizer).await;
        if let (Ok(Some(caller)), Some(_)) = (&mut caller, &context.identified) {
            // This caller depends on no token that a concurrent change could outdate.
            caller.revision = u64::MAX;
        }
        let machine = self.authorizer.machine();
        let before = auth_state(&machine);
        let mut authorized = None;
        let login =
            caller.as_ref().ok().and_then(Option::as_ref).map(|it| context.login(&self.authorizer, &it.name));
        // Held until the watcher is registered here, or the sending half could miss it.
        let mut watchers = self.watchers.lock();
        // The hub refuses a request that is malformed, or whose id is in use.
        let mut refusal = ErrorKind::InvalidArgument;
        let created = stream.create_watcher_if(request, |range| {
            let checked = admitted.and(caller).and_then(|caller| {
                may_watch(&machine, caller.as_ref(), range)?;
                let user = caller
                    .map(|caller| caller.name)
                    .or_else(|| context.certificate_user().map(str::to_owned));
                authorized = user.map(|user| (user, range.clone()));
                Ok(())
            });
            checked.inspect_err(|error| refusal = error.kind()).map_err(CancelReason)
        });
        let id = created.ok_or(refusal)?;
        watchers.has_unchecked |= !is_auth_enabled(before);
        watchers.login = watchers.login.take().or(login);
        let user = authorized.as_ref().map(|(user, _)| user.clone());
        if !watchers.subscribed.contains(&user) {
            self.authorizer.logins().subscribers().add(machine.auth(), user.as_deref(), &self.changed);
            watchers.subscribed.push(user);
        }
        match authorized {
            Some((user, range)) => {
                watchers.users.entry(user.clone()).or_default();
                watchers.allowed.insert(id, (user, range));
            }
            None => watchers.has_anonymous = true,
        }
        // The permission may have been revoked between the check and the creation.
        if auth_state(&self.authorizer.machine()) != before
            || !is_auth_enabled(before)
            || watchers.has_anonymous
        {
            for checked in watchers.users.values_mut() {
                *checked = None;
            }
            self.recheck_all(stream, &mut watchers);
        }
        Ok(id)
    }

    /// Cancels a watcher at its client's request.
    ///
    /// No later check covers the watcher, but its events may still be queued. So its permission is checked
    /// once more, after its last event was queued.
    pub(super) fn cancel(&self, stream: &Stream, id: i64) {
        let mut watchers = self.watchers.lock();
        let allowed = watchers.allowed.remove(&id);
        if stream.cancel(id) {
            let machine = self.authorizer.machine();
            let is_revoked =
                allowed.is_some_and(|(user, range)| has_lost_permission(&machine, &user, &range));
            watchers.ending.entry(id).or_default().add(is_revoked);
        }
    }

    /// Whether the client could create its watchers again on a new stream. It opened this stream with
    /// `token`.
    pub(super) fn can_recreate_watchers(&self, token: Option<&str>) -> bool {
        let machine = self.authorizer.machine();
        let auth = machine.auth();
        let watchers = self.watchers.lock();
        if !auth.is_enabled() {
            return true;
        }
        // A client with a password logs in again. But clientv3 can be given a JWT instead, and then has
        // nothing else.
        let can_log_in =
            self.authorizer.logins().are_simple() && watchers.login.as_ref().is_some_and(Login::has_password);
        let is_valid = |token| {
            let caller = self.authorizer.user_of(token);
            caller.is_some_and(|caller| caller.revision >= auth.revision())
        };
        can_log_in || token.is_none_or(is_valid)
    }

    /// Cancels the watchers whose users have lost their permission, if users or roles have changed.
    pub(super) fn recheck(&self, stream: &Stream) {
        if self.checked.load(Ordering::Acquire) != auth_state(&self.authorizer.machine()) {
            self.recheck_all(stream, &mut self.watchers.lock());
        }
    }

    fn recheck_all(&self, stream: &Stream, watchers: &mut Watchers) {
        let machine = self.authorizer.machine();
        let state = auth_state(&machine);
        let Watchers { allowed, users, ending, has_anonymous, has_unchecked, login, .. } = watchers;
        if is_auth_enabled(state) && *has_anonymous || login.as_ref().is_some_and(|it| it.has_ended(&machine))
        {
            self.has_login_ended.store(true, Ordering::Release);
        }
        for (user, checked) in users.iter_mut().filter(|_| is_auth_enabled(state)) {
            // A deleted user counts as revision 0, which differs from every revision that it had.
            let revision = Some(machine.auth().rights_revision(user).unwrap_or(0));
            if std::mem::replace(checked, revision) == revision {
                continue;
            }
            allowed.retain(|id, (name, range)| {
                let denied = name == user && has_lost_permission(&machine, user, range);
                // The client may have a password too, which it did not need before.
                self.has_login_ended.fetch_or(denied && *has_unchecked, Ordering::Release);
                if denied && stream.end(*id, CancelReason(AuthError::PermissionDenied.into()).to_string()) {
                    ending.entry(*id).or_default().add(true);
                }
                !denied
            });
            // If auth was disabled meanwhile, the check passed trivially, and must be repeated.
            if auth_state(&machine) != state {
                *checked = None;
            }
        }
        *has_unchecked &= !is_auth_enabled(state);
        self.checked.store(state, Ordering::Release);
    }

    /// Whether the stream must end, and send nothing more. Call [`Permissions::recheck`] first.
    pub(super) fn has_login_ended(&self) -> bool {
        self.has_login_ended.load(Ordering::Acquire)
    }

    /// Whether a queued reply may be sent. Call [`Permissions::recheck`] first.
    pub(super) fn allows(&self, reply: &WatchReply) -> bool {
        if self.has_login_ended() {
            return false;
        }
        let mut watchers = self.watchers.lock();
        let Watchers { allowed, ending, .. } = &mut *watchers;
        // Replies are in order, so this one belongs to the id's present watcher only if no earlier one is
        // ending.
        let Entry::Occupied(mut ending) = ending.entry(reply.watch_id) else {
            if matches!(reply.body, ReplyBody::Compacted(_) | ReplyBody::Ended(_)) {
                allowed.remove(&reply.watch_id);
            }
            return true;
        };
        match reply.body {
            ReplyBody::Ended(_) | ReplyBody::Canceled => {
                ending.get_mut().watchers -= 1;
                if ending.get().watchers == 0 {
                    ending.remove();
                }
                true
            }
            ReplyBody::Created | ReplyBody::Refused(_) => true,
            ReplyBody::Compacted(_) | ReplyBody::Progress | ReplyBody::Events(_) => !ending.get().is_revoked,
        }
    }
}
