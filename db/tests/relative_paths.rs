//! Engines that were opened by a relative path. The test has a process of its own, because it changes the
//! working directory.

use oxetcd_db::{Bolt, Db, Engine};
use oxetcd_storage_lmdb::Lmdb;
use oxetcd_storage_sled::Sled;
use std::{env, error::Error, sync::Arc};

#[test]
fn engines_keep_working_in_another_working_directory() -> Result<(), Box<dyn Error>> {
    let [home, elsewhere] = [tempfile::tempdir()?, tempfile::tempdir()?];
    env::set_current_dir(&home)?;
    let engines: [Arc<dyn Engine>; 3] = [
        Arc::new(Bolt::open("bolt")?),
        Arc::new(Lmdb::open("lmdb", Default::default())?),
        Arc::new(Sled::open("sled", Default::default())?),
    ];
    env::set_current_dir(&elsewhere)?;
    for engine in engines {
        Db::open_dyn(engine.clone())?.put("key", "value")?;
        engine.defragment()?;
    }
    assert_eq!(elsewhere.path().read_dir()?.count(), 0);
    Ok(())
}
