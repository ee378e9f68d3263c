//! The server's state machine, write buffer and watch hub as a machine of the simulator.

use crate::{
    clients::{Clients, Flaw, Purpose},
    engine::{Lossy, export},
    lease_host::{Host, is_official},
    leases::Leases,
    order::{Published, Saving},
    watchers::Watcher,
};
use bytes::Bytes;
use oxetcd_api::etcdserverpb::RangeRequest;
use oxetcd_consensus::raftpb::{ConfChange, ConfChangeType, ConfState, Entry};
use oxetcd_lease::LeaseConfig;
use oxetcd_machine::{Machine, MemberChange, MemberId, Response};
use oxetcd_mvcc::Progress;
use oxetcd_node::protocol::{self, DecidedChange, Payload, apply, snapshots::Snapshots};
use oxetcd_sim::{Check, Command, Context, Random, mix, mix_bytes};
use oxetcd_storage::{Buffer, Durability, Table};
use oxetcd_watch::CatchUp;
use std::{cell::RefCell, collections::BTreeMap, rc::Rc, sync::Arc};

const LEASES: LeaseConfig =
    LeaseConfig { min_ttl_s: 1, revokes_per_s: 10_000, retry_ms: 500, checkpoint_ms: 700 };
/// Entries between two comparisons of the whole state.
const HASH_EVERY: u64 = 32;

pub(crate) fn open_machine(engine: &Arc<Lossy>) -> Check<(Machine, Option<oxetcd_mvcc::Compaction>)> {
    Ok(Machine::open(Arc::new(Buffer::new(engine.clone())), LEASES, oxetcd_mvcc::Store::open)?)
}

pub(crate) struct Member {
    clients: Rc<RefCell<Clients>>,
    engine: Arc<Lossy>,
    shared: Published,
    snapshots: Snapshots,
    watcher: Option<Watcher>,
    leases: Leases,
    purposes: BTreeMap<u64, Purpose>,
}

impl Member {
    pub(crate) fn new(clients: Rc<RefCell<Clients>>) -> Check<Member> {
        Member::open(clients, Arc::default())
    }

    fn open(clients: Rc<RefCell<Clients>>, engine: Arc<Lossy>) -> Check<Member> {
        let shared = Published::new(open_machine(&engine)?);
        let leases = Leases::new(Host::new(shared.machine.clone(), clients.borrow().flaw));
        let snapshots = Snapshots { index: 0, interval: 1, is_outdated: false, is_engine_volatile: false };
        Ok(Member { clients, engine, shared, snapshots, watcher: None, leases, purposes: BTreeMap::new() })
    }

    fn turn(&self, mut entry: protocol::Entry, flaw: Option<Flaw>) -> Check {
        if flaw == Some(Flaw::TrustAllCheckpoints) && is_official(entry.term) {
            // The machine does not learn that there was such a leader.
            entry.term -= 1;
        }
        Ok(apply::batch(&self.shared, &self.shared.machine.load(), &mut [entry].into_iter(), || ())?)
    }

    fn check_keys(&self) -> Check {
        let machine = self.shared.machine.load();
        let mut clients = self.clients.borrow_mut();
        let found = machine.store().range(&RangeRequest::prefix(""))?.to_message()?.kvs;
        clients.see("ranges");
        match clients.model_at(machine.applied()?.index).keys.values().eq(&found) {
            true => Ok(()),
            false => Err(format!("a range differs from the model: {found:?}").into()),
        }
    }

    /// Compares HashKV, the v2 tree, and the tables that no compaction in the background touches.
    fn check_hash(&self) -> Check {
        let machine = self.shared.machine.load();
        let mut clients = self.clients.borrow_mut();
        let tables = export(machine.buffer(), |table| !matches!(table, Table::Key | Table::Meta))?;
        let hash = mix_bytes(machine.store().hash_kv(0)?.0.hash.into(), &tables);
        let tree = machine.v2().lock().get("/1", true, 0).map(|event| event.node).ok();
        let index = machine.applied()?.index;
        let hash = mix_bytes(hash, format!("{tree:?}").as_bytes());
        clients.see("hashes");
        match *clients.hashes.entry(index).or_insert(hash) == hash {
            true => Ok(()),
            false => Err(format!("hashes differ at index {index}").into()),
        }
    }
}

impl oxetcd_sim::Machine for Member {
    fn request(&mut self, context: &mut Context<'_>) -> Check {
        let machine = self.shared.machine.load();
        let clients = &mut *self.clients.borrow_mut();
        if context.random.chance(300) {
            self.leases.keep_alive(clients, context)?;
        }
        match context.random.below(16) {
            0 => {
                let gone = self.watcher.replace(Watcher::open(&self.shared.hub, clients));
                clients.resuming.extend(gone.map(|watcher| watcher.next));
            }
            1..=4 => drop(context.read()),
            _ => {
                let (data, purpose) = clients.write(machine.applied()?.index, context);
                let id = context.propose(data);
                self.purposes.extend(purpose.map(|purpose| (id, purpose)));
            }
        }
        clients.promises.check(context.true_ms)
    }

    fn apply(&mut self, Command { index, term, data, awaited }: Command, context: &mut Context<'_>) -> Check {
        let machine = self.shared.machine.load();
        let mut clients = self.clients.borrow_mut();
        let (revision, succeeds) =
            clients.expect((index, term), &data, machine.auth().is_enabled(), context.true_ms);
        (self.shared.now_ms, self.shared.is_awaited) = (context.clock_ms, awaited.is_some());
        self.turn(protocol::Entry { index, term, payload: Payload::Data(data) }, clients.flaw)?;
        let outcome = self.shared.responses.get_mut().pop().unwrap_or(Ok(Response::Done));
        let succeeded = match &outcome {
            Ok(Response::Txn(response)) => response.succeeded,
            Ok(Response::V2(_)) => {
                clients.see("v2 writes");
                true
            }
            other => other.is_ok(),
        };
        if machine.store().revision() != revision || succeeds == Some(!succeeded) {
            return Err(format!(
                "entry {index} gives {outcome:?}, the model {succeeds:?} at revision {revision}"
            )
            .into());
        }
        if let Some(id) = awaited {
            self.leases.resume(id, &mut clients, context)?;
            match self.purposes.remove(&id).filter(|_| succeeded) {
                Some(Purpose::Grant { lease, ttl_s, began_ms }) => {
                    clients.promises.promise(lease, ttl_s, began_ms, context)
                }
                Some(Purpose::Lock { lease }) => {
                    clients.promises.lock_holders.insert(lease);
                    clients.see("locks");
                }
                None => {}
            }
        }
        clients.promises.check(context.true_ms)?;
        drop(clients);
        if index % HASH_EVERY == 0 { self.check_hash() } else { Ok(()) }
    }

    fn read(&mut self, id: u64, context: &mut Context<'_>) -> Check {
        self.leases.resume(id, &mut self.clients.borrow_mut(), context)?;
        self.check_keys()
    }

    fn tick(&mut self, context: &mut Context<'_>) -> Check {
        let machine = self.shared.machine.load();
        self.leases.tick(&mut self.clients.borrow_mut(), context)?;
        if context.random.chance(600) {
            // A renewal that another member has forwarded.
            self.leases.keep_alive(&mut self.clients.borrow_mut(), context)?;
        }
        let compactions = self.shared.compactions.get_mut();
        if compactions.front_mut().map(|compaction| compaction.run_batch(4)).transpose()?
            == Some(Progress::Done)
        {
            compactions.pop_front();
        }
        if context.random.chance(300) {
            machine.buffer().commit(Durability::Buffered)?;
        }
        if let Some(watcher) = self.watcher.as_mut().filter(|_| context.random.chance(400)) {
            self.shared.hub.catch_up(1);
            watcher.receive(&mut self.clients.borrow_mut())?;
        }
        Ok(())
    }

    fn change_members(&mut self, entry: &Entry, change: Option<&ConfChange>, members: &ConfState) -> Check {
        let machine = self.shared.machine.load();
        let change = change.map(|change| match (change.r#type(), change.node_id()) {
            (ConfChangeType::ConfChangeRemoveNode, id) => MemberChange::Remove(MemberId::new(id)),
            (_, id) if machine.members().get(MemberId::new(id)).is_some() => {
                MemberChange::Promote(MemberId::new(id))
            }
            (_, id) => MemberChange::Add(oxetcd_machine::Member {
                id: MemberId::new(id),
                is_learner: members.learners.contains(&id),
                ..Default::default()
            }),
        });
        if let Some(change) = &change {
            machine.members().member_set().check(change, usize::MAX)?;
        }
        let verdict = change.ok_or(oxetcd_machine::MemberRefusal::NotFound);
        let change = DecidedChange { id: 0, verdict, conf_state: oxetcd_datadir::encode_state(members) };
        let payload = Payload::Change(Box::new(change));
        self.turn(
            protocol::Entry { index: entry.index(), term: entry.term(), payload },
            self.clients.borrow().flaw,
        )
    }

    fn digest(&self) -> Check<u64> {
        let machine = self.shared.machine.load();
        let store = machine.store();
        let leases = machine.leases().lock();
        let keys = [
            store.revision(),
            store.compacted(),
            store.live_keys(),
            leases.len() as i64,
            leases.attached_len() as i64,
        ];
        let rest = mix(machine.auth().revision(), machine.v2().lock().index());
        Ok(keys.into_iter().map(|number| number as u64).fold(rest, mix))
    }

    fn snapshot(&self) -> Check<Bytes> {
        Ok(export(self.shared.machine.load().buffer(), |_| true)?)
    }

    fn restore(&mut self, snapshot: Bytes) -> Check {
        if snapshot.is_empty() {
            return Err("the engine has lost entries that the log has let go".into());
        }
        self.engine = Arc::new(Lossy::import(snapshot)?);
        let (machine, compaction) = open_machine(&self.engine)?;
        self.shared.machine.store(Arc::new(machine));
        self.shared.compactions.take();
        apply::publish_snapshot(&self.shared, &self.shared.machine.load(), compaction)?;
        self.check_keys()
    }

    /// As in the server, the engine is the snapshot's content.
    fn checkpoint(&mut self) -> Check<Bytes> {
        let machine = self.shared.machine.load();
        let mut saving = Saving::new(&machine, &self.engine);
        self.snapshots.save(&mut saving)?;
        if saving.released != Some(machine.applied()?.index) {
            return Err(format!("a snapshot has released the log up to {:?}", saving.released).into());
        }
        if self.clients.borrow().flaw == Some(Flaw::EngineSkipsSync) {
            self.engine.forget_sync();
        }
        Ok(Bytes::new())
    }

    fn recover(&mut self, power_cut: bool, random: &mut Random) -> Check<Option<u64>> {
        self.clients.borrow_mut().resuming.extend(self.watcher.take().map(|watcher| watcher.next));
        *self = Member::open(self.clients.clone(), Arc::new(self.engine.after_crash(power_cut, random)?))?;
        self.check_keys()?;
        Ok(Some(self.shared.machine.load().applied()?.index))
    }

    fn finish(&mut self) -> Check {
        if let Some(watcher) = &mut self.watcher {
            while (self.shared.hub.catch_up(1) == CatchUp::More)
                | watcher.receive(&mut self.clients.borrow_mut())?
            {}
            if watcher.next != self.shared.machine.load().store().revision() + 1 {
                return Err(format!("a watcher is left waiting for revision {}", watcher.next).into());
            }
        }
        self.check_keys()?;
        self.check_hash()
    }
}
