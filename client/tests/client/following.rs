//! A state and its changes: mirrors, instances of a service, leaders.

use crate::members::{Members, client, soon};
use futures::StreamExt;
use oxetcd_api::etcdserverpb::{CompactionRequest, DeleteRangeRequest, PutRequest, TxnRequest};
use oxetcd_client::{
    ErrorKind,
    concurrency::{Election, Session},
    mirror::Syncer,
};

#[tokio::test]
async fn pages_show_one_revision_and_updates_begin_right_after_it() {
    let members = Members::start(1).await;
    let client = client(members.endpoints()).await;
    client.put(PutRequest::new("outside", "")).await.expect("a write");
    let keys: Vec<_> = (0..1100).map(|number| format!("in/{number:04}")).collect();
    for chunk in keys.chunks(100) {
        let success = chunk.iter().map(|key| PutRequest::new(key.clone(), "").into()).collect();
        client.txn(TxnRequest { success, ..Default::default() }).await.expect("a write");
    }
    let mut syncer = Syncer::new(client.clone(), "in/", 0).await.expect("a read");
    let mut copy = syncer.next_page().await.expect("a read").expect("a page");
    client.delete_range(DeleteRangeRequest::key("in/1099")).await.expect("a write");
    copy.extend(syncer.next_page().await.expect("a read").expect("a second page"));
    assert_eq!(syncer.next_page().await, Ok(None));
    assert_eq!(copy.into_iter().map(|kv| kv.key).collect::<Vec<_>>(), keys);
    let events = soon(syncer.updates().next()).await.expect("an update").response.events;
    assert_eq!(events.into_iter().filter_map(|event| Some(event.kv?.key)).collect::<Vec<_>>(), ["in/1099"]);

    client
        .compact(CompactionRequest { revision: syncer.revision() + 1, physical: true })
        .await
        .expect("history");
    let mut late = Syncer::new(client, "in/", syncer.revision()).await.expect("nothing is read yet");
    assert_eq!(late.next_page().await.expect_err("too late").kind(), Some(ErrorKind::Compacted));
}

#[tokio::test]
#[ignore = "full tier"]
async fn pages_are_bounded_in_bytes_when_large_values_follow_small_ones() {
    let members = Members::start(1).await;
    let client = client(members.endpoints()).await;
    let sizes: Vec<_> = (0..70).map(|number| if (20..50).contains(&number) { 1 << 20 } else { 1 }).collect();
    for (number, bytes) in sizes.iter().enumerate() {
        client.put(PutRequest::new(format!("{number:02}"), vec![1; *bytes])).await.expect("a write");
    }
    let mut syncer = Syncer::new(client, "", 0).await.expect("a read");
    let mut found = Vec::new();
    while let Some(page) = syncer.next_page().await.expect("a read") {
        assert!(page.iter().map(|kv| kv.value.len()).sum::<usize>() <= 16 << 20);
        found.extend(page.iter().map(|kv| kv.value.len()));
    }
    assert_eq!(found, sizes);
}

#[cfg(feature = "naming")]
#[tokio::test]
async fn registry_tracks_added_and_removed_instances() {
    use oxetcd_client::naming::{Instance, Registry};
    let members = Members::start(1).await;
    let client = client(members.endpoints()).await;
    let registry = Registry::new(client.clone(), "search");
    let of_go = r#"{"Op":0,"Addr":"a:1","Metadata":{"zone":2}}"#;
    for (key, value) in [("search/go", of_go), ("search/bad", "["), ("searching/x", of_go)] {
        client.put(PutRequest::new(key, value)).await.expect("a write");
    }
    assert_eq!(registry.list().await.expect("a read")["go"].metadata["zone"], 2);
    let mut follower = registry.follow();
    let mut addresses = async || -> Vec<_> {
        soon(follower.next())
            .await
            .expect("a change")
            .values()
            .map(|instance| instance.address.clone())
            .collect()
    };
    assert_eq!(addresses().await, ["a:1"]);
    let session = Session::new(client, 600).await.expect("a lease");
    registry.add("rust", &Instance::new("b:2"), session.lease()).await.expect("a write");
    assert_eq!(addresses().await, ["a:1", "b:2"]);
    registry.remove("go").await.expect("a write");
    assert_eq!(addresses().await, ["b:2"]);
    session.close().await.expect("it lives");
    assert!(addresses().await.is_empty());
}

#[tokio::test]
#[cfg(feature = "naming")]
#[ignore = "full tier"]
async fn a_follower_outlasts_its_clients_timeout() {
    use oxetcd_client::naming::{Instance, Registry};
    let members = Members::start(1).await;
    let timeout = std::time::Duration::from_secs(3);
    let client = client(members.endpoints()).await;
    let mut follower = Registry::new(client.with_timeout(timeout), "search").follow();
    assert!(follower.next().await.expect("a read").is_empty());
    let quiet = tokio::time::timeout(timeout * 3 / 2, follower.next()).await;
    assert!(quiet.is_err(), "{quiet:?}");
    Registry::new(client, "search").add("one", &Instance::new("a:1"), 0).await.expect("a write");
    assert_eq!(soon(follower.next()).await.expect("a change").len(), 1);
}

#[tokio::test]
async fn an_observer_is_a_stream() {
    let members = Members::start(1).await;
    let session = Session::new(client(members.endpoints()).await, 600).await.expect("a lease");
    let mut election = Election::new(&session, "e");
    let mut words = election.observe().map(|said| said.expect("the member is up").kv.value);
    election.campaign("one").await.expect("no rival");
    assert_eq!(soon(words.next()).await, Some("one".into()));
    election.proclaim("two").await.expect("it leads");
    assert_eq!(soon(words.next()).await, Some("two".into()));
}
