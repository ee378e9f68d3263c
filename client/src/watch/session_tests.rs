//! A model test of one watch across broken connections.

use super::*;
use oxetcd_api::mvccpb::{Event, KeyValue};
use proptest::prelude::*;

fn header(revision: i64) -> Option<ResponseHeader> {
    Some(ResponseHeader { revision, ..ResponseHeader::default() })
}

fn event(revision: i64) -> Event {
    Event { kv: Some(KeyValue { mod_revision: revision, ..KeyValue::default() }), ..Event::default() }
}

fn created(id: i64, revision: i64) -> WatchResponse {
    WatchResponse { header: header(revision), watch_id: id, created: true, ..WatchResponse::default() }
}

fn events(id: i64, revisions: &[i64]) -> WatchResponse {
    let last = revisions.last().copied().unwrap_or_default();
    let events = revisions.iter().map(|revision| event(*revision)).collect();
    WatchResponse { header: header(last), watch_id: id, events, ..WatchResponse::default() }
}

/// The response to a progress request.
fn progress(revision: i64) -> WatchResponse {
    WatchResponse { header: header(revision), watch_id: NO_ID, ..WatchResponse::default() }
}

fn compacted(id: i64, compact_revision: i64) -> WatchResponse {
    WatchResponse { watch_id: id, canceled: true, compact_revision, ..WatchResponse::default() }
}

/// A session whose watch 0 starts at revision 5, and was confirmed with the id 0 at revision 10.
fn watching() -> Session {
    let mut session = Session::default();
    session.create(0, WatchCreateRequest { start_revision: 5, ..Default::default() });
    session.received(created(0, 10));
    session
}

/// Reconnects to a server that has compacted. Returns where the watch continues; `None` if it ends.
fn resume_after_compaction(session: &mut Session, compact_revision: i64) -> Option<i64> {
    session.connected();
    session.received(created(1, 100));
    let mut actions = session.received(compacted(1, compact_revision));
    assert!(actions.contains(&cancel_request(1)));
    let has_ended = actions.contains(&Action::End(0));
    let start = asked_from(&actions.pop());
    assert_eq!(has_ended, start.is_none());
    start
}

fn confirmed(key: u64, revision: i64) -> Action {
    Action::Confirm(key, header(revision).unwrap_or_default())
}

fn asked_from(action: &Option<Action>) -> Option<i64> {
    match action {
        Some(Action::Send(WatchRequest { request_union: Some(RequestUnion::CreateRequest(request)) })) => {
            Some(request.start_revision)
        }
        _ => None,
    }
}

fn delivered(actions: &[Action], wanted: u64) -> Vec<i64> {
    let of = |action: &Action| match action {
        Action::Deliver(key, update) if *key == wanted => {
            update.response.events.iter().filter_map(|e| e.kv.as_ref()).map(|kv| kv.mod_revision).collect()
        }
        _ => Vec::new(),
    };
    actions.iter().flat_map(of).collect()
}

#[test]
fn watches_are_created_one_at_a_time() {
    let mut session = Session::default();
    assert_eq!(asked_from(&session.create(0, WatchCreateRequest::default())), Some(0));
    assert_eq!(session.create(1, WatchCreateRequest { start_revision: 7, ..Default::default() }), None);
    let mut actions = session.received(created(5, 10));
    assert_eq!(asked_from(&actions.pop()), Some(7));
    assert_eq!(actions, [confirmed(0, 10)]);
    assert_eq!(session.received(created(6, 10)), [confirmed(1, 10)]);
    assert_eq!(delivered(&session.received(events(6, &[11])), 1), [11]);
}

#[test]
fn a_refused_watch_ends_and_the_next_one_starts() {
    let mut session = Session::default();
    session.create(0, WatchCreateRequest::default());
    session.create(1, WatchCreateRequest::default());
    let reason = "rpc error: code = PermissionDenied desc = etcdserver: permission denied";
    let refusal = WatchResponse { canceled: true, cancel_reason: reason.into(), ..created(-1, 3) };
    let actions = session.received(refusal);
    let Action::Deliver(0, update) = &actions[0] else { panic!("{actions:?}") };
    assert_eq!(update.error.as_ref().map(ToString::to_string).as_deref(), Some(reason));
    assert_eq!(actions[1], Action::End(0));
    assert!(matches!(actions[2], Action::Send(_)));
}

#[test]
fn compaction_ends_a_watch_with_its_revision() {
    let mut session = Session::default();
    session.create(0, WatchCreateRequest { start_revision: 2, ..Default::default() });
    session.received(created(0, 9));
    let lost = WatchResponse { canceled: true, compact_revision: 5, ..WatchResponse::default() };
    let actions = session.received(lost);
    let Action::Deliver(0, update) = &actions[0] else { panic!("{actions:?}") };
    assert_eq!(
        (update.response.compact_revision, &update.error),
        (5, &Some(Error::of_kind(ErrorKind::Compacted)))
    );
    assert!(session.watches.is_empty());
}

#[test]
fn fragments_are_put_together() {
    let mut session = Session::default();
    session.create(0, WatchCreateRequest::default());
    session.received(created(0, 1));
    let first = WatchResponse { fragment: true, ..events(0, &[2, 2]) };
    assert!(session.received(first).is_empty());
    assert_eq!(delivered(&session.received(events(0, &[2])), 0), [2, 2, 2]);
}

#[test]
fn requested_progress_reaches_all_watches_and_ends_their_first_revision() {
    let mut session = Session::default();
    for key in 0..2 {
        session.create(key, WatchCreateRequest::default());
    }
    session.received(created(0, 1));
    session.received(created(1, 1));
    assert_eq!(session.received(progress(40)).len(), 2);
    assert_eq!(asked_from(&session.connected()), Some(2));
}

#[test]
fn early_progress_response_skips_no_event() {
    let mut session = watching();
    session.received(progress(40));
    assert_eq!(delivered(&session.received(events(0, &[6])), 0), [6]);
    session.received(progress(41));
    assert_eq!(asked_from(&session.connected()), Some(7));
}

#[test]
fn idle_watch_survives_compaction_up_to_requested_progress() {
    for (compact_revision, expected) in [(30, Some(30)), (41, Some(41)), (42, None)] {
        let mut session = watching();
        session.received(progress(40));
        assert_eq!(resume_after_compaction(&mut session, compact_revision), expected);
    }
}

#[test]
fn early_progress_response_hides_no_compaction() {
    let mut session = watching();
    session.received(progress(40));
    assert!(session.received(compacted(0, 8)).contains(&Action::End(0)), "on the same stream");
    // After an early response, only the second one without an event is believed.
    for (responses, expected) in [(0, None), (1, None), (2, Some(30))] {
        let mut session = watching();
        session.received(progress(40));
        session.received(events(0, &[6]));
        for _ in 0..responses {
            session.received(progress(40));
        }
        assert_eq!(resume_after_compaction(&mut session, 30), expected);
    }
    let mut session = watching();
    session.received(progress(40));
    session.pause(0);
    session.resume(0);
    assert_eq!(resume_after_compaction(&mut session, 30), None, "events in flight were dropped");
}

#[test]
fn watch_that_resumes_in_the_future_is_rewound_and_repeats_nothing() {
    let mut session = watching();
    session.received(events(0, &[9, 10]));
    assert_eq!(asked_from(&session.connected()), Some(11));
    let mut actions = session.received(created(1, 8));
    assert_eq!((asked_from(&actions.pop()), actions), (Some(8), vec![cancel_request(1)]));
    session.received(created(2, 8));
    assert_eq!(session.received(progress(8)), []);
    assert_eq!(session.received(events(2, &[9])), []);
    assert_eq!(delivered(&session.received(events(2, &[10, 11])), 0), [11]);
}

#[test]
fn watch_is_rewound_only_once_by_a_server_that_confirms_before_the_start() {
    let mut session = watching();
    session.received(events(0, &[10]));
    session.connected();
    assert_eq!(asked_from(&session.received(created(1, 10)).pop()), Some(10));
    assert_eq!(session.received(created(2, 9)), [confirmed(0, 9)]);
    assert_eq!(delivered(&session.received(events(2, &[10, 11])), 0), [11]);
}

#[test]
fn watch_paused_while_it_starts_is_created_once() {
    let mut session = watching();
    session.connected();
    session.pause(0);
    assert_eq!(session.resume(0), None);
    assert_eq!(session.received(created(1, 10)), [confirmed(0, 10)]);
    session.connected();
    session.pause(0);
    assert_eq!(session.received(created(2, 10)), [cancel_request(2)]);
    assert_eq!(asked_from(&session.resume(0)), Some(5));
}

#[test]
fn progress_request_waits_for_pending_creates() {
    let mut session = Session::default();
    session.create(0, WatchCreateRequest::default());
    assert_eq!(session.progress(None), None);
    let asked = session.received(created(0, 1)).pop();
    let is_progress = |action: &Option<Action>| {
        matches!(
            action,
            Some(Action::Send(WatchRequest { request_union: Some(RequestUnion::ProgressRequest(_)) }))
        )
    };
    assert!(is_progress(&asked), "{asked:?}");
    assert!(is_progress(&session.progress(None)), "at once, as no watch is starting");
}

#[test]
fn watch_dropped_during_creation_is_cancelled_once_created() {
    let mut session = Session::default();
    session.create(0, WatchCreateRequest::default());
    assert_eq!(session.cancel(0), None);
    assert_eq!(session.received(created(4, 1)), [cancel_request(4)]);
}

/// A server reads its revision after creating the watch, so the event of that revision may be the watch's
/// first.
#[test]
fn watch_without_start_revision_resumes_at_created_revision() {
    let mut session = Session::default();
    session.create(0, WatchCreateRequest::default());
    session.received(created(4, 10));
    assert_eq!(asked_from(&session.connected()), Some(10));
}

#[test]
fn paused_watch_resumes_at_next_revision() {
    let mut session = Session::default();
    session.create(0, WatchCreateRequest::default());
    session.received(created(4, 10));
    assert_eq!(delivered(&session.received(events(4, &[11])), 0), [11]);
    assert_eq!(session.pause(0), Some(cancel_request(4)));
    assert_eq!(session.received(events(4, &[12])), [], "what was under way");
    assert_eq!(session.connected(), None, "not wanted for now");
    assert_eq!(asked_from(&session.resume(0)), Some(12));
    assert_eq!(session.resume(0), None);
    session.received(created(1, 13));
    assert_eq!(delivered(&session.received(events(1, &[12, 13])), 0), [12, 13]);
}

#[test]
fn a_watch_that_skips_a_compaction_reports_its_progress() {
    let mut session = Session::default();
    session.create(0, WatchCreateRequest { start_revision: 5, progress_notify: true, ..Default::default() });
    session.received(created(0, 10));
    session.received(progress(40));
    session.connected();
    session.received(created(1, 100));
    let actions = session.received(compacted(1, 30));
    let Some(Action::Deliver(0, update)) = actions.first() else { panic!("{actions:?}") };
    assert!(update.is_progress());
    assert_eq!((update.response.watch_id, update.response.header), (1, header(29)));
}

#[test]
fn progress_that_was_not_asked_for_only_advances_the_watch() {
    for progress_notify in [false, true] {
        let mut session = Session::default();
        let sent = session.create(0, WatchCreateRequest { progress_notify, ..Default::default() });
        let always_notified =
            RequestUnion::CreateRequest(WatchCreateRequest { progress_notify: true, ..Default::default() });
        assert_eq!(sent, Some(Action::Send(WatchRequest { request_union: Some(always_notified) })));
        session.received(created(4, 1));
        let actions =
            session.received(WatchResponse { header: header(7), watch_id: 4, ..Default::default() });
        assert_eq!(
            (actions.len(), asked_from(&session.connected())),
            (usize::from(progress_notify), Some(8))
        );
    }
}

/// Servers also send progress notifications to watches of a future revision.
#[test]
fn progress_does_not_pull_a_watch_back_before_its_start() {
    let mut session = Session::default();
    session.create(0, WatchCreateRequest { start_revision: 9, ..Default::default() });
    session.received(created(4, 1));
    session.received(WatchResponse { header: header(3), watch_id: 4, ..Default::default() });
    assert_eq!(asked_from(&session.connected()), Some(9));
}

proptest! {
    /// Against a server with a history of one event a revision: whatever the moments of disconnection, a
    /// watch receives each revision from its start on once, in order.
    #[test]
    fn no_event_is_lost_or_doubled(
        from in 0i64..5,
        steps in prop::collection::vec((1i64..6, prop::bool::ANY, prop::bool::ANY, prop::bool::ANY), 1..40),
    ) {
        let mut session = Session::default();
        let mut head = 5;
        let mut next = asked_from(&session.create(0, WatchCreateRequest { start_revision: from, ..Default::default() }));
        let mut got = Vec::new();
        let mut first = if from == 0 { head + 1 } else { from };
        for (id, (grow, disconnect, progress, early)) in (1..).zip(steps) {
            if disconnect {
                next = asked_from(&session.connected());
            }
            if let Some(mut asked) = next.take() {
                if let Some(rewound) = asked_from(&session.received(created(id, head)).pop()) {
                    asked = rewound;
                    session.received(created(id, head));
                }
                // An uncompacted server first sends all existing events.
                let start = if asked == 0 { head + 1 } else { asked };
                if from == 0 && got.is_empty() {
                    // Once more from the revision of the first confirmation, whose event may be new or not.
                    prop_assert!((first - 1..=first).contains(&start), "{} is not where it began", start);
                    first = start;
                }
                if early {
                    session.received(self::progress(head + 9));
                }
                let old: Vec<_> = (start..=head).collect();
                if !old.is_empty() {
                    got.extend(delivered(&session.received(events(id, &old)), 0));
                }
                next = None;
                let new: Vec<_> = (head + 1..=head + grow).collect();
                head += grow;
                got.extend(delivered(&session.received(events(id, &new)), 0));
                if progress {
                    session.received(WatchResponse { header: header(head), watch_id: id, ..Default::default() });
                }
            } else {
                // The server advances while the stream is broken or events are in flight.
                head += grow;
                next = asked_from(&session.connected());
            }
        }
        let expected: Vec<_> = (first..).take(got.len()).collect();
        prop_assert_eq!(got, expected);
    }
}
