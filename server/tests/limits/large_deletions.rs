//! Deletions whose previous values are read after they have been applied.

use crate::support::Server;
use etcd_client::{Client, ConnectOptions, DeleteOptions, Error, Permission, Txn, TxnOp, TxnOpResponse};
use oxetcd_api::etcdserverpb::{
    DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest, TxnResponse, response_op::Response,
};
use oxetcd_grpc::etcdserverpb::kv_client::KvClient;

const KEYS: usize = 20;

#[tokio::test]
#[ignore = "full tier"]
async fn previous_values_need_the_read_permission_and_arrive_whole() -> Result<(), Error> {
    let dir = tempfile::tempdir()?;
    let server = Server::start(dir.path(), &["--bcrypt-cost=4"]);
    let mut admin = Client::connect([server.url()], None).await?;
    for name in ["root", "writer"] {
        admin.role_add(name).await?;
        admin.user_add(name, "secret", None).await?;
        admin.user_grant_role(name, name).await?;
    }
    admin.role_grant_permission("writer", Permission::write("k").with_prefix()).await?;
    admin.auth_enable().await?;
    let login = |name| Client::connect([server.url()], Some(ConnectOptions::new().with_user(name, "secret")));
    let mut root = login("root").await?;
    let mut writer = login("writer").await?;
    let value = |number| vec![number as u8; 100_000];
    for is_in_txn in [false, true] {
        let mut revision = 0;
        for number in 0..KEYS {
            revision =
                root.put(format!("k{number:02}"), value(number), None).await?.header().unwrap().revision();
        }
        let delete = async |client: &mut Client| {
            let options = Some(DeleteOptions::new().with_prefix().with_prev_key());
            if !is_in_txn {
                return client.delete("k", options).await;
            }
            match &client.txn(Txn::new().and_then([TxnOp::delete("k", options)])).await?.op_responses()[..] {
                [TxnOpResponse::Delete(deleted)] => Ok(deleted.clone()),
                other => panic!("{} responses", other.len()),
            }
        };
        assert!(
            delete(&mut writer).await.is_err_and(|error| error.to_string().contains("permission denied"))
        );
        let deleted = delete(&mut root).await?;
        assert!(deleted.prev_kvs().iter().map(|kv| kv.value().to_vec()).eq((0..KEYS).map(value)));
        let header = deleted.header().unwrap();
        assert_eq!((deleted.deleted(), header.revision()), (KEYS as i64, revision + 1));
        assert_eq!(header.member_id() == 0, is_in_txn);
    }
    Ok(())
}

/// The keys that each operation has returned.
fn outline(txn: &TxnResponse) -> String {
    let operations = txn.responses.iter().map(|operation| {
        let (kvs, totals) = match operation.response.as_ref().unwrap() {
            Response::ResponseTxn(nested) => return outline(nested),
            Response::ResponsePut(put) => (put.prev_kv.as_slice(), String::new()),
            Response::ResponseRange(range) => (&range.kvs[..], format!("/{}/{}", range.count, range.more)),
            Response::ResponseDeleteRange(delete) => (&delete.prev_kvs[..], format!("/{}", delete.deleted)),
        };
        kvs.iter().map(|kv| kv.key[1] as char).collect::<String>() + &totals
    });
    format!("{}({})", txn.succeeded, operations.collect::<Vec<_>>().join(" "))
}

#[tokio::test]
async fn large_nested_txn_responses_keep_their_order() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path(), &[]);
    let mut kv = KvClient::connect(server.url()).await.unwrap().max_decoding_message_size(usize::MAX);
    for key in ["aa", "ab", "bc", "bd", "ce"] {
        kv.put(PutRequest::new(key, vec![0; 1 << 20])).await.unwrap();
    }
    let all = RangeRequest { range_end: "z".into(), ..RangeRequest::key("a") };
    let delete =
        |prefix: &'static str| DeleteRangeRequest { prev_kv: true, ..DeleteRangeRequest::prefix(prefix) };
    let nested = TxnRequest::default().and_then(delete("x")).and_then(delete("a")).and_then(all.clone());
    let txn = TxnRequest::default()
        .and_then(RangeRequest { limit: 4, ..all.clone() })
        .and_then(nested)
        .and_then(TxnRequest::default())
        .and_then(PutRequest { prev_kv: true, ..PutRequest::new("ce", "") })
        .and_then(delete("b"))
        .and_then(all);
    let response = kv.txn(txn).await.unwrap().into_inner();
    assert_eq!(outline(&response), "true(abcd/5/true true(/0 ab/2 cde/3/false) true() e cd/2 e/1/false)");
}
