//! Permission checks for the watchers of one stream.
//!
//! A watcher outlives its permission check, so the check is repeated whenever users or roles change: by the stream's
//! receiving half, which is notified of changes, and by its sending half, before it sends anything. The second is what
//! counts: a permission change precedes later events in the log, so a task that holds such an event sees the change
//! too, and events queued for a cancelled watcher are dropped. Only the watchers of users whose rights have changed are
//! checked.

use crate::{
    Error,
    authz::{self, Context},
    shared::Shared,
};
use oxetcd_api::{KeyRange, etcdserverpb::WatchCreateRequest};
use oxetcd_auth::{AuthError, Caller};
use oxetcd_machine::Machine;
use oxetcd_watch::{ReplyBody, Stream, WatchReply};
use parking_lot::Mutex;
use std::{
    collections::{HashMap, HashSet},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

/// The users on whose permissions a stream's watchers depend.
pub(super) struct Permissions {
    shared: Arc<Shared>,
    watchers: Mutex<Watchers>,
    /// The [`auth_state`] at the last check.
    checked: AtomicU64,
}

#[derive(Default)]
struct Watchers {
    /// The user and the range of each authorized watcher, by id.
    allowed: HashMap<i64, (String, KeyRange)>,
    /// The users of those watchers, and the revision of each one's rights when they were last checked.
    users: HashMap<String, Option<u64>>,
    /// Watchers that lost their permission, until the client has been notified.
    revoked: HashSet<i64>,
}

/// The auth revision, and whether auth is enabled.
fn auth_state(machine: &Machine) -> u64 {
    let auth = machine.auth();
    auth.revision() << 1 | u64::from(auth.is_enabled())
}

fn may_watch(machine: &Machine, caller: Option<&Caller>, range: &KeyRange) -> Result<(), AuthError> {
    let (key, range_end): (&[u8], &[u8]) = match range {
        KeyRange::Single(key) => (key, &[]),
        KeyRange::Between(key, end) => (key, end),
        KeyRange::From(key) => (key, &[0]),
    };
    authz::permissions(machine, caller.cloned()).read(key, range_end)
}

/// An error in the form that etcd gives a watcher's `cancel_reason`.
#[derive(Debug, thiserror::Error)]
#[error("rpc error: code = {:?} desc = {}", .0.kind(), .0)]
struct CancelReason(Error);

impl Permissions {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        Permissions { shared, watchers: Mutex::default(), checked: AtomicU64::new(0) }
    }

    /// Creates a watcher if the caller may read its range, and returns its id.
    pub(super) async fn create(
        &self,
        stream: &Stream,
        context: &Context,
        request: &WatchCreateRequest,
    ) -> Option<i64> {
        let mut caller = context.caller(&self.shared).await;
        if let (Ok(Some(caller)), Some(_)) = (&mut caller, &context.identified) {
            // This caller depends on no token that a concurrent change could outdate.
            caller.revision = u64::MAX;
        }
        let machine = self.shared.machine();
        let (before, mut authorized) = (auth_state(&machine), None);
        // Held until the watcher is registered here, or the sending half could miss it.
        let mut watchers = self.watchers.lock();
        let created = stream.create_watcher_if(request, |range| {
            let caller = caller.map_err(CancelReason)?;
            may_watch(&machine, caller.as_ref(), range).map_err(|error| CancelReason(error.into()))?;
            authorized = caller.map(|caller| (caller.name, range.clone()));
            Ok::<_, CancelReason>(())
        });
        if let (Some(id), Some(authorized)) = (created, authorized) {
            watchers.users.entry(authorized.0.clone()).or_default();
            watchers.allowed.insert(id, authorized);
            // The permission may have been revoked between the check and the creation.
            if auth_state(&self.shared.machine()) != before || before & 1 == 0 {
                watchers.users.values_mut().for_each(|checked| *checked = None);
                self.recheck_all(stream, &mut watchers);
            }
        }
        created
    }

    /// Forgets a watcher that the client has cancelled.
    pub(super) fn forget(&self, id: i64) {
        self.watchers.lock().allowed.remove(&id);
    }

    /// Cancels the watchers whose users have lost their permission, if users or roles have changed.
    pub(super) fn recheck(&self, stream: &Stream) {
        if self.checked.load(Ordering::Acquire) != auth_state(&self.shared.machine()) {
            self.recheck_all(stream, &mut self.watchers.lock());
        }
    }

    fn recheck_all(&self, stream: &Stream, watchers: &mut Watchers) {
        let machine = self.shared.machine();
        let state = auth_state(&machine);
        let Watchers { allowed, users, revoked } = watchers;
        for (user, checked) in users.iter_mut().filter(|_| state & 1 == 1) {
            // A deleted user counts as revision 0, which differs from every revision that it had.
            let revision = Some(machine.auth().rights_revision(user).unwrap_or(0));
            if std::mem::replace(checked, revision) == revision {
                continue;
            }
            // The highest revision, so that a concurrent change cannot make the check fail as outdated.
            let caller = Caller::new(user.clone(), u64::MAX);
            allowed.retain(|id, (name, range)| {
                let denied = name == user && may_watch(&machine, Some(&caller), range).is_err();
                if denied && stream.end(*id, CancelReason(AuthError::PermissionDenied.into()).to_string()) {
                    revoked.insert(*id);
                }
                !denied
            });
            // If auth was disabled meanwhile, the check passed trivially, and must be repeated.
            if auth_state(&machine) != state {
                *checked = None;
            }
        }
        self.checked.store(state, Ordering::Release);
    }

    /// Whether a queued reply may be sent. Call [`Permissions::recheck`] first.
    pub(super) fn allows(&self, reply: &WatchReply) -> bool {
        let mut watchers = self.watchers.lock();
        if matches!(reply.body, ReplyBody::Compacted(_) | ReplyBody::Ended(_) | ReplyBody::Canceled) {
            watchers.allowed.remove(&reply.watch_id);
        }
        if !watchers.revoked.contains(&reply.watch_id) {
            return true;
        }
        match reply.body {
            ReplyBody::Ended(_) | ReplyBody::Canceled => {
                watchers.revoked.remove(&reply.watch_id);
                true
            }
            ReplyBody::Created | ReplyBody::Refused(_) => true,
            ReplyBody::Compacted(_) | ReplyBody::Progress | ReplyBody::Events(_) => false,
        }
    }
}
