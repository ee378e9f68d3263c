//! Failure points around the replica's work, and its sabotage by `OXETCD_SABOTAGE`.

use oxetcd_consensus::{Node, Replica, internal::Sabotage, raftpb::MessageType, replica::Work};
use oxetcd_hooks::failpoints::hit;

/// Triggers, on drop, the failure point that follows a unit of work.
pub(super) struct After(Option<&'static str>);

impl Drop for After {
    fn drop(&mut self) {
        if let Some(name) = self.0 {
            hit(name);
        }
    }
}

/// Hits the failure point before `work`.
pub(super) fn around<R>(work: &Work<R>, node: &Node) -> After {
    let (before, after) = match work {
        Work::Send(messages) if node.leads_in(node.term()) => {
            // etcd's leader hits this point even with nothing to save.
            let beats = messages.iter().any(|message| message.r#type() == MessageType::MsgHeartbeat);
            (Some("raftBeforeLeaderSend"), beats.then_some("raftBeforeSave"))
        }
        Work::Send(_) => (Some("raftBeforeFollowerSend"), None),
        Work::Append { .. } => {
            // etcd's leader hits this point even with nothing to send.
            if node.conf_state().voters == [node.id()] {
                hit("raftBeforeLeaderSend");
            }
            (Some("raftBeforeSave"), Some("raftAfterSave"))
        }
        Work::SaveSnapshot(_) => (Some("raftBeforeSaveSnap"), None),
        // A snapshot from the leader is ahead of the applied index; a local snapshot is not.
        Work::RecordSnapshot(record) => (
            Some("raftBeforeWALSaveSnaphot"),
            (record.index() > node.status().applied).then_some("raftAfterSaveSnap"),
        ),
        Work::Restore(_) => (Some("raftBeforeApplySnap"), Some("raftAfterApplySnap")),
        Work::ReleaseLog(index) if *index > node.status().applied => (None, Some("raftAfterWALRelease")),
        Work::ChangeMembers(_) => (Some("beforeApplyOneConfChange"), None),
        Work::Apply(_) => (None, Some("raftBeforeAdvance")),
        _ => (None, None),
    };
    if let Some(name) = before {
        hit(name);
    }
    After(after)
}

pub(super) fn sabotage<R>(replica: &mut Replica<R>) {
    if std::env::var_os("OXETCD_SABOTAGE").is_some_and(|name| name == "ReadWithoutLeader") {
        tracing::warn!("sabotaged for a test: reads are not linearizable");
        replica.sabotage(Sabotage::ReadWithoutLeader);
    }
}
