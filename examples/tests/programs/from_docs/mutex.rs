//! A mutex over the `Kv` in memory, and the suites for a `Kv`.

use oxetcd_concurrency::{Error, MemoryKv, Mutex, Session, contract};

#[tokio::test]
async fn a_mutex_has_one_holder_at_a_time() {
    let kv = MemoryKv::new(tokio::spawn);
    let mut first = Mutex::new(&Session::new(kv.clone(), 3600).await.unwrap(), "jobs");
    let mut second = Mutex::new(&Session::new(kv, 3600).await.unwrap(), "jobs");
    first.lock().await.unwrap();
    let fence = first.revision().unwrap();
    assert!(matches!(second.try_lock().await, Err(Error::Locked)));
    futures::future::try_join(second.lock(), first.unlock()).await.unwrap();
    assert!(second.is_held() && !first.is_held());
    assert!(second.revision().unwrap() > fence);
}

#[tokio::test]
async fn the_kv_keeps_its_contract() {
    let kv = MemoryKv::new(tokio::spawn);
    contract::kv(&kv).await;
    contract::leases(&kv).await;
}
