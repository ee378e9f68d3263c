//! The API of earlier releases, implemented with the current API. Nothing in this workspace uses it.

use crate::server::{Account, Budget, Charge, Exhausted, Handler, Remote, Scheduler, Server, Shortage};
use http::Response;
use oxetcd_admission::{self as admission, Memory};
use std::sync::Arc;
use tonic::body::Body;

#[deprecated(note = "use `oxetcd_admission::Memory`")]
#[doc(hidden)]
impl Budget {
    pub fn new(limit_bytes: usize, report: impl Fn(Remote, Shortage) + Send + Sync + 'static) -> Arc<Self> {
        Budget::over(Memory::new(limit_bytes, move |account, shortage| {
            let shortage = match shortage {
                admission::Shortage::Delayed => Shortage::Delayed,
                admission::Shortage::Refused => Shortage::Refused,
                admission::Shortage::Disconnected => Shortage::Disconnected,
            };
            report(account.address().map_or(Remote::Unix, Remote::Tcp), shortage);
        }))
    }

    pub fn over(memory: Arc<Memory>) -> Arc<Self> {
        Arc::new(Budget(memory))
    }

    pub fn used_bytes(&self) -> usize {
        self.0.used_bytes()
    }

    pub fn is_overdrawn(&self) -> bool {
        self.0.is_overdrawn()
    }

    pub async fn reclaim(&self) {
        loop {
            tokio::time::sleep(Memory::CHECK_INTERVAL).await;
            self.0.close_stalled();
        }
    }
}

/// The default of [`Handler::memory`].
pub(crate) fn memory_of(handler: &(impl Handler + ?Sized)) -> Option<Arc<Memory>> {
    handler.budget().map(|budget| budget.0.clone())
}

#[deprecated(note = "tokio schedules the tasks of connections")]
#[doc(hidden)]
impl Scheduler {
    pub fn new(_read_ahead_bytes: usize, _report: impl Fn(Remote) + Send + Sync + 'static) -> Arc<Self> {
        Arc::new(Scheduler(()))
    }
}

#[deprecated(note = "use `tokio::spawn`")]
#[doc(hidden)]
pub fn spawn(work: impl Future<Output = ()> + Send + 'static) {
    tokio::spawn(work);
}

impl Server {
    #[deprecated(note = "a `Handler` supplies the memory of its listener")]
    #[doc(hidden)]
    #[must_use]
    pub fn with_budget(self, budget: Option<Arc<Budget>>) -> Self {
        self.with_memory(budget.map(|budget| budget.0.clone()))
    }
}

#[deprecated(note = "all reservations are alike: use `Account::reserve` or `Account::try_reserve`")]
#[doc(hidden)]
impl Account {
    pub fn try_reserve_bulk(&self, bytes: usize) -> Option<Charge> {
        self.try_reserve(bytes)
    }

    pub fn try_reserve_applied(&self, bytes: usize) -> Option<Charge> {
        self.try_reserve(bytes)
    }

    pub async fn reserve_bulk(&self, bytes: usize, idle_bytes: usize) -> Result<Charge, Exhausted> {
        self.reserve(bytes, idle_bytes).await
    }

    pub async fn reserve_request(&self, length: usize, copies: usize) -> Result<Charge, Exhausted> {
        self.reserve(length.saturating_mul(copies), length).await
    }
}

#[deprecated(note = "use `Account::charge` for more memory, `read_body` and `Charge::sending`")]
#[doc(hidden)]
impl Charge {
    pub fn set_extra(&self, _bytes: usize) {}

    pub fn try_set_extra(&self, bytes: usize) -> bool {
        self.take_spare(bytes) == bytes
    }

    pub fn take_spare(&self, max_bytes: usize) -> usize {
        self.lock().account().memory().spare_bytes().min(max_bytes)
    }

    pub fn receiving(self, body: Body) -> Body {
        let bytes = self.lock().bytes();
        self.sending(Response::new(body), 0, bytes).into_body()
    }

    pub fn streaming(
        self,
        response: Response<Body>,
        _first_bytes: usize,
        working_bytes: usize,
    ) -> Response<Body> {
        self.sending(response, 0, working_bytes)
    }
}
