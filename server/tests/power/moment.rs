//! The activities during which a member's power is cut.

use crate::{
    power::load::{Load, connect, put},
    support::{Server, files},
};
use fastrand::Rng;
use oxetcd_api::etcdserverpb::{CompactionRequest, DefragmentRequest};
use oxetcd_grpc::etcdserverpb::{kv_client::KvClient, maintenance_client::MaintenanceClient};
use std::{path::Path, time::Duration};
use tokio::task::JoinHandle;

/// Bytes of a value that fills the log quickly.
const LARGE_BYTES: usize = 200_000;
/// Revisions that a compaction leaves.
const KEPT: i64 = 100;

/// Moments that were dangerous for one engine or another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Moment {
    /// Clients write, snapshots are made.
    Writing,
    /// The store is being compacted.
    Compacting,
    /// The engine copies its files.
    Defragmenting,
    /// The log has just begun a new file.
    Rotating,
}

impl Moment {
    /// The moment for cut number `cut`.
    pub(crate) fn of(cut: u64) -> Moment {
        match cut % 10 {
            6 => Moment::Rotating,
            1 | 4 | 8 => Moment::Compacting,
            2 | 5 | 9 => Moment::Defragmenting,
            _ => Moment::Writing,
        }
    }

    /// Brings the member to this moment. Returns the task of the started work, which continues after the cut.
    pub(crate) async fn reach(
        self,
        server: &Server,
        data_dir: &Path,
        load: &Load,
        compacted: &mut i64,
        rng: &mut Rng,
    ) -> JoinHandle<()> {
        let channel = connect(server).await;
        let under_way = match self {
            Moment::Writing => tokio::spawn(async {}),
            Moment::Compacting => {
                *compacted = (load.acknowledged() - KEPT).max(*compacted).max(1);
                let request = CompactionRequest { revision: *compacted, physical: true };
                tokio::spawn(async move {
                    // The revision may be compacted already.
                    let _ = KvClient::new(channel).compact(request).await;
                })
            }
            Moment::Defragmenting => tokio::spawn(async move {
                let done = MaintenanceClient::new(channel).defragment(DefragmentRequest {}).await;
                done.expect("it is defragmented");
            }),
            Moment::Rotating => {
                let newest = || files(&data_dir.join("member/wal"), "wal").pop();
                let before = newest();
                let mut client = KvClient::new(channel);
                while newest() == before {
                    put(&mut client, "large".to_owned(), LARGE_BYTES, rng).await;
                }
                return tokio::spawn(async {});
            }
        };
        // The sleep varies the time of the power cut; it is not for synchronisation.
        tokio::time::sleep(Duration::from_micros(rng.u64(..80_000))).await;
        under_way
    }
}
