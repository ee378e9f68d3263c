//! `--auto-disarm-nospace`: the NOSPACE alarm is disarmed automatically once there is space again.
//!
//! etcd leaves that to an operator, who has to delete, compact, defragment and disarm. Here the quota counts
//! the bytes in use, so deleting and compacting free space without a defragmentation. Each member knows only
//! its own size, and so disarms only its own alarm. The leader also disarms the alarms of removed members, as
//! no other member will.

use crate::{Error, database::Database, log_client::LogClient, space::quota::has_room};
use oxetcd_api::etcdserverpb::{
    AlarmMember, AlarmRequest, AlarmType, InternalRaftRequest, alarm_request::AlarmAction,
};
use oxetcd_machine::MemberId;
use std::{sync::Arc, time::Duration};

/// How often a member with the alarm checks its size.
const INTERVAL: Duration = Duration::from_secs(1);

/// The task; see the module's header.
pub(crate) struct AutoDisarm {
    pub(crate) database: Arc<Database>,
    pub(crate) log: Arc<LogClient>,
}

impl AutoDisarm {
    /// Never returns.
    pub(crate) async fn run(self) {
        let mut timer = tokio::time::interval(INTERVAL);
        timer.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            timer.tick().await;
            for alarm in self.due() {
                let member = format!("{:x}", alarm.member_id);
                match self.disarm(alarm).await {
                    Ok(()) => tracing::info!(member, "disarmed the NOSPACE alarm: space is available again"),
                    Err(error) => {
                        tracing::warn!(member, %error, "failed to disarm the NOSPACE alarm");
                    }
                }
            }
        }
    }

    /// The alarms that this member may disarm now.
    fn due(&self) -> Vec<AlarmMember> {
        let policy = self.database.policy();
        if !policy.auto_disarm || !self.database.machine().alarms().no_space() {
            return Vec::new();
        }
        let in_use_bytes = self.database.size().in_use_bytes;
        let me = self.log.member_id();
        let leader = self.log.progress().leader;
        let machine = self.database.machine();
        let mut alarms = machine.alarms().list(Some(AlarmType::Nospace));
        alarms.retain(|alarm| {
            let is_gone = || machine.members().get(MemberId::new(alarm.member_id)).is_none();
            if alarm.member_id == me.get() {
                policy.quota_bytes.is_none_or(|quota_bytes| has_room(in_use_bytes, quota_bytes))
            } else {
                leader == Some(me) && is_gone()
            }
        });
        alarms
    }

    async fn disarm(&self, alarm: AlarmMember) -> Result<(), Error> {
        let alarm = AlarmRequest {
            action: AlarmAction::Deactivate as i32,
            member_id: alarm.member_id,
            alarm: alarm.alarm,
        };
        let request = InternalRaftRequest { alarm: Some(alarm), ..Default::default() };
        let answer = self.log.submit(request)?;
        // Without a leader this times out; the next check retries.
        let in_time = tokio::time::timeout(self.log.limits().request_timeout, answer).await;
        in_time.map_err(|_| Error::Timeout)?.map(drop)
    }
}
