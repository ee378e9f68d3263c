//! Logs the alarms that are raised and disarmed, whether by an entry, by a snapshot or before the start.

use oxetcd_api::etcdserverpb::AlarmMember;
use oxetcd_machine::Alarms;

/// The alarms that were logged as raised.
#[derive(Default)]
pub(super) struct AlarmLog(Vec<AlarmMember>);

impl AlarmLog {
    /// Logs the changes since the last call.
    pub(super) fn update(&mut self, alarms: &Alarms) {
        let raised = alarms.list(None);
        if raised == self.0 {
            return;
        }
        for new in raised.iter().filter(|alarm| !self.0.contains(alarm)) {
            let from = format!("{:x}", new.member_id);
            tracing::warn!(alarm = new.alarm().as_str_name(), from, "alarm raised");
        }
        for old in self.0.iter().filter(|alarm| !raised.contains(alarm)) {
            let from = format!("{:x}", old.member_id);
            tracing::warn!(alarm = old.alarm().as_str_name(), from, "alarm disarmed");
        }
        self.0 = raised;
    }
}
