//! The accounting, against models that keep everything and count from scratch.

use oxetcd_api::{
    Event, EventKind, KeyRange, Revision,
    etcdserverpb::{Compare, DeleteRangeRequest, InternalRaftRequest, PutRequest, RangeRequest, TxnRequest},
};
use oxetcd_sharing::{
    BURST_MS, Change, Kind, LargestPrefix, Ledger, Limit, MAX_DELAY_MS, Malformed, OVERHEAD_BYTES, PutShape,
    Size, certain_deletions, growth,
    report::{LimitUse, Report},
};
use proptest::{collection::vec, prelude::*, sample::select, test_runner::RngSeed};
use std::collections::{BTreeMap, BTreeSet};

const KEYS: [&str; 6] = ["a", "a/", "a/1", "a/b/1", "a/b/2", "b/1"];
const PREFIXES: [&str; 4] = ["", "a/", "a/b/", "b/"];

fn limit(kind: Kind, subject: &str, max: u64) -> Limit {
    Limit { kind, subject: subject.to_owned(), max }
}

fn ledger(limits: impl IntoIterator<Item = Limit>) -> Ledger {
    let mut ledger = Ledger::default();
    ledger.set_limits(limits);
    ledger
}

#[derive(Clone, Debug)]
enum Step {
    /// Puts a record of this size, or deletes the key. The ledger learns of it later.
    Write(&'static str, Option<usize>),
    /// Passes the oldest unreported event to the ledger.
    Report,
    Compact,
    Limit(BTreeSet<&'static str>),
    /// Finishes the counts in progress, or else begins the due ones.
    Count,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => (select(&KEYS[..]), prop::option::weighted(0.7, 1..100usize)).prop_map(|(key, size)| Step::Write(key, size)),
        4 => Just(Step::Report),
        1 => Just(Step::Compact),
        1 => prop::collection::btree_set(select(&PREFIXES[..]), 0..4).prop_map(Step::Limit),
        3 => Just(Step::Count),
    ]
}

/// A store that keeps all its events, and the host around a ledger.
#[derive(Default)]
struct Model {
    events: Vec<Event>,
    reported: usize,
    compacted: usize,
    limited: BTreeSet<&'static str>,
    counts: Vec<(String, Size)>,
    ledger: Ledger,
}

impl Model {
    fn size(&self, prefix: &str) -> Size {
        let mut size = Size::default();
        for (at, event) in
            self.events.iter().enumerate().filter(|(_, it)| it.key.starts_with(prefix.as_bytes()))
        {
            let is_last_of = |events: &[Event]| events[at + 1..].iter().all(|later| later.key != event.key);
            let is_put = event.kind == EventKind::Put;
            if at >= self.compacted || (is_put && is_last_of(&self.events[..self.compacted])) {
                size.bytes +=
                    if is_put { event.kv.len() } else { event.key.len() } as i64 + OVERHEAD_BYTES as i64;
            }
            if is_put && is_last_of(&self.events) {
                size += Size { bytes: event.key.len() as i64 + OVERHEAD_BYTES as i64, keys: 1 };
            }
        }
        size
    }

    fn run(&mut self, step: Step) {
        match step {
            Step::Write(key, size) => {
                let exists =
                    self.events.iter().rfind(|it| it.key == key).is_some_and(|it| it.kind == EventKind::Put);
                if size.is_some() || exists {
                    self.events.push(Event {
                        kind: if size.is_some() { EventKind::Put } else { EventKind::Delete },
                        key: key.into(),
                        revision: Revision::new(self.events.len() as i64 + 1, 0),
                        created: !exists,
                        kv: vec![0; size.unwrap_or(7)].into(),
                    });
                }
            }
            Step::Report => {
                if let Some(event) = self.events.get(self.reported) {
                    self.ledger.apply(event);
                    self.reported += 1;
                }
            }
            Step::Compact => {
                self.compacted = self.reported;
                self.ledger.outdate_counts();
            }
            Step::Limit(prefixes) => {
                self.ledger.set_limits(prefixes.iter().map(|prefix| limit(Kind::Bytes, prefix, 1)));
                self.limited = prefixes;
            }
            Step::Count if self.counts.is_empty() => {
                let due = self.ledger.begin_counts(self.events.len() as i64);
                self.counts = due.into_iter().map(|prefix| (prefix.clone(), self.size(&prefix))).collect();
            }
            Step::Count => {
                for (prefix, size) in std::mem::take(&mut self.counts) {
                    self.ledger.finish_count(&prefix, size);
                }
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn sizes_are_exact_however_counts_and_events_interleave(steps in vec(step(), 0..80)) {
        let mut model = Model::default();
        let settle = vec![Step::Count; 4].into_iter().chain(vec![Step::Report; 80]);
        for step in steps.into_iter().chain(settle) {
            model.run(step);
        }
        for prefix in &model.limited {
            let [bytes, keys] = [Kind::Bytes, Kind::Keys].map(|kind| model.ledger.used(kind, prefix) as i64);
            prop_assert_eq!(Size { bytes, keys }, model.size(prefix), "{}", prefix);
        }
        for key in KEYS {
            let expected: Vec<_> = model.limited.iter().copied().filter(|prefix| key.starts_with(prefix)).collect();
            prop_assert_eq!(model.ledger.prefixes_of(key.as_bytes()).collect::<Vec<_>>(), expected);
        }
    }

    /// The model is a queue whose server works off one unit in each `1000 / rate` milliseconds.
    #[test]
    fn a_rate_delays_and_refuses_like_a_queue(
        rate in select(vec![1u64, 10, 50, 1000]),
        requests in vec((prop_oneof![Just(0u64), 0..1500u64], 1..60u64), 1..100),
    ) {
        let mut ledger = ledger([limit(Kind::WriteBytes, "batch", rate)]);
        let mut now_ms = 1;
        let mut backlog_ms = 0u64;
        let mut started = Vec::new();
        for (pause_ms, cost) in requests {
            now_ms += pause_ms;
            backlog_ms = backlog_ms.saturating_sub(pause_ms);
            let expected = Some(backlog_ms.saturating_sub(BURST_MS)).filter(|delay_ms| *delay_ms <= MAX_DELAY_MS);
            prop_assert_eq!(ledger.spend(Kind::WriteBytes, "batch", cost, now_ms).ok(), expected);
            prop_assert_eq!(ledger.spend(Kind::WriteBytes, "other", cost, now_ms), Ok(0));
            if let Some(delay_ms) = expected {
                backlog_ms += cost * 1000 / rate;
                started.push((now_ms + delay_ms, cost));
            }
        }
        // In any interval, all requests but the last fit into the rate and the burst.
        for (first, (from_ms, _)) in started.iter().enumerate() {
            let mut spent = 0;
            for (at_ms, cost) in &started[first..] {
                prop_assert!(spent * 1000 <= rate * (at_ms - from_ms + BURST_MS));
                spent += cost;
            }
        }
    }

    #[test]
    fn reservations_never_exceed_a_limit(writes in vec((0..40i64, 0..2i64, any::<bool>()), 0..40)) {
        let mut ledger = ledger([limit(Kind::Bytes, "a/", 100), limit(Kind::Keys, "", 4)]);
        let mut held: Vec<Vec<(String, Size)>> = Vec::new();
        for (bytes, keys, releases_oldest) in writes {
            let growth: Vec<_> = ["a/", ""].map(|prefix| (prefix.to_owned(), Size { bytes, keys })).into();
            let fits = held.iter().map(|it| it[0].1.bytes).sum::<i64>() + bytes <= 100
                && held.iter().map(|it| it[0].1.keys).sum::<i64>() + keys <= 4;
            prop_assert_eq!(ledger.reserve(&growth).is_ok(), fits);
            held.extend(fits.then_some(growth));
            if releases_oldest && !held.is_empty() {
                ledger.release(&held.remove(0));
            }
        }
    }

    #[test]
    fn a_lease_counts_once_for_its_first_user(steps in vec((prop::option::of(select(vec!["a", "b"])), 0..6i64), 0..60)) {
        let mut ledger = ledger([limit(Kind::Leases, "a", 2)]);
        let mut owners = BTreeMap::new();
        for (user, id) in steps {
            match user {
                Some(user) => {
                    prop_assert_eq!(ledger.add_lease(user, id), !owners.contains_key(&id));
                    owners.entry(id).or_insert(user);
                }
                None => {
                    ledger.remove_lease(id);
                    owners.remove(&id);
                }
            }
            let count = owners.values().filter(|owner| **owner == "a").count() as u64;
            prop_assert_eq!(ledger.used(Kind::Leases, "a"), count);
            prop_assert_eq!(ledger.check_room(Kind::Leases, "a").is_ok(), count < 2);
            prop_assert!(ledger.check_room(Kind::Leases, "b").is_ok());
        }
    }

    #[test]
    fn a_deletion_overlaps_a_range_if_they_share_a_key(
        keys in [select(&KEYS[..]), select(&KEYS[..])],
        ends in [select([&KEYS[..], &["", "\0"]].concat()), select([&KEYS[..], &["", "\0"]].concat())],
    ) {
        let [deleted, watched] = [0, 1].map(|at| KeyRange::new(keys[at].into(), ends[at].into()));
        let delete = DeleteRangeRequest { key: keys[0].into(), range_end: ends[0].into(), prev_kv: false };
        let entry = InternalRaftRequest { delete_range: Some(delete), ..Default::default() };
        let is_shared = KEYS.iter().any(|key| deleted.contains(key.as_bytes()) && watched.contains(key.as_bytes()));
        prop_assert_eq!(Change::all_of(&entry)[0].overlaps(&watched), is_shared);
    }
}

#[test]
fn a_transaction_grows_by_its_larger_branch() {
    let nested =
        TxnRequest::default().and_then(PutRequest::new("a", "1")).or_else(PutRequest::new("b", "22"));
    let txn = TxnRequest::default()
        .and_then(nested)
        .and_then(PutRequest::new("c", "1"))
        .or_else(PutRequest::new("d", "22"));
    let entry = InternalRaftRequest { txn: Some(txn), ..Default::default() };
    assert_eq!(
        growth(&entry, &|put| Size { bytes: put.value.len() as i64, keys: 1 }),
        Size { bytes: 3, keys: 2 }
    );
    assert_eq!(Change::all_of(&entry).len(), 4);
}

#[test]
fn a_rate_of_zero_suspends_and_a_new_rate_forgives_the_debt() {
    let mut ledger = ledger([limit(Kind::WriteBytes, "batch", 0)]);
    assert_eq!(ledger.spend(Kind::Requests, "batch", 1, 1), Err(limit(Kind::WriteBytes, "batch", 0)));
    ledger.set_limits([limit(Kind::WriteBytes, "batch", 1)]);
    assert_eq!(ledger.spend(Kind::WriteBytes, "batch", 1000, 1), Ok(0));
    ledger.set_limits([limit(Kind::WriteBytes, "batch", 1)]);
    assert!(ledger.spend(Kind::WriteBytes, "batch", 1, 1).is_err());
    ledger.set_limits([limit(Kind::WriteBytes, "batch", 2)]);
    assert_eq!(ledger.spend(Kind::WriteBytes, "batch", 1, 1), Ok(0));
    assert_eq!(ledger.uses(1000).iter().map(|it| (it.used, it.refusals)).collect::<Vec<_>>(), [(1001, 2)]);
}

#[test]
fn stored_limits_parse_or_say_why_not() {
    for kind in Kind::ALL {
        assert_eq!(Limit::parse(kind.key("/a/b/").as_bytes(), b" 12\r\n"), Ok(limit(kind, "/a/b/", 12)));
    }
    let parse =
        |path: &str, value: &str| Limit::parse(format!("/oxetcd/limits/{path}").as_bytes(), value.as_bytes());
    assert_eq!(
        [parse("speed/a", "1"), parse("leases/", "1"), parse("keys", "1")],
        [const { Err(Malformed::Key) }; 3]
    );
    assert_eq!(
        [parse("keys/a", ""), parse("keys/a", "-1"), parse("bytes/a", "1MiB")],
        [const { Err(Malformed::Value) }; 3]
    );
}

#[test]
fn the_largest_prefix_is_the_longest_that_explains_the_size() {
    let largest = |keys: &[(&str, u64)]| {
        let mut search = LargestPrefix::default();
        for (key, bytes) in keys {
            search.add(key.as_bytes(), *bytes);
        }
        let (prefix, bytes) = search.finish();
        format!("{} {bytes}", prefix.escape_ascii())
    };
    assert_eq!(
        largest(&[("/apps/batch/1", 50), ("/apps/batch/2", 45), ("/apps/web/1", 5), ("/z/1", 60)]),
        "/apps/batch/ 95"
    );
    assert_eq!(largest(&[("/apps/batch/1", 50), ("/apps/web/1", 50), ("/z/1", 60)]), "/apps/ 100");
    assert_eq!(largest(&[("a/1", 1), ("plain", 9)]), "plain 9");
}

#[test]
fn only_a_compared_revision_proves_that_a_deletion_makes_room() {
    let compares = [
        Compare::mod_revision_eq("live", 5),
        Compare::mod_revision_eq("absent", 0),
        Compare::exists("other"),
    ];
    let deletions = ["live", "live", "absent", "other", "unchecked"].map(DeleteRangeRequest::key);
    let txn = deletions.into_iter().fold(TxnRequest::when(compares), TxnRequest::and_then);
    let entry = |txn| InternalRaftRequest { txn: Some(txn), ..Default::default() };
    assert_eq!(certain_deletions(&entry(txn.clone())), BTreeSet::from([&b"live"[..]]));
    let reads_on_failure = txn.clone().or_else(RangeRequest::key("live"));
    assert_eq!(certain_deletions(&entry(reads_on_failure)), BTreeSet::from([&b"live"[..]]));
    assert!(certain_deletions(&entry(txn.or_else(PutRequest::new("new", "")))).is_empty());
}

#[test]
fn the_bound_of_a_new_key_is_its_record_and_its_tombstone() {
    // The key and the three numbers each have a tag and one more byte. The value's length takes two bytes.
    let record_bytes = (2 + 3) + 3 * 2 + (3 + 128);
    let put = PutShape { key_bytes: 3, value_bytes: 128, is_new: true, has_lease: false };
    assert_eq!(Size::of_put(put, 127), Size { bytes: record_bytes + 3 + 2 * OVERHEAD_BYTES as i64, keys: 1 });
    assert_eq!(Size::of_put(put, 128).bytes, Size::of_put(put, 127).bytes + 2);
}

#[test]
fn logins_have_a_rate_of_their_own() {
    let mut ledger = ledger([limit(Kind::Requests, "batch", 1)]);
    assert_eq!(ledger.spend(Kind::Requests, "batch", 100, 1), Ok(0));
    assert!(ledger.spend(Kind::Requests, "batch", 1, 1).is_err());
    assert_eq!([(); 4].map(|()| ledger.spend_login("batch", 1).ok()), [Some(0), Some(0), Some(1000), None]);
}

#[test]
fn nested_limits_count_once_against_the_quota() {
    let limits = [("a/", 30), ("a/b/", 25), ("b/", 20)].map(|(prefix, max)| LimitUse {
        limit: limit(Kind::Bytes, prefix, max),
        used: 0,
        refusals: 0,
    });
    let report = |quota| Report { limits: limits.to_vec(), quota_bytes: Some(quota), ..Report::default() };
    assert_eq!([100, 99].map(|quota| report(quota).overcommitment()), [None, Some((50, 99))]);
}
