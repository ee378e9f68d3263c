//! One member's accounts: the limits, and what each user and each limited prefix uses.
//!
//! # Rates
//! A rate is a token bucket that may go into debt. A request starts when the earlier requests are paid for,
//! except for [`BURST_MS`] worth of them, and is refused if it would wait for longer than [`MAX_DELAY_MS`].
//! Its own cost only delays later requests, so a request that exceeds a whole second's rate still passes.
//! Logins have a bucket of their own, because a client may have to log in before it can renew a lease.
//!
//! # Sizes
//! The host counts a prefix in the key index when its limit is set, and after each compaction. Writes go on
//! meanwhile. So a count is taken at one revision, and the ledger adds the events of all later revisions.

use crate::{Kind, Limit, Size, report::LimitUse};
use oxetcd_api::{Event, LeaseId};
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// An idle user saves up its rate for at most this time.
pub const BURST_MS: u64 = 1000;
/// The longest that a rate delays a request.
pub const MAX_DELAY_MS: u64 = 1000;
const NS_PER_MS: u128 = 1_000_000;

/// The accounts of one member.
#[derive(Default)]
pub struct Ledger {
    /// By [`Kind`], and then by subject.
    rules: [BTreeMap<String, Rule>; Kind::ALL.len()],
    /// The prefixes that have a limit.
    prefixes: BTreeMap<String, Prefix>,
    /// The lengths of those prefixes. A key is looked up once for each length.
    prefix_lengths: BTreeSet<usize>,
    /// What the writes in flight may add to each prefix.
    reserved: HashMap<String, Size>,
    /// Watchers and leases count for all users, so that a new limit includes the existing ones.
    watchers: Counts,
    leases: Counts,
    lease_owners: HashMap<LeaseId, String>,
}

#[derive(Default)]
struct Rule {
    max: u64,
    refusals: u64,
    /// For a rate, the time at which all admitted requests are paid for.
    paid_at_ns: u128,
    /// The same for logins.
    logins_paid_at_ns: u128,
    /// For a rate, the latest second with an admitted request, and the costs in that second and the one before.
    second: u64,
    costs: [u64; 2],
}

#[derive(Default)]
struct Prefix {
    size: Size,
    /// The revision of the last finished count. `size` includes the events up to it already.
    counted_at: i64,
    /// The revision of the count in progress, and what the later events have added.
    counting: Option<(i64, Size)>,
    /// Whether a count has begun since the limit was set, and since the last compaction.
    is_current: bool,
}

/// A number for each user. Zeros are not stored.
#[derive(Default)]
struct Counts(HashMap<String, u64>);

impl Counts {
    fn get(&self, user: &str) -> u64 {
        self.0.get(user).copied().unwrap_or(0)
    }

    fn add(&mut self, user: &str, difference: i64) {
        match self.get(user).saturating_add_signed(difference) {
            0 => self.0.remove(user),
            count => self.0.insert(user.to_owned(), count),
        };
    }
}

impl Rule {
    fn refuse(&mut self, kind: Kind, subject: &str) -> Limit {
        self.refusals += 1;
        Limit { kind, subject: subject.to_owned(), max: self.max }
    }

    /// The costs of the second that `now_ms` is in, and of the second before.
    fn costs_at(&self, now_ms: u64) -> [u64; 2] {
        match (now_ms / 1000).saturating_sub(self.second) {
            0 => self.costs,
            1 => [0, self.costs[0]],
            _ => [0, 0],
        }
    }
}

impl Ledger {
    /// Replaces all limits. A limit that stays keeps its refusals, and its debt unless its value has changed.
    pub fn set_limits(&mut self, limits: impl IntoIterator<Item = Limit>) {
        let mut old_rules = std::mem::take(&mut self.rules);
        let mut old_prefixes = std::mem::take(&mut self.prefixes);
        for Limit { kind, subject, max } in limits {
            if kind.scope() == "prefix" && !self.prefixes.contains_key(&subject) {
                self.prefixes.insert(subject.clone(), old_prefixes.remove(&subject).unwrap_or_default());
            }
            let old = old_rules[kind as usize].remove(&subject).unwrap_or_default();
            let rule =
                if old.max == max { old } else { Rule { max, paid_at_ns: 0, logins_paid_at_ns: 0, ..old } };
            self.rules[kind as usize].insert(subject, rule);
        }
        self.prefix_lengths = self.prefixes.keys().map(String::len).collect();
        debug_assert!(
            [Kind::Bytes, Kind::Keys]
                .iter()
                .flat_map(|kind| self.rules[*kind as usize].keys())
                .all(|prefix| self.prefixes.contains_key(prefix)),
            "every limited prefix has an account"
        );
    }

    /// Whether `user` has any limit.
    pub fn limits_user(&self, user: &str) -> bool {
        Kind::ALL.iter().any(|kind| kind.scope() == "user" && self.rules[*kind as usize].contains_key(user))
    }

    /// Refuses a user who is suspended, because one of its rates is 0.
    ///
    /// # Errors
    /// That rate.
    pub fn check_suspension(&mut self, user: &str) -> Result<(), Limit> {
        for kind in [Kind::Requests, Kind::WriteBytes] {
            if let Some(rule) = self.rules[kind as usize].get_mut(user).filter(|rule| rule.max == 0) {
                return Err(rule.refuse(kind, user));
            }
        }
        Ok(())
    }

    /// Charges `cost` to the rate `kind` of `user`. Returns how many milliseconds the request must wait.
    ///
    /// # Errors
    /// The limit that refuses the request, which then costs nothing.
    pub fn spend(&mut self, kind: Kind, user: &str, cost: u64, now_ms: u64) -> Result<u64, Limit> {
        self.spend_from(|rule| &mut rule.paid_at_ns, kind, user, cost, now_ms)
    }

    /// As [`Ledger::spend`], for a login.
    ///
    /// # Errors
    /// The limit that refuses the login.
    pub fn spend_login(&mut self, user: &str, now_ms: u64) -> Result<u64, Limit> {
        self.spend_from(|rule| &mut rule.logins_paid_at_ns, Kind::Requests, user, 1, now_ms)
    }

    fn spend_from(
        &mut self,
        paid_at_ns: fn(&mut Rule) -> &mut u128,
        kind: Kind,
        user: &str,
        cost: u64,
        now_ms: u64,
    ) -> Result<u64, Limit> {
        self.check_suspension(user)?;
        let Some(rule) = self.rules[kind as usize].get_mut(user) else { return Ok(0) };
        let now_ns = u128::from(now_ms) * NS_PER_MS;
        let debt_ns = paid_at_ns(rule).saturating_sub(now_ns);
        let delay_ms = debt_ns.div_ceil(NS_PER_MS).saturating_sub(BURST_MS.into());
        if delay_ms > MAX_DELAY_MS.into() {
            return Err(rule.refuse(kind, user));
        }
        let cost_ns = (u128::from(cost) * 1000 * NS_PER_MS).div_ceil(rule.max.into());
        let new_paid_at_ns = now_ns + debt_ns + cost_ns;
        let old_paid_at_ns = std::mem::replace(paid_at_ns(rule), new_paid_at_ns);
        debug_assert!(new_paid_at_ns >= old_paid_at_ns, "a request never lowers its user's debt");
        rule.costs = rule.costs_at(now_ms);
        rule.costs[0] = rule.costs[0].saturating_add(cost);
        rule.second = now_ms / 1000;
        Ok(delay_ms as u64)
    }

    /// Checks that `user` may have another lease, or another watcher.
    ///
    /// # Errors
    /// The limit that the user has reached.
    pub fn check_room(&mut self, kind: Kind, user: &str) -> Result<(), Limit> {
        self.check(kind, user, self.used(kind, user), 1)
    }

    fn check(&mut self, kind: Kind, subject: &str, used: u64, added: u64) -> Result<(), Limit> {
        match self.rules[kind as usize].get_mut(subject) {
            Some(rule) if added > 0 && used + added > rule.max => Err(rule.refuse(kind, subject)),
            _ => Ok(()),
        }
    }

    /// Changes the number of watchers of `user`.
    pub fn add_watchers(&mut self, user: &str, difference: i64) {
        self.watchers.add(user, difference);
    }

    /// Counts a lease for `user`, unless it counts for somebody already. Returns whether it was added.
    pub fn add_lease(&mut self, user: &str, id: LeaseId) -> bool {
        let is_new = !self.lease_owners.contains_key(&id);
        if is_new {
            self.lease_owners.insert(id, user.to_owned());
            self.leases.add(user, 1);
        }
        is_new
    }

    /// Stops counting a lease.
    pub fn remove_lease(&mut self, id: LeaseId) {
        if let Some(user) = self.lease_owners.remove(&id) {
            debug_assert!(self.leases.get(&user) > 0, "every lease counts for its owner");
            self.leases.add(&user, -1);
        }
        debug_assert_eq!(
            self.leases.0.is_empty(),
            self.lease_owners.is_empty(),
            "only owned leases are counted"
        );
    }

    /// All leases that count for a user.
    pub fn lease_ids(&self) -> Vec<LeaseId> {
        self.lease_owners.keys().copied().collect()
    }

    /// The prefixes of `key` that have a limit.
    pub fn prefixes_of<'k>(&self, key: &'k [u8]) -> impl Iterator<Item = &'k str> {
        candidates(&self.prefix_lengths, key).filter(|prefix| self.prefixes.contains_key(*prefix))
    }

    /// Reserves what a write may add to each of its prefixes, until it is [released](Ledger::release).
    ///
    /// # Errors
    /// A limit that the write would exceed. Nothing is reserved then.
    pub fn reserve(&mut self, growth: &[(String, Size)]) -> Result<(), Limit> {
        for (prefix, added) in growth {
            let reserved = self.reserved.get(prefix).copied().unwrap_or_default();
            for (kind, reserved, added) in
                [(Kind::Bytes, reserved.bytes, added.bytes), (Kind::Keys, reserved.keys, added.keys)]
            {
                self.check(kind, prefix, self.used(kind, prefix) + reserved as u64, added as u64)?;
            }
        }
        for (prefix, added) in growth {
            *self.reserved.entry(prefix.clone()).or_default() += *added;
        }
        Ok(())
    }

    /// Ends a reservation, after its write was applied or has failed.
    pub fn release(&mut self, growth: &[(String, Size)]) {
        for (prefix, added) in growth {
            let mut reserved = self.reserved.remove(prefix).unwrap_or_default();
            reserved -= *added;
            debug_assert!(reserved.bytes >= 0 && reserved.keys >= 0, "only reserved room is released");
            if reserved != Size::default() {
                self.reserved.insert(prefix.clone(), reserved);
            }
        }
    }

    /// Counts an applied change.
    pub fn apply(&mut self, event: &Event) {
        for prefix in candidates(&self.prefix_lengths, &event.key) {
            let Some(prefix) = self.prefixes.get_mut(prefix) else { continue };
            if event.revision.main > prefix.counted_at {
                prefix.size += Size::added_by(event);
                debug_assert!(prefix.size.bytes >= 0, "a prefix's bytes are never negative");
            }
            if let Some((_, added)) = prefix.counting.as_mut().filter(|(at, _)| event.revision.main > *at) {
                *added += Size::added_by(event);
            }
        }
    }

    /// Asks for a new count of all prefixes, because the store has changed without events.
    pub fn outdate_counts(&mut self) {
        for prefix in self.prefixes.values_mut() {
            prefix.is_current = false;
        }
    }

    /// Returns the prefixes that the host must count at `revision`. No later event may have been
    /// [applied](Ledger::apply) yet.
    pub fn begin_counts(&mut self, revision: i64) -> Vec<String> {
        let mut outdated = Vec::new();
        for (name, prefix) in self.prefixes.iter_mut().filter(|(_, prefix)| !prefix.is_current) {
            prefix.is_current = true;
            prefix.counting = Some((revision, Size::default()));
            outdated.push(name.clone());
        }
        outdated
    }

    /// Records the `size` that `prefix` had at the revision of its count.
    pub fn finish_count(&mut self, prefix: &str, size: Size) {
        if let Some(prefix) = self.prefixes.get_mut(prefix)
            && let Some((revision, added)) = prefix.counting.take()
        {
            prefix.size = size;
            prefix.size += added;
            prefix.counted_at = revision;
        }
    }

    /// What `subject` holds of `kind`. It is 0 for a rate, and for a prefix without a limit.
    pub fn used(&self, kind: Kind, subject: &str) -> u64 {
        let size = || self.prefixes.get(subject).map(|prefix| prefix.size).unwrap_or_default();
        match kind {
            Kind::Bytes => size().bytes as u64,
            // Before the first count, deletions can outnumber the known keys.
            Kind::Keys => size().keys.max(0) as u64,
            Kind::Leases => self.leases.get(subject),
            Kind::Watchers => self.watchers.get(subject),
            Kind::Requests | Kind::WriteBytes => 0,
        }
    }

    /// Each limit with its use. That of a rate is the cost of the last whole second.
    pub fn uses(&self, now_ms: u64) -> Vec<LimitUse> {
        let mut uses = Vec::new();
        for kind in Kind::ALL {
            for (subject, rule) in &self.rules[kind as usize] {
                uses.push(LimitUse {
                    limit: Limit { kind, subject: subject.clone(), max: rule.max },
                    used: if kind.is_rate() { rule.costs_at(now_ms)[1] } else { self.used(kind, subject) },
                    refusals: rule.refusals,
                });
            }
        }
        uses
    }
}

/// The prefixes of `key` that have one of `lengths`, and are text.
fn candidates<'k>(lengths: &BTreeSet<usize>, key: &'k [u8]) -> impl Iterator<Item = &'k str> {
    lengths.range(..=key.len()).filter_map(move |length| str::from_utf8(&key[..*length]).ok())
}
