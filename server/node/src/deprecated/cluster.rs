//! Membership and maintenance, as in earlier releases.

use super::{Shared, Status, to_status};
use std::time::{Duration, Instant};

pub const V2_SPOKEN: &str = crate::peer::routes::V2_SUPPORTED;

pub async fn transfer(member: &Shared, to: u64, timeout: Duration) -> Result<(), Status> {
    crate::coordination::transfer(&member.inner.log, to, timeout).await.map_err(to_status)
}

pub async fn hand_over_before_stopping(here: &Shared, timeout: Duration) -> Option<Instant> {
    crate::coordination::transfer_before_shutdown(&here.inner.log, &here.inner.cluster, timeout).await
}

pub mod contact {
    use crate::{
        coordination::contact,
        deprecated::{Arc, Shared},
    };

    pub async fn watch(here: Arc<Shared>) {
        here.shutdown.token().run_until_cancelled(contact::watch(&here.inner.cluster)).await;
    }
}

pub mod corruption {
    use crate::deprecated::{Arc, MemberError, Shared, to_member_error};

    pub async fn check_at_start(member: &Arc<Shared>) -> Result<(), MemberError> {
        let settings = oxetcd_gate::Settings {
            is_enabled: true,
            is_requested: true,
            election_timeout: member.leadership().election,
            request_timeout: member.limits().request_timeout,
        };
        let gate = oxetcd_gate::Gate::new(settings, None, Box::new(drop));
        let host = &*member.inner.integrity;
        gate.check_start(host).await.map(drop).map_err(|stop| to_member_error(host.error(stop)))
    }
}

pub mod discover {
    use crate::deprecated::{Config, MemberError, to_member_error};

    pub async fn first_members(config: Config) -> Result<Config, MemberError> {
        crate::coordination::discover::first_members(config).await.map_err(to_member_error)
    }
}

pub mod downgrade {
    use super::{Shared, Status, to_status};
    use crate::coordination::downgrade;
    use std::{sync::Arc, time::Duration};

    pub async fn cancel(here: &Arc<Shared>) -> String {
        downgrade::cancel(&here.inner.log, &here.inner.cluster).await
    }

    pub async fn watch(here: Arc<Shared>, interval: Duration) {
        here.shutdown
            .token()
            .run_until_cancelled(downgrade::watch(&here.inner.log, &here.inner.cluster, interval))
            .await;
    }

    pub async fn validate(here: &Shared, target: &str) -> Result<String, Status> {
        downgrade::validate(&here.inner.log, &here.inner.cluster, target).await.map_err(to_status)
    }

    pub async fn enable(here: &Shared, target: &str) -> Result<String, Status> {
        downgrade::enable(&here.inner.log, &here.inner.cluster, target).await.map_err(to_status)
    }
}

pub mod forgotten {
    pub use crate::coordination::data_loss::Returning;
}

pub mod join {
    use crate::bootstrap::Joining;
    pub use crate::coordination::join::has_log;
    use crate::deprecated::{Config, MemberError, PeerClient, to_member_error};

    pub async fn prepare(config: &Config, client: &PeerClient) -> Result<Option<Joining>, MemberError> {
        crate::coordination::join::prepare(config, client).await.map_err(to_member_error)
    }
}

pub mod membership {
    use super::{Shared, Status, to_status};
    use crate::coordination::membership;
    use oxetcd_machine::Member;

    pub async fn add(
        here: &Shared,
        peer_urls: &[String],
        is_learner: bool,
    ) -> Result<(Member, Vec<Member>), Status> {
        membership::add(&here.inner.log, &here.inner.cluster, peer_urls, is_learner).await.map_err(to_status)
    }

    pub async fn remove(here: &Shared, id: u64) -> Result<Vec<Member>, Status> {
        membership::remove(&here.inner.log, &here.inner.cluster, id).await.map_err(to_status)
    }

    pub async fn update(here: &Shared, id: u64, peer_urls: Vec<String>) -> Result<Vec<Member>, Status> {
        membership::update(&here.inner.log, id, peer_urls).await.map_err(to_status)
    }

    pub async fn promote(here: &Shared, id: u64) -> Result<Vec<Member>, Status> {
        membership::promote(&here.inner.database, &here.inner.log, &here.inner.cluster, id, None)
            .await
            .map_err(to_status)
    }
}

pub mod publish {
    use crate::deprecated::{MemberError, Shared, to_member_error};

    pub async fn publish(here: &Shared, name: &str, client_urls: &[String]) -> Result<(), MemberError> {
        crate::coordination::publish::publish(
            &here.inner.database,
            &here.inner.log,
            &here.inner.cluster,
            &here.shutdown,
            name,
            client_urls,
        )
        .await
        .map_err(to_member_error)
    }
}

pub mod version_monitor {
    use super::{Shared, Status, to_status};
    use crate::coordination::version_monitor;

    pub async fn watch(here: std::sync::Arc<Shared>, raise: bool) {
        here.shutdown
            .token()
            .run_until_cancelled(version_monitor::watch(&here.inner.log, &here.inner.cluster, raise))
            .await;
    }

    pub async fn update(here: &Shared, raise: bool) -> Result<(), Status> {
        version_monitor::update(&here.inner.log, &here.inner.cluster, raise).await.map_err(to_status)
    }

    pub async fn raise(here: &Shared) -> Result<String, Status> {
        version_monitor::raise(&here.inner.log, &here.inner.cluster).await.map_err(to_status)
    }
}
