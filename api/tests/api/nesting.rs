//! Transactions nested to the depth limit are encoded, decoded and dropped on a default-sized stack.

use oxetcd_api::{
    etcdserverpb::{
        InternalRaftRequest, PutRequest, RequestOp, ResponseOp, TxnRequest, TxnResponse, request_op::Request,
        response_op::Response,
    },
    internal::limits,
};
use prost::Message;

fn op(txn: TxnRequest) -> RequestOp {
    RequestOp { request: Some(Request::RequestTxn(txn)) }
}

/// A transaction that is `levels` deep, including itself, with one put at each level.
fn nested(levels: usize) -> TxnRequest {
    let put = |level: usize| {
        let put = PutRequest { key: format!("k{level}").into(), ..Default::default() };
        RequestOp { request: Some(Request::RequestPut(put)) }
    };
    let innermost = TxnRequest { success: vec![put(levels)], ..Default::default() };
    (1..levels).rev().fold(innermost, |txn, level| match level % 2 {
        0 => TxnRequest { success: vec![put(level), op(txn)], ..Default::default() },
        _ => TxnRequest { failure: vec![op(txn), put(level)], ..Default::default() },
    })
}

#[test]
fn nested_txns_decode_up_to_the_limit() {
    for levels in [1, 2, 3, 49, 50, 128, limits::TXN_LEVELS] {
        let entry = InternalRaftRequest { txn: Some(nested(levels)), ..Default::default() };
        let read = InternalRaftRequest::decode(&entry.encode_to_vec()[..]);
        assert!(read.is_ok_and(|read| read == entry), "{levels} levels");
    }
    let deeper = nested(limits::TXN_LEVELS + 1).encode_to_vec();
    let refused = TxnRequest::decode(&deeper[..]).expect_err("it is too deep");
    assert!(refused.to_string().contains("nested too deeply"), "{refused}");
}

#[test]
fn responses_decode_to_the_nesting_limit() {
    let answer = |txn| ResponseOp { response: Some(Response::ResponseTxn(txn)) };
    let deep = (1..limits::TXN_LEVELS).fold(TxnResponse::default(), |txn, _| TxnResponse {
        succeeded: true,
        responses: vec![answer(txn)],
        ..Default::default()
    });
    assert_eq!(TxnResponse::decode(&deep.encode_to_vec()[..]), Ok(deep));
}

/// Protobuf decodes concatenated messages as one merged message.
#[test]
fn concatenated_messages_are_merged() {
    let first = nested(3);
    let second = nested(2);
    let parts = [op(first.clone()).encode_to_vec(), op(second.clone()).encode_to_vec()].concat();
    let mut both = first;
    both.success.extend(second.success);
    both.failure.extend(second.failure);
    assert_eq!(RequestOp::decode(&parts[..]), Ok(op(both.clone())));
    // The same within another transaction.
    let length = u8::try_from(parts.len()).expect("it is short");
    assert!(length < 128);
    let outer = [&[2 << 3 | 2, length][..], &parts].concat();
    let outer = [&[4 << 3 | 2, outer.len() as u8][..], &outer].concat();
    let read = RequestOp::decode(&outer[..]);
    assert_eq!(read, Ok(op(TxnRequest { success: vec![op(both)], ..Default::default() })));
}

#[test]
fn damage_is_an_error() {
    let whole = op(nested(4)).encode_to_vec();
    for length in 1..whole.len() {
        let cut = RequestOp::decode(&whole[..length]);
        assert!(cut.is_err(), "the first {length} bytes");
    }
}
