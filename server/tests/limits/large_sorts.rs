//! Sorts reserve their memory first, and are refused only if they cannot fit.

use crate::limits::memory::{CHARGED, DELAYED, MIB, connect, metric, start, unread, until};
use http_body_util::BodyExt;
use oxetcd_api::etcdserverpb::{
    LeaseTimeToLiveRequest, PutRequest, RangeRequest, TxnRequest, range_request::SortTarget,
};
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;
use prost::Message;
use tonic::Code;

fn sorted(target: SortTarget) -> RangeRequest {
    RangeRequest { sort_target: target.into(), ..RangeRequest::prefix("k") }
}

#[tokio::test]
#[ignore = "full tier"]
async fn unread_sorted_ranges_hold_little_memory_and_complete() {
    let (_dir, server) = start(0).await;
    let mut kv = KvClient::new(connect(&server).await);
    for number in 0..200u8 {
        kv.put(PutRequest::new(format!("k{number}"), vec![number; 60_000])).await.unwrap();
    }
    let by_value = sorted(SortTarget::Value);
    let reading = TxnRequest::default().and_then(by_value.clone());
    let mut bodies = Vec::new();
    for (method, message) in [
        ("KV/Range", by_value.encode_to_vec()),
        ("KV/Txn", reading.encode_to_vec()),
        ("KV/Txn", reading.and_then(PutRequest::new("a", "")).encode_to_vec()),
        ("KV/RangeStream", by_value.encode_to_vec()),
        ("KV/RangeStream", sorted(SortTarget::Mod).encode_to_vec()),
    ] {
        bodies.push(unread(&server, method, &message).await.unwrap());
        assert!(metric(&server, CHARGED) < 8 * MIB && metric(&server, DELAYED) == 0, "{method}");
    }
    for body in bodies {
        assert!(body.collect().await.unwrap().to_bytes().len() > 12_000_000);
    }
}

#[tokio::test]
#[ignore = "full tier"]
async fn sort_over_memory_limit_is_refused_before_any_write() {
    let (_dir, server) = start(49).await;
    let mut kv = KvClient::new(connect(&server).await).max_decoding_message_size(usize::MAX);
    let all = RangeRequest { keys_only: true, ..sorted(SortTarget::Mod) };
    let half = RangeRequest { limit: 25, ..all.clone() };
    let twice = TxnRequest::default().and_then(half.clone()).and_then(half.clone());
    let writing = TxnRequest::default().and_then(PutRequest::new("a", "")).and_then(twice.clone());
    for refusal in [
        kv.range(all.clone()).await.err(),
        kv.range_stream(all).await.err(),
        kv.txn(twice).await.err(),
        kv.txn(writing).await.err(),
    ] {
        let status = refusal.expect("it is refused");
        assert!(
            status.code() == Code::ResourceExhausted && status.message().contains("--memory-budget-bytes"),
            "{status}"
        );
    }
    assert_eq!(kv.range(RangeRequest::key("a")).await.unwrap().into_inner().count, 0);
    assert_eq!(kv.range(half).await.unwrap().into_inner().kvs.len(), 25, "more than the budget");
}

#[tokio::test]
async fn lease_key_listing_waits_for_memory_budget() {
    // Three responses of 2.4 MiB fit the 8 MiB, but building one takes twice its size.
    let (_dir, server) = start(2).await;
    let put = PutRequest { lease: 1, ..PutRequest::new("k".repeat(400 << 10), "") };
    KvClient::new(connect(&server).await).put(put).await.unwrap();
    let message = LeaseTimeToLiveRequest { id: 1, keys: true }.encode_to_vec();
    let list = || unread(&server, "Lease/LeaseTimeToLive", &message);
    let held = [list().await.unwrap(), list().await.unwrap()];
    assert!(metric(&server, CHARGED) < 6 * MIB && metric(&server, DELAYED) == 0);
    let (third, ()) = tokio::join!(list(), async {
        until("a delay", || metric(&server, DELAYED) > 0).await;
        drop(held);
    });
    assert!(third.unwrap().collect().await.unwrap().to_bytes().len() > 2 * MIB);
}
