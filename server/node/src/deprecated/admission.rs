//! Pacing and the scheduler, which no longer have an effect, and the budget of connections.

pub use crate::overload::Admission;
use crate::{
    Node,
    database::OpenView,
    deprecated::{Shared, net},
    overload::{Client, MemoryBudget},
};
use oxetcd_metrics::{Metrics, MetricsLevel};
use oxetcd_transport::server::{Budget, Scheduler};
use std::{
    marker::PhantomData,
    sync::{Arc, OnceLock},
};

/// The lazily created budget and scheduler that the methods below return references to.
#[derive(Default)]
pub(crate) struct Wrappers(OnceLock<(Arc<Budget>, Arc<Scheduler>)>);

impl Default for Admission {
    fn default() -> Self {
        Admission::new(MemoryBudget::new(None), &Metrics::new(MetricsLevel::default()))
    }
}

impl Admission {
    pub fn called(&self) {}

    pub async fn turn(&self, client: net::Remote) -> oxetcd_admission::Turn {
        self.thread_for(&Client::new(None, client.into())).await
    }

    fn wrappers(&self) -> &(Arc<Budget>, Arc<Scheduler>) {
        self.wrappers.0.get_or_init(|| (Budget::over(self.connections.clone()), Scheduler::new(0, |_| {})))
    }
}

pub struct Pacer<'a>(PhantomData<&'a Admission>);

impl<'a> Pacer<'a> {
    pub fn begin(_admission: &'a Admission) -> Self {
        Pacer(PhantomData)
    }

    pub fn pause(&self) {}
}

#[doc(hidden)]
impl OpenView {
    pub fn paced(member: &Shared) -> oxetcd_storage::Result<OpenView> {
        OpenView::guarded(&member.inner.database)
    }
}

#[doc(hidden)]
impl Node {
    pub fn budget(&self) -> &Arc<Budget> {
        &self.0.admission.wrappers().0
    }

    pub fn scheduler(&self) -> &Arc<Scheduler> {
        &self.0.admission.wrappers().1
    }

    pub fn record_call(&self) {}
}
