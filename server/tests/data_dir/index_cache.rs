//! Each engine that can have an index cache starts from it, unless another program has written its records.

use crate::{
    state::{connect, snap, state_of, write},
    support::{Server, engines, start_limited},
};
use oxetcd_api::{Revision, etcdserverpb::RangeRequest};
use oxetcd_datadir::{EngineDir, EngineOptions};
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;
use oxetcd_storage::{Batch, Durability, Table};

const LOADED: &str = "loaded the index cache";
const CHECKED: &str = "checked the database against the index cache";

async fn has_first_key(server: &Server) -> bool {
    let get = RangeRequest { key: "first/0".into(), count_only: true, ..Default::default() };
    KvClient::new(connect(&server.url()).await).range(get).await.expect("read").into_inner().count == 1
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "full tier"]
async fn engines_start_from_the_cache_after_a_stop_or_a_kill_but_not_after_another_writer() {
    for engine in engines().into_iter().filter(|engine| ["bolt", "rocksdb"].contains(engine)) {
        let dir = tempfile::tempdir().expect("a folder");
        let start = || start_limited(dir.path(), "small_store_bytes=100", &["--backend", engine]);
        let mut server = start();
        write(&connect(&server.url()).await, "first").await;
        for is_killed in [false, true, true, false] {
            write(&connect(&server.url()).await, "more").await;
            let state = state_of(&server).await;
            if is_killed {
                server.kill();
            } else {
                assert!(server.terminate().success());
            }
            server = start();
            assert!(server.process().log().contains(LOADED), "{engine}: {}", server.process().log());
            let is_checked = || server.process().log().contains(CHECKED).then_some(());
            assert!(server.process().wait_until(is_checked).is_ok(), "{engine}");
            assert_eq!(state_of(&server).await, state, "{engine}");
        }
        assert!(has_first_key(&server).await);
        assert!(server.terminate().success());

        // Removes a record that the cache lists, and leaves no other trace, such as a compaction's.
        let home = EngineDir::for_engine(engine, &snap(dir.path()), EngineOptions { max_bytes: None });
        let opened = home.and_then(|home| home.open_latest()).expect("it opens");
        let mut batch = Batch::new();
        batch.delete(Table::Key, Revision::new(2, 0).to_bytes().to_vec());
        opened.engine.commit(&batch, Durability::Synced).expect("written");
        drop(opened);
        // To the checksum, that is damage.
        std::fs::remove_file(dir.path().join("member/checksum")).expect("removed");
        let server = start();
        assert!(!server.process().log().contains(LOADED), "{engine}");
        assert!(server.process().log().contains("another program or engine wrote the database last"));
        assert!(!has_first_key(&server).await, "{engine}");
    }
}
