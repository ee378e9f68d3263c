//! Membership and maintenance, as in earlier releases.

use super::{Shared, Status, to_status};
pub use crate::coordination::hand_over_before_stopping;

pub const V2_SPOKEN: &str = crate::peer::routes::V2_SUPPORTED;

pub async fn transfer(member: &Shared, to: u64, timeout: std::time::Duration) -> Result<(), Status> {
    crate::coordination::transfer(member, to, timeout).await.map_err(to_status)
}

pub mod contact {
    pub use crate::coordination::contact::watch;
}

pub mod corruption {
    use crate::deprecated::{Arc, MemberError, Shared, to_member_error};

    pub async fn check_at_start(member: &Arc<Shared>) -> Result<(), MemberError> {
        use crate::coordination::corruption::GateHost;
        let settings = oxetcd_gate::Settings {
            is_enabled: true,
            is_requested: true,
            election_timeout: member.leadership.election,
            request_timeout: member.limits().request_timeout,
        };
        let (gate, host) = (oxetcd_gate::Gate::new(settings, None, Box::new(drop)), GateHost(member.clone()));
        gate.check_start(&host).await.map(drop).map_err(|stop| to_member_error(host.error(stop)))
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
    pub use crate::coordination::downgrade::{cancel, watch};

    pub async fn validate(here: &Shared, target: &str) -> Result<String, Status> {
        downgrade::validate(here, target).await.map_err(to_status)
    }

    pub async fn enable(here: &Shared, target: &str) -> Result<String, Status> {
        downgrade::enable(here, target).await.map_err(to_status)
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
        membership::add(here, peer_urls, is_learner).await.map_err(to_status)
    }

    pub async fn remove(here: &Shared, id: u64) -> Result<Vec<Member>, Status> {
        membership::remove(here, id).await.map_err(to_status)
    }

    pub async fn update(here: &Shared, id: u64, peer_urls: Vec<String>) -> Result<Vec<Member>, Status> {
        membership::update(here, id, peer_urls).await.map_err(to_status)
    }

    pub async fn promote(here: &Shared, id: u64) -> Result<Vec<Member>, Status> {
        membership::promote(here, id, None).await.map_err(to_status)
    }
}

pub mod publish {
    use crate::deprecated::{MemberError, Shared, to_member_error};

    pub async fn publish(here: &Shared, name: &str, client_urls: &[String]) -> Result<(), MemberError> {
        crate::coordination::publish::publish(here, name, client_urls).await.map_err(to_member_error)
    }
}

pub mod version_monitor {
    use super::{Shared, Status, to_status};
    use crate::coordination::version_monitor;
    pub use crate::coordination::version_monitor::watch;

    pub async fn update(here: &Shared, raise: bool) -> Result<(), Status> {
        version_monitor::update(here, raise).await.map_err(to_status)
    }

    pub async fn raise(here: &Shared) -> Result<String, Status> {
        version_monitor::raise(here).await.map_err(to_status)
    }
}
