//! The model's watchers and its complete event history.

use crate::{
    model::is_below,
    told::{Refused, Told},
};

/// How many changes back a watcher may ask for.
const KEPT: u64 = 1000;

/// A watcher, pending or finished.
pub(crate) struct Waiter {
    pub(crate) path: String,
    pub(crate) recursive: bool,
    pub(crate) stream: bool,
    pub(crate) since: u64,
    pub(crate) is_waiting: bool,
    pub(crate) heard: Vec<Told>,
}

/// The watchers and the history.
pub(crate) struct Waiting {
    /// The change of index `i` is at `i - 1`; `None` if it happened elsewhere.
    history: Vec<Option<Told>>,
    pub(crate) waiters: Vec<Waiter>,
}

/// Whether a part of `key` below `from` begins with an underscore.
fn is_hidden(key: &str, from: &str) -> bool {
    is_below(key, from)
        && key[from.len()..].trim_start_matches('/').split('/').any(|part| part.starts_with('_'))
}

impl Waiting {
    pub(crate) fn after(index: u64) -> Self {
        Waiting { history: (0..index).map(|_| None).collect(), waiters: Vec::new() }
    }

    /// Watches for the first change of `path` since then (0: from now on).
    pub(crate) fn watch(
        &mut self,
        path: &str,
        recursive: bool,
        stream: bool,
        since: u64,
    ) -> Result<(), Refused> {
        let index = self.history.len() as u64;
        let since = if since == 0 { index + 1 } else { since };
        let oldest = (index + 1).saturating_sub(KEPT).max(1);
        if since < oldest {
            let cause = format!("the requested history has been cleared [{oldest}/{since}]");
            return Err(Refused { code: 401, cause, index });
        }
        let past = self.history.iter().skip((since - 1) as usize).flatten();
        let found = past.filter(|told| !told.quiet).find(|told| {
            let key = &told.node.key;
            let dir_went = told.action == "delete" || told.action == "expire";
            let dir_went = dir_went && told.prev.as_ref().is_some_and(|prev| prev.dir);
            // For a removed directory any prefix of the path matches, even one that ends within a name.
            key == path || recursive && is_below(key, path) || dir_went && path.starts_with(key)
        });
        // A watch that matches the history gets only that event, even as a stream.
        let heard: Vec<_> = found.cloned().into_iter().collect();
        let path = path.to_owned();
        let is_waiting = heard.is_empty();
        self.waiters.push(Waiter { path, recursive, stream, since, is_waiting, heard });
        Ok(())
    }

    pub(crate) fn remember(&mut self, told: Option<Told>) {
        self.history.push(told);
    }

    /// Notifies the watchers of the changed path and its ancestors.
    pub(crate) fn tell(&mut self, told: &Told) {
        self.remember(Some(told.clone()));
        if told.quiet {
            return;
        }
        let key = told.node.key.clone();
        self.tell_if(told, |waiter| {
            let above = waiter.recursive && is_below(&key, &waiter.path) && !is_hidden(&key, &waiter.path);
            waiter.path == key || above
        });
    }

    /// Notifies the watchers of a removed path.
    pub(crate) fn tell_of_removed(&mut self, told: &Told, gone: &[String]) {
        self.tell_if(told, |waiter| gone.contains(&waiter.path));
    }

    fn tell_if(&mut self, told: &Told, hears: impl Fn(&Waiter) -> bool) {
        for waiter in self.waiters.iter_mut().filter(|waiter| waiter.is_waiting) {
            if told.node.modified >= waiter.since && hears(waiter) {
                waiter.heard.push(told.clone());
                waiter.is_waiting = waiter.stream;
            }
        }
    }
}

#[test]
fn the_ttl_of_a_request_without_a_time_counts_from_now() {
    let now = 1_800_000_000_000_000_000;
    let request = oxetcd_api::etcdserverpb::Request {
        method: Some("PUT".into()),
        path: Some("/1/a".into()),
        expiration: Some(now + 29_990_000_000),
        ..Default::default()
    };
    let event = oxetcd_v2::Tree::default().apply(&request).expect("applied").expect("an event");
    let mut event = event.without_prefix("/1");
    event.limit_ttls(now);
    assert_eq!(event.node.as_ref().map(|node| node.ttl), Some(30));
}
