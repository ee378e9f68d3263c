//! The member, as its archiver sees it.

use futures::{FutureExt, future::BoxFuture};
use oxetcd_archive::{Source, View};
use oxetcd_machine::Machine;
use oxetcd_node::Host;
use std::{io, sync::Arc};

pub(crate) struct MemberSource(pub(crate) Host);

impl Source for MemberSource {
    fn cluster_id(&self) -> u64 {
        self.0.node().cluster_id().get()
    }

    fn is_leader(&self) -> bool {
        self.0.leader().0 == Some(self.0.node().member_id())
    }

    fn catch_up(&self) -> BoxFuture<'static, Option<u64>> {
        let host = self.0.clone();
        let id = host.node().member_id();
        // A sole member of raft is never behind, which also holds after its log has stopped.
        let is_sole =
            host.rules().has_quorum && host.node().cluster().members().iter().all(|member| member.id == id);
        async move {
            if !is_sole {
                host.read_barrier().await.ok()?;
            }
            Some(host.node().progress().applied)
        }
        .boxed()
    }

    fn announce(&self) -> BoxFuture<'static, ()> {
        let host = self.0.clone();
        async move { host.touch_log().await }.boxed()
    }

    fn machine(&self) -> Arc<Machine> {
        self.0.machine()
    }

    fn view(&self) -> oxetcd_storage::Result<View> {
        self.0.view()
    }

    fn spawn_background(&self, work: Box<dyn FnOnce() + Send>) -> io::Result<()> {
        self.0.in_background("archive-job", work)
    }
}
