//! The budget without sockets.

use super::*;
use crate::limits::server::{ALLOWANCE_BYTES, HASTY_STALL_TICKS, STALL_TICKS, WAITING_BYTES};
use bytes::Buf;
use futures::{FutureExt, future::BoxFuture};
use http_body_util::BodyExt;
use std::collections::HashSet;
use tonic::body::Body;

const MIB: usize = 1 << 20;

type Reservation = BoxFuture<'static, Result<Charge, Exhausted>>;

fn accounts<const N: usize>(limit_bytes: usize) -> (Arc<Budget>, [Account; N]) {
    let budget = Budget::new(limit_bytes, |_, _| {});
    let accounts = std::array::from_fn(|_| budget.open(Remote::Unix));
    (budget, accounts)
}

fn queue(account: &Account, bytes: usize, idle_bytes: usize) -> Reservation {
    let account = account.clone();
    let mut reservation = async move { account.reserve(bytes, idle_bytes).await }.boxed();
    assert!((&mut reservation).now_or_never().is_none(), "it waits");
    reservation
}

#[test]
fn connections_take_turns_and_small_calls_never_wait() {
    let (budget, [greedy, polite]) = accounts(4 * MIB);
    let mut held: Vec<_> = (0..4).map(|_| greedy.charge(MIB)).collect();
    let mut flood: Vec<_> = (0..100).map(|_| queue(&greedy, MIB, 0)).collect();
    assert!(polite.try_reserve(ALLOWANCE_BYTES).is_some());
    let mut modest = queue(&polite, MIB, 0);
    held.truncate(2);
    let granted: Vec<_> = flood.iter_mut().filter_map(FutureExt::now_or_never).collect();
    assert_eq!(granted.len(), 1);
    assert!((&mut modest).now_or_never().is_some());
    drop((held, granted, flood, modest));
    assert_eq!(budget.used_bytes(), 0);
    assert!(!budget.ledger.lock().is_exhausted());
}

#[test]
fn the_slow_uploads_of_one_connection_leave_room_for_others() {
    let (budget, [greedy, polite]) = accounts(32 * MIB);
    let mut uploads: Vec<_> = (0..100).map(|_| greedy.reserve_request(MIB, 1).boxed()).collect();
    let mut granted = Vec::new();
    let mut poll = |granted: &mut Vec<Charge>| {
        uploads.retain_mut(|upload| upload.now_or_never().map(|charge| granted.extend(charge)).is_none());
    };
    poll(&mut granted);
    assert_eq!(granted.len(), 16);
    assert!(polite.reserve(8 * MIB, 0).now_or_never().is_some());
    assert!(polite.reserve_request(4 * MIB, 2).now_or_never().is_some());
    // Requests that have arrived, or have ended, make room for further ones.
    granted[..4].iter().for_each(Charge::received);
    granted.truncate(14);
    poll(&mut granted);
    assert_eq!(granted.len(), 20);
    drop((uploads, granted));
    assert_eq!(budget.used_bytes(), 0);
    assert!(!budget.ledger.lock().is_exhausted());
}

#[test]
fn the_responses_of_one_connection_leave_room_for_others() {
    let (budget, [greedy, polite]) = accounts(32 * MIB);
    let mut granted: Vec<_> = std::iter::from_fn(|| greedy.try_reserve(3 * MIB)).collect();
    assert_eq!(budget.used_bytes(), 24 * MIB);
    let mut waiting = queue(&greedy, 3 * MIB, 0);
    assert!(polite.try_reserve(8 * MIB).is_some());
    assert!(greedy.try_reserve(ALLOWANCE_BYTES).is_some());
    assert!((&mut waiting).now_or_never().is_none());
    granted.pop();
    assert!(waiting.now_or_never().is_some());
}

#[test]
fn a_connection_that_waits_only_for_its_own_stalled_transfers_is_closed() {
    let (budget, [account]) = accounts(32 * MIB);
    let _uploads = [0, 1].map(|_| account.reserve_request(8 * MIB, 1).now_or_never());
    let mut waiting = account.reserve_request(MIB, 1).boxed();
    assert!((&mut waiting).now_or_never().is_none());
    assert_eq!((0..STALL_TICKS).flat_map(|_| budget.ledger.lock().tick()).count(), 1);
}

/// Serves a crowd that asks for 3 MiB again and again, and counts its grants until a reservation of `bytes` gets its own.
fn grants_before(bytes: usize, after_grants: usize) -> usize {
    let (_, [single, crowd @ ..]) = accounts::<31>(8 * MIB);
    let (_others, mut held) = (crowd[0].charge(4 * MIB), crowd[0].charge(4 * MIB));
    let mut waiting: Vec<_> = crowd.iter().map(|account| queue(account, 3 * MIB, 0)).collect();
    let mut asked = None;
    for grants in 0..1000 {
        if grants == after_grants {
            asked = Some(queue(&single, bytes, 0));
        }
        drop(held);
        if asked.as_mut().is_some_and(|asked| asked.now_or_never().is_some()) {
            return grants - after_grants;
        }
        let granted = waiting.iter_mut().enumerate().find_map(|(at, next)| Some((at, next.now_or_never()?)));
        let (at, charge) = granted.expect("there is room for one");
        held = charge.expect("it was queued");
        waiting[at] = queue(&crowd[at], 3 * MIB, 0);
    }
    usize::MAX
}

#[test]
fn a_smaller_reservation_passes_a_crowd_and_a_larger_one_is_not_starved() {
    for after_grants in 0..100 {
        assert_eq!(grants_before(MIB + MIB / 4, after_grants), 0, "after {after_grants}");
        assert!(grants_before(4 * MIB, after_grants) <= 3 * 30, "after {after_grants}");
    }
}

#[test]
fn a_reservation_above_the_limit_is_granted_when_half_is_free() {
    let (_, [account]) = accounts(4 * MIB);
    let held = account.charge(3 * MIB);
    let mut huge = queue(&account, 100 * MIB, 0);
    drop(held);
    assert!((&mut huge).now_or_never().is_some());
}

#[test]
fn a_full_queue_refuses_the_connection_that_filled_it_first() {
    let (_, [greedy, polite]) = accounts(8 * MIB);
    let _held = greedy.charge(8 * MIB);
    let _flood: Vec<_> = (0..7).map(|_| queue(&greedy, MIB, MIB - CALL_BYTES)).collect();
    assert!(matches!(greedy.reserve(MIB, 0).now_or_never(), Some(Err(Exhausted))));
    queue(&polite, MIB, 0).now_or_never();
}

#[test]
fn waiting_calls_never_fill_the_window_of_their_connection() {
    let (_, [account]) = accounts(1024 * MIB);
    let _held = account.charge(1024 * MIB);
    let _flood: Vec<_> = (0..WAITING_BYTES / MIB).map(|_| queue(&account, MIB, MIB - CALL_BYTES)).collect();
    assert!(matches!(account.reserve(MIB, 0).now_or_never(), Some(Err(Exhausted))));
}

#[test]
fn only_stalled_connections_are_evicted_and_no_more_than_needed() {
    let (budget, [large, small, trickling, moving, working, waiting]) = accounts(10 * MIB);
    let download = |account: &Account, mib| account.charge_for(mib * MIB, Awaits::Download);
    let _stuck = (download(&large, 3), download(&small, 1));
    let (trickle, flow, _work) = (download(&trickling, 2), download(&moving, 2), working.charge(2 * MIB));
    let _wanted = queue(&waiting, 4 * MIB, 0);
    let mut evicted = Vec::new();
    for _ in 0..STALL_TICKS {
        assert!(evicted.is_empty());
        trickle.progress(100);
        flow.progress(MIB / 8);
        evicted = budget.ledger.lock().tick();
    }
    let ids: Vec<_> = evicted.iter().map(|connection| connection.id).collect();
    assert_eq!(ids, [large.0.1.id, trickling.0.1.id]);
}

#[test]
fn a_slow_stream_does_not_close_a_busy_connection() {
    let (budget, [busy, stuck]) = accounts(16 * MIB);
    let _held = (busy.charge_for(MIB / 8, Awaits::Download), busy.charge(15 * MIB));
    let _lists: Vec<_> = (0..10).map(|_| queue(&busy, 4 * MIB, 0)).collect();
    let evicted_ids = || -> Vec<u64> {
        let ticks = (0..STALL_TICKS).map(|_| budget.ledger.lock().tick());
        let last = ticks.fold(Vec::new(), |_, evicted| evicted);
        last.iter().map(|connection| connection.id).collect()
    };
    assert!(evicted_ids().is_empty());
    let _unread = stuck.charge_for(5 * MIB, Awaits::Download);
    assert_eq!(evicted_ids(), [stuck.0.1.id]);
}

#[test]
fn a_reader_that_has_resumed_once_is_given_more_time_in_a_long_queue() {
    let (budget, [slow, stuck, crowd @ ..]) = accounts::<10>(4 * MIB);
    let (reading, unread) =
        (slow.charge_for(2 * MIB, Awaits::Download), stuck.charge_for(2 * MIB, Awaits::Download));
    let _crowd: Vec<_> = crowd.iter().map(|account| queue(account, 2 * MIB, 0)).collect();
    let evicted_in =
        |ticks| (0..ticks).flat_map(|_| budget.ledger.lock().tick()).map(|to| to.id).collect::<HashSet<_>>();
    assert!(evicted_in(HASTY_STALL_TICKS - 1).is_empty());
    reading.progress(MIB / 4);
    assert_eq!(evicted_in(HASTY_STALL_TICKS), HashSet::from([stuck.0.1.id]));
    drop(unread);
    assert!(evicted_in(STALL_TICKS - HASTY_STALL_TICKS - 1).is_empty());
    assert_eq!(evicted_in(1), HashSet::from([slow.0.1.id]));
}

#[test]
fn reading_a_large_frame_is_progress_for_its_whole_response() {
    let (budget, [account]) = accounts(4 * MIB);
    let response = http::Response::new(Body::new("x".repeat(4 * MIB)));
    let response = account.charge(4 * MIB).sending(response, 4 * MIB, 0);
    let mut body = Outgoing::wrap(response, Some(account.clone())).into_body();
    let frame = body.frame().now_or_never().flatten().and_then(Result::ok);
    let mut data = frame.and_then(|frame| frame.into_data().ok()).expect("a frame");
    for _ in 0..STALL_TICKS {
        data.advance(MIB / 8);
        assert!(budget.ledger.lock().tick().is_empty());
    }
}

#[test]
fn small_frames_are_progress_for_the_response_that_they_were_translated_from() {
    let (budget, [account]) = accounts(2 * MIB);
    let (head, _source) = account.charge(0).sending(http::Response::default(), 4 * MIB, 0).into_parts();
    let piece = || Ok::<_, Status>(http_body::Frame::data(bytes::Bytes::from(vec![0; 32 << 10])));
    let pieces = http_body_util::StreamBody::new(futures::stream::repeat_with(piece));
    let mut body = Outgoing::wrap(http::Response::from_parts(head, Body::new(pieces)), Some(account));
    for _ in 0..STALL_TICKS {
        let frame = body.frame().now_or_never().flatten().and_then(Result::ok);
        frame.and_then(|frame| frame.into_data().ok()).expect("a frame").advance(32 << 10);
        assert!(budget.ledger.lock().tick().is_empty());
    }
}

#[test]
fn only_streams_of_connections_with_unsent_events_pause_and_only_for_other_streams() {
    let (_, [stuck, reading]) = accounts(2 * MIB);
    let stream = |account: &Account| account.pausing(Body::new("event".to_owned()));
    let _huge = stuck.charge_for(100 * MIB, Awaits::Download);
    let _event = stuck.charge_for(MIB, Awaits::Stream);
    assert!(stream(&stuck).frame().now_or_never().is_some());
    let events = stuck.charge_for(2 * MIB, Awaits::Stream);
    let mut paused = stream(&stuck);
    assert!(paused.frame().now_or_never().is_none());
    assert!(stream(&reading).frame().now_or_never().is_some());
    drop(events);
    assert!(paused.frame().now_or_never().is_some());
}

#[test]
fn a_newcomer_overtakes_a_crowd_of_stuck_clients() {
    let (budget, [polite, first, crowd @ ..]) = accounts::<50>(4 * MIB);
    let stuck = first.charge_for(4 * MIB, Awaits::Download);
    let _crowd: Vec<_> = crowd.iter().map(|account| queue(account, 2 * MIB, 0)).collect();
    let mut late = queue(&polite, 2 * MIB, 0);
    while budget.ledger.lock().tick().is_empty() {}
    drop(stuck);
    assert!((&mut late).now_or_never().is_some());
}

#[test]
fn a_producer_adds_to_the_charge_of_its_response() {
    let (budget, [account]) = accounts(16 * MIB);
    let charge = account.charge(0);
    let mut response = charge.clone().sending(http::Response::default(), 0, 2 * MIB);
    assert!(!charge.try_set_extra(15 * MIB) && charge.try_set_extra(14 * MIB));
    response.frame().now_or_never();
    assert_eq!(budget.used_bytes(), 16 * MIB);
    charge.set_extra(MIB);
    assert_eq!(budget.used_bytes(), 3 * MIB);
}

#[test]
fn producers_share_the_first_half_of_the_budget() {
    let (budget, [account]) = accounts(32 * MIB);
    let (first, second) = (account.charge(2 * MIB), account.charge(2 * MIB));
    assert_eq!(first.take_spare(8 * MIB), 8 * MIB);
    assert_eq!(second.take_spare(8 * MIB), 4 * MIB);
    assert_eq!(first.take_spare(16 * MIB), 8 * MIB);
    let _other = account.charge(10 * MIB);
    assert_eq!(second.take_spare(MIB), 0);
    assert_eq!(budget.used_bytes(), 22 * MIB);
}

#[test]
fn a_large_body_without_a_length_waits_and_a_small_one_does_not() {
    let (budget, [account]) = accounts(4 * MIB);
    let read = |chunks| {
        let chunk = || Ok::<_, Status>(http_body::Frame::data(bytes::Bytes::from(vec![0; 4 << 10])));
        let chunks = futures::stream::iter(std::iter::repeat_with(chunk).take(chunks));
        read_body(Body::new(http_body_util::StreamBody::new(chunks)), 2 * MIB, 3, Some(&account)).boxed()
    };
    let held = account.charge(4 * MIB);
    assert!(matches!(read(2).now_or_never(), Some(Ok(_))));
    let mut large = read(256);
    assert!((&mut large).now_or_never().is_none());
    drop(held);
    let (body, _charge) = large.now_or_never().expect("granted").expect("within the limit");
    assert_eq!((body.len(), budget.used_bytes()), (MIB, 3 * MIB + CALL_BYTES));
}

#[test]
fn bulk_responses_leave_room_for_other_calls_and_keep_their_order() {
    let (budget, [first, second, large, small]) = accounts(32 * MIB);
    let take_all =
        |account: &Account| std::iter::from_fn(|| account.try_reserve_bulk(MIB)).collect::<Vec<_>>();
    let (of_first, mut of_second) = (take_all(&first), take_all(&second));
    assert_eq!((of_first.len(), of_second.len()), (15, 6));
    let mut waiting = large.reserve_bulk(4 * MIB, 0).boxed();
    assert!((&mut waiting).now_or_never().is_none());
    assert!(large.try_reserve(8 * MIB).is_some());
    of_second.pop();
    assert!(small.try_reserve_bulk(MIB).is_none());
    drop((of_first, of_second));
    assert!(waiting.now_or_never().is_some());
    assert_eq!((budget.used_bytes(), take_all(&small).len()), (0, 15));
}

#[test]
fn responses_of_applied_writes_pass_waiting_lists_and_leave_room_too() {
    let (_, [first, second, waiter, writer]) = accounts(32 * MIB);
    let _lists = [first, second]
        .map(|account| std::iter::from_fn(|| account.try_reserve_bulk(MIB)).collect::<Vec<_>>());
    let mut waiting = waiter.reserve_bulk(MIB, 0).boxed();
    assert!((&mut waiting).now_or_never().is_none());
    let applied: Vec<_> = std::iter::from_fn(|| writer.try_reserve_applied(MIB)).collect();
    assert_eq!(applied.len(), 3);
    assert!(writer.try_reserve(4 * MIB).is_some());
}
