//! Tells watch streams about changes of the users whom they serve, and about no others.
//!
//! A change costs one comparison for each user that has streams, however many streams that user has.

use oxetcd_auth::AuthStore;
use parking_lot::Mutex;
use std::{collections::HashMap, sync::Arc};
use tokio::sync::Notify;

/// The streams of each user. An anonymous stream has no user, and cares only whether auth is enabled.
#[derive(Default)]
pub(crate) struct Subscribers(Mutex<HashMap<Option<String>, Streams>>);

struct Streams {
    known: Standing,
    /// By the address of the `Notify`.
    signals: HashMap<usize, Arc<Notify>>,
}

/// Everything about a user on which a watcher depends.
#[derive(PartialEq)]
struct Standing {
    is_auth_enabled: bool,
    rights_revision: Option<u64>,
    password: Option<Vec<u8>>,
}

impl Standing {
    fn of(auth: &AuthStore, user: Option<&str>) -> Self {
        Standing {
            is_auth_enabled: auth.is_enabled(),
            rights_revision: user.and_then(|user| auth.rights_revision(user)),
            password: user.and_then(|user| auth.password_of(user).ok()).map(|(hash, _)| hash),
        }
    }
}

impl Subscribers {
    /// Notifies `signal` of later changes of `user`, until it is [removed](Subscribers::remove).
    pub(crate) fn add(&self, auth: &AuthStore, user: Option<&str>, signal: &Arc<Notify>) {
        let new = || Streams { known: Standing::of(auth, user), signals: HashMap::new() };
        let mut users = self.0.lock();
        let streams = users.entry(user.map(str::to_owned)).or_insert_with(new);
        streams.signals.insert(Arc::as_ptr(signal).addr(), signal.clone());
    }

    pub(crate) fn remove(&self, user: &Option<String>, signal: &Arc<Notify>) {
        let mut users = self.0.lock();
        let Some(streams) = users.get_mut(user) else { return };
        streams.signals.remove(&Arc::as_ptr(signal).addr());
        if streams.signals.is_empty() {
            users.remove(user);
        }
    }

    /// Call it after each change of `auth`.
    pub(crate) fn notify(&self, auth: &AuthStore) {
        for (user, streams) in &mut *self.0.lock() {
            let now = Standing::of(auth, user.as_deref());
            if now != streams.known {
                streams.known = now;
                for signal in streams.signals.values() {
                    signal.notify_one();
                }
            }
        }
    }
}
