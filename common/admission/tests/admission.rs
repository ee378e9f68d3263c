//! The rules of admission, without sockets or clocks.

use futures::{FutureExt, future::BoxFuture};
use oxetcd_admission::{Account, ClientId, FairQueue, Memory, Pool, Reservation, Threads};
use proptest::prelude::*;
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    task::{Context, Waker},
};

const MIB: usize = 1 << 20;
const MAX_COST: u64 = 100;

fn push<T>(queue: &mut FairQueue<T>, client: usize, cost: u64, item: T) {
    let ticket = queue.ticket(ClientId::of(client));
    queue.push(ticket, cost, item);
}

proptest! {
    #[test]
    fn every_item_leaves_once_and_in_its_clients_order(steps in prop::collection::vec((0..3, 0..4usize, 0..MAX_COST), 0..300)) {
        let mut queue = FairQueue::default();
let mut model = BTreeMap::<usize, VecDeque<_>>::new();
        for (number, (kind, client, cost)) in steps.into_iter().enumerate() {
            let lane = model.entry(client).or_default();
            if kind == 0 {
                let ticket = queue.ticket(ClientId::of(client));
                queue.push(ticket, cost, (client, number));
                lane.push_back((ticket, number));
            } else if kind == 1 && let Some((ticket, number)) = lane.remove(cost as usize % 3) {
                prop_assert_eq!(queue.remove(ticket), Some((client, number)));
                prop_assert_eq!(queue.remove(ticket), None);
            } else if let Some((_, (client, number))) = queue.pop() {
                prop_assert_eq!(model.get_mut(&client).and_then(VecDeque::pop_front).map(|item| item.1), Some(number));
            }
            prop_assert_eq!(queue.is_empty(), model.values().all(VecDeque::is_empty));
            prop_assert_eq!(queue.is_waiting(ClientId::of(client)), !model[&client].is_empty());
        }
    }

    #[test]
    fn clients_that_keep_waiting_get_equal_service(lanes in prop::collection::vec(prop::collection::vec(1..=MAX_COST, 1..80), 2..6)) {
        let mut queue = FairQueue::default();
        for (client, costs) in lanes.iter().enumerate() {
            for cost in costs {
push(&mut queue, client, *cost, client);
}
        }
        let mut served = vec![0; lanes.len()];
        while let Some((cost, client)) = queue.pop() {
            served[client] += cost;
            for other in (0..lanes.len()).filter(|other| queue.is_waiting(ClientId::of(other))) {
                prop_assert!(served[client] <= served[other] + MAX_COST, "{served:?}");
            }
        }
    }

    #[test]
    fn new_clients_starve_nobody(own_cost in 1..=MAX_COST, costs in prop::collection::vec(1..=MAX_COST, 1000)) {
        let mut queue = FairQueue::default();
        push(&mut queue, 0, own_cost, true);
        let mut passed = 0;
        for (client, cost) in costs.into_iter().enumerate() {
            push(&mut queue, client + 1, cost, false);
            match queue.pop() {
                Some((cost, false)) => passed += cost,
                _ => return Ok(()),
            }
            prop_assert!(passed <= 4 * own_cost + MAX_COST);
        }
        prop_assert!(false, "never served");
    }
}

#[test]
fn light_client_overtakes_busy_clients_charged_after_service() {
    let mut queue = FairQueue::default();
    for client in 0..40 {
        push(&mut queue, client, 0, client);
    }
    let mut waits = Vec::new();
    for turn in 0..1000 {
        let (_, client) = queue.pop().unwrap();
        queue.charge(ClientId::of(client), if client == 99 { 1 } else { MAX_COST });
        match client {
            99 => waits.push(turn % 100),
            _ => push(&mut queue, client, 0, client),
        }
        if turn % 100 == 99 {
            push(&mut queue, 99, 0, 99);
        }
    }
    assert!(waits.len() == 9 && waits.iter().all(|turns| *turns <= 3), "{waits:?}");
}

#[test]
fn cancelled_waiter_releases_queue_slot_and_permits() {
    let pool = Pool::new(2);
    let client = ClientId::of(0);
    let held = pool.try_acquire(client, 2).unwrap();
    let mut waiters: Vec<_> = (0..3).map(|_| pool.acquire(client, 2).boxed()).collect();
    assert!(waiters.iter_mut().all(|waiter| waiter.now_or_never().is_none()));
    drop((waiters.remove(0), held));
    drop(waiters.remove(0));
    assert!(waiters.remove(0).now_or_never().is_some());
    assert_eq!(pool.used(), 0);
}

#[test]
fn long_read_yields_to_another_client_and_resumes() {
    let threads = Threads::new(1, 1);
    let mut long = threads.turn(ClientId::of("long")).now_or_never().unwrap();
    let mut own = threads.turn(ClientId::of("long")).boxed();
    let mut short = threads.turn(ClientId::of("short")).boxed();
    assert!((&mut own).now_or_never().is_none() && (&mut short).now_or_never().is_none());
    std::thread::scope(|scope| {
        let other = scope.spawn(move || {
            while (&mut short).now_or_never().is_none() {
                std::thread::yield_now();
            }
        });
        while !other.is_finished() {
            long.yield_if_due();
        }
    });
    assert!((&mut own).now_or_never().is_none(), "its client begins no other");
    drop(long);
    assert!(own.now_or_never().is_some());
}

fn accounts<const N: usize>(limit_bytes: usize) -> (Arc<Memory>, [Arc<Account>; N]) {
    let memory = Memory::new(limit_bytes, |_, _| {});
    let accounts = std::array::from_fn(|_| memory.open(None, usize::MAX));
    (memory, accounts)
}

fn waiting(account: &Arc<Account>, bytes: usize, idle_bytes: usize) -> BoxFuture<'_, Reservation> {
    let mut reservation = account.reserve(bytes, idle_bytes).map(Result::unwrap).boxed();
    assert!((&mut reservation).now_or_never().is_none(), "it waits");
    reservation
}

fn unread(account: &Arc<Account>, bytes: usize) -> Reservation {
    let mut reservation = account.charge(bytes);
    reservation.set_awaits_client(true);
    reservation
}

fn is_closed(account: &Account) -> bool {
    account.poll_closed(&Context::from_waker(Waker::noop())).is_ready()
}

#[test]
fn lone_call_is_admitted_at_any_size() {
    let (memory, [account]) = accounts(MIB);
    assert!(account.try_reserve(100 * MIB).is_some());
    assert_eq!(memory.used_bytes(), 0);
}

#[test]
fn connections_share_memory_fairly_and_small_calls_bypass_large() {
    let (memory, [greedy, polite]) = accounts(4 * MIB);
    let mut held: Vec<_> = (0..4).map(|_| greedy.charge(MIB)).collect();
    let mut flood: Vec<_> = (0..100).map(|_| waiting(&greedy, MIB, 0)).collect();
    let mut small: Vec<_> = std::iter::from_fn(|| greedy.try_reserve(32 << 10)).take(100).collect();
    assert_eq!(small.len(), 8);
    assert!(polite.try_reserve(32 << 10).is_some());
    let next = waiting(&greedy, 32 << 10, 0);
    small.clear();
    assert!(next.now_or_never().is_some());

    let mut modest = waiting(&polite, MIB, 0);
    held.truncate(2);
    let granted: Vec<_> = flood.iter_mut().filter_map(FutureExt::now_or_never).collect();
    assert_eq!(granted.len(), 1);
    assert!((&mut modest).now_or_never().is_some());
    drop((held, granted, flood, modest));
    assert_eq!(memory.used_bytes(), 0);
}

#[test]
fn medium_calls_bypass_queued_large_ones_up_to_a_limit() {
    let (memory, [crowd, light]) = accounts(32 * MIB);
    let _stuck = unread(&crowd, 32 * MIB);
    let _crowd: Vec<_> = (0..100).map(|_| waiting(&crowd, MIB, 0)).collect();
    assert!((0..1000).all(|_| light.try_reserve(100_000).is_some()));
    let mut held: Vec<_> = std::iter::from_fn(|| light.try_reserve(MIB / 2)).take(100).collect();
    assert_eq!(memory.used_bytes(), 36 * MIB);
    let next = waiting(&light, MIB / 2, 0);
    held.pop();
    assert!(next.now_or_never().is_some());
}

#[test]
fn calls_are_refused_once_the_waiting_ones_hold_more_than_the_limit() {
    let (_memory, [writer, reader]) = accounts(4 * MIB);
    let _full = writer.charge(4 * MIB);
    let _waiting: Vec<_> = (0..5).map(|_| waiting(&writer, MIB, MIB)).collect();
    assert!(matches!(writer.reserve(MIB, MIB).now_or_never(), Some(Err(_))));
    drop(waiting(&reader, MIB, 4 << 10));
    assert!(writer.wait(MIB, MIB).now_or_never().is_none(), "a call that has begun waits");
}

#[test]
fn only_stalled_connections_are_closed_and_only_as_many_as_a_waiter_needs() {
    let (memory, [large, small, slow, served, waiter]) = accounts(16 * MIB);
    let _held =
        [unread(&large, 5 * MIB), unread(&small, 4 * MIB), unread(&slow, 3 * MIB), served.charge(6 * MIB)];
    let moving = unread(&slow, 0);
    let pass = |intervals| {
        for _ in 0..intervals {
            moving.progress();
            memory.close_stalled();
        }
        [&large, &small, &slow, &served].map(|account| is_closed(account))
    };
    let early = waiting(&waiter, 8 * MIB, 0);
    assert_eq!(pass(10), [false; 4], "less than ten whole intervals");
    drop(early);
    assert_eq!(pass(100), [false; 4], "nobody waits");
    let _waiting = waiting(&waiter, 8 * MIB, 0);
    assert_eq!(pass(5), [true, false, false, false]);
}

#[test]
fn a_stalled_connection_stays_while_the_others_can_make_room() {
    let (memory, [stalled, busy]) = accounts(16 * MIB);
    let _held = [unread(&stalled, 14 * MIB), busy.charge(2 * MIB)];
    let _waiting = [(); 10].map(|()| waiting(&busy, 2 * MIB, 0));
    for _ in 0..100 {
        memory.close_stalled();
    }
    assert!(!is_closed(&stalled));
}

fn is_reset(account: &Account) -> bool {
    account.poll_reset(&Context::from_waker(Waker::noop())).is_ready()
}

fn unread_response(connection: &Account, bytes: usize) -> Reservation {
    let call = connection.for_call();
    call.note_response();
    unread(&call, bytes)
}

#[test]
fn stalled_response_is_reset_before_its_busy_connection_is_closed() {
    let (memory, [busy, waiter]) = accounts(16 * MIB);
    let stuck = unread_response(&busy, 16 * MIB);
    let _waiting = waiting(&waiter, 8 * MIB, 0);
    let pass = |intervals| {
        for _ in 0..intervals {
            busy.note_input();
            unread_response(&busy, 0).written();
            memory.close_stalled();
        }
        (is_reset(stuck.account()), is_closed(&busy))
    };
    assert_eq!(pass(10), (false, false));
    assert_eq!(pass(5), (true, false));
    assert_eq!(pass(10), (true, true));
}

#[test]
fn calls_that_wait_for_their_turn_on_a_slow_link_are_not_stalled() {
    let (memory, [slow, waiter]) = accounts(16 * MIB);
    let first = unread_response(&slow, MIB);
    let behind = [unread_response(&slow, 16 * MIB), unread(&slow.for_call(), 16 * MIB)];
    let _waiting = waiting(&waiter, 8 * MIB, 0);
    for _ in 0..100 {
        first.written();
        memory.close_stalled();
    }
    assert!(!is_closed(&slow) && !behind.iter().any(|call| is_reset(call.account())));
}

#[test]
fn stalled_call_is_reset_unless_client_prefers_connection_close() {
    for prefers_close in [false, true] {
        let (memory, [silent, waiter]) = accounts(16 * MIB);
        let _idle = silent.for_call();
        let stuck = unread_response(&silent, 16 * MIB);
        if prefers_close {
            stuck.account().prefer_close();
        }
        let _waiting = waiting(&waiter, 8 * MIB, 0);
        for _ in 0..11 {
            memory.close_stalled();
        }
        assert_eq!((is_closed(&silent), is_reset(stuck.account())), (prefers_close, !prefers_close));
    }
}

#[test]
fn only_the_stalled_holder_of_an_assembled_message_is_closed_for_the_next_one() {
    let (memory, [holder, waiter]) = accounts(16 * MIB);
    // Both have begun a message, whose source waits for them.
    let _sources = [&holder, &waiter].map(|watcher| {
        watcher.mark_as_watch();
        unread(watcher, 0)
    });
    let held = holder.wait_to_assemble(100 * MIB).now_or_never().expect("a lone message of any size");
    assert!(holder.try_reserve(16 * MIB).is_some(), "its source can go on");
    let mut next = waiter.wait_to_assemble(MIB).boxed();
    assert!((&mut next).now_or_never().is_none(), "it waits");
    for _ in 0..20 {
        memory.close_stalled();
    }
    assert_eq!([is_closed(&holder), is_closed(&waiter)], [true, false]);
    drop(held);
    assert!(next.now_or_never().is_some());
}

#[test]
fn stalled_watchers_block_no_call_and_close_only_over_unshared_events() {
    let (memory, [caller, first, second]) = accounts(16 * MIB);
    let _held = [&first, &second].map(|watcher| {
        watcher.mark_as_watch();
        watcher.set_event_bytes(100 * MIB);
        unread(watcher, 8 * MIB)
    });
    assert!(memory.used_bytes() == 0 && caller.try_reserve(8 * MIB).is_some());
    for (event_bytes, expected) in [(100 * MIB, [false, false]), (200 * MIB, [true, false])] {
        memory.set_event_bytes(event_bytes);
        for _ in 0..20 {
            memory.close_stalled();
        }
        assert_eq!([is_closed(&first), is_closed(&second)], expected);
    }
}

#[test]
fn a_users_connections_share_one_turn_and_crowd_out_no_other_user() {
    let (memory, accounts) = accounts::<7>(4 * MIB);
    let (modest, greedy) = accounts.split_first().unwrap();
    modest.connection().set_user(&"modest".into());
    for account in greedy {
        account.connection().set_user(&"greedy".into());
    }
    let mut held: Vec<_> = (0..4).map(|_| greedy[0].charge(MIB)).collect();
    let mut flood: Vec<_> = greedy[..5].iter().map(|account| waiting(account, MIB, MIB)).collect();
    assert!(matches!(greedy[5].reserve(MIB, MIB).now_or_never(), Some(Err(_))));
    let mut own = [waiting(modest, MIB, MIB), waiting(modest, MIB, MIB)];
    assert!(matches!(modest.reserve(MIB, MIB).now_or_never(), Some(Err(_))), "it is beyond its own share");

    held.clear();
    let granted: Vec<_> = own.iter_mut().filter_map(FutureExt::now_or_never).collect();
    let others: Vec<_> = flood.iter_mut().filter_map(FutureExt::now_or_never).collect();
    assert_eq!([granted.len(), others.len()], [2, 2]);
    assert_eq!(memory.connections().len(), 7);
}
