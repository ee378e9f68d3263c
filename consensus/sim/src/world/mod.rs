//! The simulated cluster and its event loop.
//!
//! Events wait in a queue ordered by simulated time. A step takes the next event, runs the member
//! concerned, and queues the resulting events. All times are in milliseconds of true time; only a member's
//! own clock drifts. Each start of a member begins a new *incarnation*, and a crash drops the events of the
//! old one.
//!
//! A *drill* is a fixed scenario that replaces the random faults, to reach a state that they seldom reach.

mod busy_drill;
mod drill;
mod faults;
mod finish;
mod network;
mod promotion;
mod removal;
mod replacement;
mod replacement_drill;

use crate::counts::Seen;
use crate::machine::Check;
use crate::member::{Env, Factories, Member, Process, RaftThread};
use crate::oracle::Oracle;
use crate::plan::{Plan, TICK_MS};
use crate::random::{Random, mix};
use oxetcd_consensus::{SnapError, WalError, raftpb::Message, replica::Input};
use std::collections::{BTreeMap, BTreeSet};
use std::{cell::RefCell, fmt, rc::Rc};

/// The most by which two conversions of one deadline to the true time differ.
const ROUNDING_MS: u64 = 2;

/// A scheduled event. An event with an `incarnation` is ignored if that process of the member has ended.
#[derive(Debug)]
pub(crate) enum Event {
    Tick {
        id: u64,
        incarnation: u64,
    },
    /// The replica has asked for a round before its next tick.
    Wake {
        id: u64,
    },
    /// Member `id` has lost the streams of `peer`, which refuses a new connection.
    Refused {
        id: u64,
        incarnation: u64,
        peer: u64,
    },
    Deliver(Box<Message>),
    /// Reports the result of a send to the sender.
    Notice {
        id: u64,
        incarnation: u64,
        input: Input<u64>,
    },
    Synced {
        id: u64,
        incarnation: u64,
    },
    Apply {
        id: u64,
        incarnation: u64,
    },
    Start {
        id: u64,
    },
    /// A removed member that was switched off starts again.
    Return {
        id: u64,
    },
    Client,
    Fault,
    Heal,
    /// Starts added members and stops removed ones.
    Operate,
}

/// The requests and faults of a scripted run so far, one line each. It is shared, so that it outlives a
/// panic.
pub(crate) type Story = Rc<RefCell<Vec<String>>>;

/// A cluster and its simulated environment.
pub(crate) struct World {
    pub(crate) plan: Plan,
    pub(crate) random: Random,
    pub(crate) oracle: Oracle,
    pub(crate) members: BTreeMap<u64, Member>,
    /// The removed members that do not restart by themselves.
    switched_off: BTreeMap<u64, Member>,
    /// What happens to each removed member.
    fates: BTreeMap<u64, removal::Fate>,
    /// Links that are cut, by sender and receiver.
    pub(crate) cut: BTreeSet<(u64, u64)>,
    /// Loses certain messages, in the drill of a promotion.
    promotion: Option<promotion::Promotion>,
    /// Sheds its appends, in the drill of a busy follower.
    busy_follower: Option<busy_drill::BusyFollower>,
    /// When the last message over a link arrives.
    pub(crate) arrivals: BTreeMap<(u64, u64), u64>,
    /// The answers to ReadIndex requests, by receiver and request id.
    read_answers: BTreeMap<(u64, Vec<u8>), Message>,
    /// The last ReadIndex request that each member got, and the acknowledgements of leadership since.
    read_rounds: BTreeMap<u64, Vec<Message>>,
    pub(crate) now: u64,
    pub(crate) steps: u64,
    /// The faults have ended.
    pub(crate) healed: bool,
    /// A digest of all events so far, which shows whether two runs were the same.
    pub(crate) trace: u64,
    pub(crate) verbose: bool,
    /// `Some` if a script makes the requests and faults, instead of the world's own random events.
    pub(crate) story: Option<Story>,
    /// The id of the next member that is added.
    pub(crate) next_id: u64,
    /// The id of the latest request. Ids are unique in the whole cluster.
    last_id: u64,
    factories: Factories,
    /// By time, then in order of scheduling.
    events: BTreeMap<(u64, u64), Event>,
    sequence: u64,
    pub(crate) outbox: Vec<Message>,
}

impl World {
    pub(crate) fn new(plan: Plan, random: Random, factories: Factories) -> Check<World> {
        let initial_members = plan.initial_members;
        let mut world = World {
            plan,
            random,
            oracle: Oracle::default(),
            members: BTreeMap::new(),
            switched_off: BTreeMap::new(),
            fates: BTreeMap::new(),
            cut: BTreeSet::new(),
            promotion: None,
            busy_follower: None,
            arrivals: BTreeMap::new(),
            read_answers: BTreeMap::new(),
            read_rounds: BTreeMap::new(),
            now: 0,
            steps: 0,
            healed: false,
            trace: 0,
            verbose: false,
            story: None,
            next_id: initial_members + 1,
            last_id: 0,
            factories,
            events: BTreeMap::new(),
            sequence: 0,
            outbox: Vec::new(),
        };
        for id in 1..=initial_members {
            world.members.insert(id, Member::new(id, &world.plan)?);
            let delay = world.random.below(TICK_MS);
            world.after(delay, Event::Start { id });
        }
        world.after(1, Event::Client);
        world.after(world.plan.fault_every, Event::Fault);
        world.after(TICK_MS, Event::Operate);
        Ok(world)
    }

    /// Schedules an event after `delay`.
    pub(crate) fn after(&mut self, delay: u64, event: Event) {
        self.sequence += 1;
        self.events.insert((self.now + delay, self.sequence), event);
    }

    /// Adds a request or a fault to the story, and to the verbose output.
    pub(crate) fn note(&self, what: fmt::Arguments<'_>) {
        if self.verbose {
            eprintln!("  {what}");
        }
        if let Some(story) = &self.story {
            story.borrow_mut().push(format!("at {} ms, {what}", self.now));
        }
    }

    /// Runs the next event.
    pub(crate) fn step(&mut self) -> Check {
        let ((time, _), event) = self.events.pop_first().ok_or("nothing will ever happen again")?;
        self.now = time;
        self.steps += 1;
        self.trace = mix(mix(self.trace, time), self.oracle.digest());
        if self.verbose {
            eprintln!("{} at {time}: {}", self.steps, describe(&event));
        }
        if let Some(id) = self.paused_member(&event) {
            let wait = self.members.get(&id).map_or(0, |member| member.paused_until - time);
            self.after(wait, event);
            return Ok(());
        }
        self.dispatch(event)
    }

    /// The id of the member that `event` is for, if that member is paused and the event must therefore wait.
    fn paused_member(&self, event: &Event) -> Option<u64> {
        let id = match event {
            Event::Tick { id, .. }
            | Event::Wake { id }
            | Event::Refused { id, .. }
            | Event::Notice { id, .. }
            | Event::Synced { id, .. }
            | Event::Apply { id, .. } => *id,
            Event::Deliver(message) => message.to(),
            Event::Start { .. }
            | Event::Return { .. }
            | Event::Client
            | Event::Fault
            | Event::Heal
            | Event::Operate => return None,
        };
        self.members.get(&id).filter(|member| member.paused_until > self.now).map(|_| id)
    }

    fn dispatch(&mut self, event: Event) -> Check {
        match event {
            Event::Tick { id, incarnation } if self.is_running(id, incarnation) => self.tick(id, incarnation),
            Event::Synced { id, incarnation } if self.is_running(id, incarnation) => {
                self.run(id, |process, _| process.sync())
            }
            Event::Apply { id, incarnation } if self.is_running(id, incarnation) => {
                self.run(id, |process, env| {
                    process.is_apply_scheduled = false;
                    process.apply(env.random.between(1, 20) as usize, env)
                })
            }
            Event::Notice { id, incarnation, input } if self.is_running(id, incarnation) => {
                self.send_input(id, input)
            }
            Event::Refused { id, incarnation, peer } if self.is_running(id, incarnation) => {
                self.run(id, |process, _| {
                    process.refusals.push(peer);
                    Ok(())
                })
            }
            Event::Wake { id } => self.run(id, |_, _| Ok(())),
            Event::Tick { .. }
            | Event::Refused { .. }
            | Event::Synced { .. }
            | Event::Apply { .. }
            | Event::Notice { .. } => Ok(()),
            Event::Deliver(message) => self.deliver(*message),
            Event::Start { id } => self.start(id),
            Event::Return { id } => {
                self.bring_back(id);
                Ok(())
            }
            Event::Client | Event::Fault if self.story.is_some() => Ok(()),
            Event::Client => {
                if !self.healed {
                    self.after(self.plan.client_every, Event::Client);
                }
                self.client()
            }
            Event::Fault => self.fault(),
            Event::Heal => {
                self.cut.clear();
                Ok(())
            }
            Event::Operate => {
                self.after(TICK_MS, Event::Operate);
                self.operate()
            }
        }
    }

    /// Whether this incarnation of the member `id` is still running.
    pub(crate) fn is_running(&self, id: u64, incarnation: u64) -> bool {
        self.members
            .get(&id)
            .is_some_and(|member| member.incarnation == incarnation && member.process.is_some())
    }

    fn process(&self, id: u64) -> Option<&Process> {
        self.members.get(&id)?.process.as_ref()
    }

    fn process_mut(&mut self, id: u64) -> Option<&mut Process> {
        self.members.get_mut(&id)?.process.as_mut()
    }

    /// Calls `what` with the member `id` and its environment. Does nothing if there is no such member.
    fn with_member(
        &mut self,
        id: u64,
        what: impl FnOnce(&mut Member, &Factories, &mut Env<'_>) -> Check,
    ) -> Check {
        let Some(member) = self.members.get_mut(&id) else { return Ok(()) };
        let mut env = Env {
            plan: &self.plan,
            random: &mut self.random,
            oracle: &mut self.oracle,
            outbox: &mut self.outbox,
            last_id: &mut self.last_id,
            now: self.now,
            clock: member.clock.at(self.now),
            healed: self.healed,
            fast_disk: self.plan.sync_time == 0 && member.disk_hangs_until <= self.now,
        };
        what(member, &self.factories, &mut env)
    }

    /// Runs an action on a running member, and then the resulting work.
    fn run(&mut self, id: u64, what: impl FnOnce(&mut Process, &mut Env<'_>) -> Check) -> Check {
        let done = self.with_member(id, |member, _, env| match &mut member.process {
            Some(process) => what(process, env).and_then(|()| process.work(env)),
            None => Ok(()),
        });
        self.route(id);
        let Err(error) = done else {
            self.schedule(id);
            self.schedule_wake(id);
            return Ok(());
        };
        if self.members[&id].disk_may_fail && (error.is::<WalError>() || error.is::<SnapError>()) {
            self.oracle.counts.see(Seen::DiskFailure);
            return self.crash(id);
        }
        Err(format!("member {id}: {error}").into())
    }

    /// Schedules one sync event and one apply event, if there is such work.
    fn schedule(&mut self, id: u64) {
        let Some(member) = self.members.get_mut(&id) else { return };
        let incarnation = member.incarnation;
        let hang = member.disk_hangs_until.saturating_sub(self.now);
        let Some(process) = &mut member.process else { return };
        let sync =
            process.raft == RaftThread::Syncing && !std::mem::replace(&mut process.is_sync_scheduled, true);
        let apply = !process.queue.is_empty() && !std::mem::replace(&mut process.is_apply_scheduled, true);
        if sync {
            let delay = self.random.between(1, self.slowest(self.plan.sync_time));
            self.after(hang + delay, Event::Synced { id, incarnation });
        }
        if apply {
            let delay = self.random.between(1, self.slowest(self.plan.apply_time));
            self.after(delay, Event::Apply { id, incarnation });
        }
    }

    /// Schedules a round at an idle replica's deadline, unless one comes by then.
    fn schedule_wake(&mut self, id: u64) {
        let now = self.now;
        let Some(delay) = self.time_to_deadline(id) else { return };
        let Some(process) = self.process_mut(id).filter(|process| process.raft == RaftThread::Idle) else {
            return;
        };
        let next_round_at = if process.wake_at > now { process.wake_at } else { process.tick_at };
        if now + delay + ROUNDING_MS < next_round_at {
            process.wake_at = now + delay;
            self.after(delay, Event::Wake { id });
        }
    }

    /// The true time until the deadline of a running member's replica.
    fn time_to_deadline(&self, id: u64) -> Option<u64> {
        let deadline_ms = self.process(id)?.replica.deadline().as_nanos().div_ceil(1_000_000) as u64;
        let clock = &self.members[&id].clock;
        Some((deadline_ms.saturating_sub(clock.at(self.now)) * clock.tick_time).div_ceil(TICK_MS))
    }

    /// The upper bound of a random delay: `time`, but at most 10 ms once the faults have ended.
    fn slowest(&self, time: u64) -> u64 {
        if self.healed { time.clamp(1, 10) } else { time.max(1) }
    }

    /// Gives a replica an input, which is processed at once or batched with the next.
    fn send_input(&mut self, id: u64, input: Input<u64>) -> Check {
        let Some(process) = self.process_mut(id) else {
            return Ok(());
        };
        process.inbox.push_back(input);
        if self.random.chance(self.plan.batching) { Ok(()) } else { self.run(id, |_, _| Ok(())) }
    }

    /// Ticks a member, and schedules its next tick for the deadline of its replica.
    fn tick(&mut self, id: u64, incarnation: u64) -> Check {
        self.run(id, Process::tick)?;
        let Some(left) = self.time_to_deadline(id) else { return Ok(()) };
        // A replica past its deadline is blocked on its disk or state machine. It ticks when it resumes.
        let delay = if left == 0 { self.members[&id].clock.tick_time } else { left };
        let tick_at = self.now + delay;
        if let Some(process) = self.process_mut(id) {
            process.tick_at = tick_at;
        }
        self.after(delay, Event::Tick { id, incarnation });
        Ok(())
    }

    /// Starts a member from its disk, unless it is running or was switched off.
    fn start(&mut self, id: u64) -> Check {
        if self.members.get(&id).is_none_or(|member| member.process.is_some()) {
            return Ok(());
        }
        self.with_member(id, Member::start).map_err(|error| format!("member {id} cannot start: {error}"))?;
        self.tick(id, self.members[&id].incarnation)
    }

    /// Crashes a member, which stays down.
    fn stop(&mut self, id: u64) -> Check {
        self.with_member(id, |member, _, env| member.crash(env.random))
    }

    /// Crashes a member, and schedules its restart.
    fn crash(&mut self, id: u64) -> Check {
        self.stop(id)?;
        self.oracle.counts.see(Seen::Crash);
        let delay = self.random.between(1, self.plan.down_time);
        self.after(delay, Event::Start { id });
        Ok(())
    }

    /// The ids of the running members.
    fn up(&self) -> Vec<u64> {
        self.members.values().filter(|member| member.process.is_some()).map(|member| member.id).collect()
    }

    /// Lets a client of a random running member make a request.
    pub(crate) fn client(&mut self) -> Check {
        let mut up = self.up();
        up.retain(|id| self.members[id].paused_until <= self.now);
        let Some(id) = self.random.pick(&up).filter(|_| !self.healed) else { return Ok(()) };
        self.note(format_args!("a client of member {id} makes a request"));
        let story = self.story.clone();
        let command_prefix = self.factories.command_prefix;
        self.run(id, |process, env| {
            process.call(env, |machine, context| {
                machine.request(context)?;
                if let Some(story) = story {
                    let calls: Vec<_> =
                        context.calls.iter().map(|call| call.describe(command_prefix)).collect();
                    *story.borrow_mut().last_mut().expect("was just noted") +=
                        &format!(": {}", calls.join(", "));
                }
                Ok(())
            })
        })?;
        self.replay_read_round(id)
    }
}

/// A short description of an event.
fn describe(event: &Event) -> String {
    let Event::Deliver(message) = event else { return format!("{event:?}") };
    let entries: Vec<_> = message.entries.iter().map(|entry| (entry.term(), entry.index())).collect();
    let snapshot = message.snapshot.as_ref().and_then(|snapshot| snapshot.metadata.as_ref());
    format!(
        "{:?} {}->{} term {} at {} of {} commit {}{} {entries:?} {:?}",
        message.r#type(),
        message.from(),
        message.to(),
        message.term(),
        message.index(),
        message.log_term(),
        message.commit(),
        if message.reject() { " rejected" } else { "" },
        snapshot.map(|metadata| (metadata.term(), metadata.index()))
    )
}
