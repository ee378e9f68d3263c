//! A host of the server's [`Lessor`] whose clock and log are in the hands of the test.

use crate::clients::Flaw;
use arc_swap::{ArcSwap, Guard};
use futures::{FutureExt, future::LocalBoxFuture};
use oxetcd_api::etcdserverpb::InternalRaftRequest;
use oxetcd_machine::Machine;
use oxetcd_node::{
    Error,
    protocol::leases::{LeaseHost, Lessor},
};
use std::{
    cell::{Cell, RefCell},
    sync::Arc,
};
use tokio::sync::oneshot;

/// The leaders of these terms act as etcd's: they ignore checkpoints, and neither log nor clear any.
pub(crate) fn is_official(term: u64) -> bool {
    term.is_multiple_of(3)
}

/// What the lessor waits for.
#[derive(Debug, PartialEq)]
pub(crate) enum Call {
    Confirm,
    Barrier,
    Propose(Box<InternalRaftRequest>, u64),
}

pub(crate) struct Host {
    pub(crate) lessor: Lessor,
    pub(crate) machine: Arc<ArcSwap<Machine>>,
    pub(crate) now_ms: Cell<u64>,
    pub(crate) election_ms: Cell<u64>,
    pub(crate) leads_in: Cell<Option<u64>>,
    pub(crate) is_revoking: Cell<bool>,
    /// Sending completes a call, and dropping fails it.
    pub(crate) calls: RefCell<Vec<(Call, oneshot::Sender<()>)>>,
    flaw: Option<Flaw>,
}

type Answer = LocalBoxFuture<'static, Result<(), Error>>;

impl Host {
    pub(crate) fn new(machine: Arc<ArcSwap<Machine>>, flaw: Option<Flaw>) -> Host {
        let (lessor, now_ms, election_ms, leads_in, is_revoking, calls) = Default::default();
        Host { lessor, machine, now_ms, election_ms, leads_in, is_revoking, calls, flaw }
    }

    fn call(&self, call: Call) -> Answer {
        let is_hasty = matches!(
            (self.flaw, &call),
            (Some(Flaw::RenewWithoutQuorum), Call::Confirm)
                | (Some(Flaw::RenewBeforeClearing), Call::Propose(..))
        );
        let (sender, receiver) = oneshot::channel();
        self.calls.borrow_mut().push((call, sender));
        async move { if is_hasty { Ok(()) } else { receiver.await.map_err(|_| Error::Timeout) } }
            .boxed_local()
    }
}

impl LeaseHost for Host {
    type Proposal = Answer;

    fn machine(&self) -> Guard<Arc<Machine>> {
        self.machine.load()
    }

    fn now_ms(&self) -> u64 {
        self.now_ms.get()
    }

    fn election_ms(&self) -> u64 {
        self.election_ms.get()
    }

    fn leads_in(&self) -> Option<u64> {
        self.leads_in.get()
    }

    fn logs_checkpoints(&self) -> bool {
        !self.leads_in().is_some_and(is_official)
    }

    fn is_revocation_pending(&self, _: i64) -> bool {
        self.is_revoking.get()
    }

    fn confirm_leader(&self) -> impl Future<Output = Result<(), Error>> {
        self.call(Call::Confirm)
    }

    fn read_barrier(&self) -> impl Future<Output = Result<(), Error>> {
        self.call(Call::Barrier)
    }

    fn propose(&self, request: InternalRaftRequest, term: u64) -> Result<Answer, Error> {
        if request.lease_checkpoint.is_some() && is_official(term) {
            return Ok(async { Ok(()) }.boxed_local());
        }
        Ok(self.call(Call::Propose(Box::new(request), term)))
    }
}
