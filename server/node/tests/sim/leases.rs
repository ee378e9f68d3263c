//! Runs the server's lessor in the simulator, in place of the lease loop and the tasks of requests.

use crate::{
    clients::{Clients, Flaw, by},
    lease_host::{Call, Host},
};
use futures::{FutureExt, StreamExt, future::LocalBoxFuture, stream::FuturesUnordered};
use oxetcd_node::protocol::leases::{LessorError, Promotion};
use oxetcd_sim::{Check, Context};
use std::{collections::BTreeMap, rc::Rc};
use tokio::sync::oneshot;

/// A call fails after this time.
const TIMEOUT_MS: u64 = 3000;

/// The result of a task.
enum Done {
    Followed(Option<Promotion>),
    Renewed { lease: i64, term: u64, began_ms: u64, answer: Result<i64, LessorError> },
    Resigned,
}

pub(crate) struct Leases {
    host: Rc<Host>,
    tasks: FuturesUnordered<LocalBoxFuture<'static, Done>>,
    /// Whether the lease loop is within a round.
    is_following: bool,
    /// The reads and proposals of the tasks by id, with their deadlines.
    waiting: BTreeMap<u64, (u64, oneshot::Sender<()>)>,
}

impl Leases {
    pub(crate) fn new(host: Host) -> Leases {
        Leases {
            host: Rc::new(host),
            tasks: Default::default(),
            is_following: false,
            waiting: BTreeMap::new(),
        }
    }

    pub(crate) fn tick(&mut self, clients: &mut Clients, context: &mut Context<'_>) -> Check {
        self.waiting.retain(|_, (until_ms, _)| *until_ms > context.clock_ms);
        let host = self.host.clone();
        if context.random.chance(3) {
            self.tasks
                .push(Box::pin(async move { host.lessor.resign(&*host).map(|_| Done::Resigned).await }));
        } else if !std::mem::replace(&mut self.is_following, true) {
            self.tasks
                .push(Box::pin(async move { Done::Followed(host.lessor.follow_leadership(&*host).await) }));
        }
        self.run(clients, context)
    }

    pub(crate) fn keep_alive(&mut self, clients: &mut Clients, context: &mut Context<'_>) -> Check {
        let Some(term) = context.leads_in else { return Ok(()) };
        let host = self.host.clone();
        let began_ms = context.true_ms;
        let lease = clients.promises.pick_renewal(term, &host.machine.load().leases().lock(), context.random);
        let Some(lease) = lease else { return Ok(()) };
        self.tasks.push(Box::pin(async move {
            Done::Renewed { lease, term, began_ms, answer: host.lessor.renew(&*host, lease).await }
        }));
        self.run(clients, context)
    }

    /// The read or proposal of this id is done.
    pub(crate) fn resume(&mut self, id: u64, clients: &mut Clients, context: &mut Context<'_>) -> Check {
        let is_awaited = self.waiting.remove(&id).is_some_and(|(_, sender)| sender.send(()).is_ok());
        if is_awaited { self.run(clients, context) } else { Ok(()) }
    }

    /// Runs the tasks until all wait, and passes their calls to the member.
    fn run(&mut self, clients: &mut Clients, context: &mut Context<'_>) -> Check {
        self.host.now_ms.set(context.clock_ms);
        self.host.election_ms.set(context.election_ms);
        self.host.leads_in.set(context.leads_in);
        while let Some(Some(done)) = self.tasks.next().now_or_never() {
            match done {
                Done::Followed(promotion) => self.finish_round(promotion, clients, context)?,
                Done::Renewed { lease, term, began_ms, answer: Ok(ttl_s) } => {
                    clients.see("renewals");
                    clients.promises.note_renewal(term, began_ms, context);
                    clients.promises.promise(lease, ttl_s, began_ms, context);
                    clients.promises.check_cleared(lease, term, began_ms)?;
                }
                Done::Renewed { lease, answer: Err(LessorError::NotFound), .. }
                    if !clients.promises.has_ended(lease) =>
                {
                    return Err(format!("the live lease {lease} was not found").into());
                }
                Done::Renewed { .. } | Done::Resigned => {}
            }
        }
        for (call, sender) in self.host.calls.take() {
            let id = match call {
                Call::Confirm | Call::Barrier => context.read(),
                Call::Propose(request, term) => context.propose_in_term(by("root", *request), term),
            };
            self.waiting.insert(id, (context.clock_ms + TIMEOUT_MS, sender));
        }
        Ok(())
    }

    fn finish_round(
        &mut self,
        promotion: Option<Promotion>,
        clients: &mut Clients,
        context: &Context<'_>,
    ) -> Check {
        let host = &*self.host;
        let lessor = &self.host.lessor;
        if let Some(promotion) = promotion {
            lessor.promote(host, promotion);
            let term = lessor.primary_in().expect("it was promoted");
            if host.machine.load().checkpoints_count_in(term) {
                clients.promises.check_trust(term)?;
            }
            clients.promises.note_promotion(term, &host.machine.load().leases().lock(), context);
        }
        if clients.flaw == Some(Flaw::ExpireEarly) {
            host.now_ms.set(context.clock_ms + 500);
        }
        lessor.revoke_expired(host, 10);
        host.now_ms.set(context.clock_ms);
        lessor.checkpoint_due(host);
        self.is_following = false;
        Ok(())
    }
}
