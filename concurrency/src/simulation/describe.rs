//! Puts requests and responses into words for a trace.

use bytes::Bytes;
use oxetcd_api::{
    KeyRange,
    etcdserverpb::{
        Compare, RangeRequest, RangeResponse, RequestOp, TxnRequest, TxnResponse, WatchResponse,
        compare::{CompareResult, TargetUnion},
        range_request::{SortOrder, SortTarget},
        request_op::Request,
        response_op::Response,
    },
    mvccpb::{Event, KeyValue},
};

const MAX_BYTES_SHOWN: usize = 60;
const MAX_ITEMS_SHOWN: usize = 6;

fn quoted(bytes: &[u8]) -> String {
    match bytes.len() {
        ..=MAX_BYTES_SHOWN => format!("\"{}\"", bytes.escape_ascii()),
        length => format!("\"{}...\" ({length} bytes)", bytes[..MAX_BYTES_SHOWN].escape_ascii()),
    }
}

fn list(items: impl ExactSizeIterator<Item = String>, separator: &str) -> String {
    let count = items.len();
    let shown = items.take(MAX_ITEMS_SHOWN).collect::<Vec<_>>().join(separator);
    match count {
        0 => "nothing".to_owned(),
        1..=MAX_ITEMS_SHOWN => shown,
        _ => format!("{shown} and {} more", count - MAX_ITEMS_SHOWN),
    }
}

pub(super) fn keys(key: &Bytes, range_end: &Bytes) -> String {
    match KeyRange::new(key.clone(), range_end.clone()) {
        KeyRange::Single(key) => quoted(&key),
        range if range == KeyRange::prefix(key.clone()) => format!("prefix {}", quoted(key)),
        KeyRange::From(start) => format!("{}..", quoted(&start)),
        KeyRange::Between(start, end) => format!("{}..{}", quoted(&start), quoted(&end)),
    }
}

pub(super) fn range(request: &RangeRequest) -> String {
    let selection = match (request.limit, request.sort_target(), request.sort_order()) {
        (1, SortTarget::Create, SortOrder::Ascend) => "the oldest of ".to_owned(),
        (1, SortTarget::Create, SortOrder::Descend) => "the newest of ".to_owned(),
        (limit @ 1.., ..) => format!("up to {limit} of "),
        _ => String::new(),
    };
    let mut text = format!("get {selection}{}", keys(&request.key, &request.range_end));
    for (words, revision) in [
        ("created from", request.min_create_revision),
        ("created up to", request.max_create_revision),
        ("modified from", request.min_mod_revision),
        ("modified up to", request.max_mod_revision),
        ("at", request.revision),
    ] {
        if revision != 0 {
            text += &format!(" {words} revision {revision}");
        }
    }
    text
}

pub(super) fn range_result(request: &RangeRequest, response: &RangeResponse) -> String {
    let found = |kv: &KeyValue| match request.range_end.is_empty() {
        true => quoted(&kv.value),
        false if kv.value.is_empty() => quoted(&kv.key),
        false => format!("{} = {}", quoted(&kv.key), quoted(&kv.value)),
    };
    match request.count_only {
        true => format!("{} -> {} keys", range(request), response.count),
        false => format!("{} -> {}", range(request), list(response.kvs.iter().map(found), ", ")),
    }
}

fn comparison(compare: &Compare) -> String {
    let keys = keys(&compare.key, &compare.range_end);
    let operator = match compare.result() {
        CompareResult::Equal => "==",
        CompareResult::NotEqual => "!=",
        CompareResult::Less => "<",
        CompareResult::Greater => ">",
    };
    let (field, operand) = match &compare.target_union {
        Some(TargetUnion::CreateRevision(0)) if operator == "==" => return format!("{keys} is absent"),
        Some(TargetUnion::CreateRevision(revision)) => ("create_revision", revision.to_string()),
        Some(TargetUnion::ModRevision(revision)) => ("mod_revision", revision.to_string()),
        Some(TargetUnion::Version(version)) => ("version", version.to_string()),
        Some(TargetUnion::Lease(lease)) => ("lease", lease.to_string()),
        Some(TargetUnion::Value(value)) => ("value", quoted(value)),
        None => (compare.target().as_str_name(), "0".to_owned()),
    };
    format!("{field}({keys}) {operator} {operand}")
}

fn operation(operation: &RequestOp, response: Option<&Response>) -> String {
    match (&operation.request, response) {
        (Some(Request::RequestRange(request)), Some(Response::ResponseRange(response))) => {
            range_result(request, response)
        }
        (Some(Request::RequestRange(request)), _) => range(request),
        (Some(Request::RequestTxn(request)), Some(Response::ResponseTxn(response))) => {
            format!("[{}]", txn(request, Some(response)))
        }
        (Some(Request::RequestTxn(request)), _) => format!("[{}]", txn(request, None)),
        (Some(Request::RequestDeleteRange(delete)), _) => {
            format!("delete {}", keys(&delete.key, &delete.range_end))
        }
        (Some(Request::RequestPut(put)), _) => {
            let value = if put.ignore_value { "its current value".to_owned() } else { quoted(&put.value) };
            let lease = if put.lease == 0 { String::new() } else { format!(" with lease {}", put.lease) };
            format!("put {} = {value}{lease}", quoted(&put.key))
        }
        (None, _) => "an empty operation".to_owned(),
    }
}

/// Describes a transaction by the branch that ran, or by its success branch if there is no response.
pub(super) fn txn(request: &TxnRequest, response: Option<&TxnResponse>) -> String {
    let (branch, link) = match response.map(|response| response.succeeded) {
        None => (&request.success, " then"),
        Some(true) => (&request.success, ": true, so"),
        Some(false) => (&request.failure, ": false, so"),
    };
    let response_to = |at: usize| response?.responses.get(at)?.response.as_ref();
    let operations = list(branch.iter().enumerate().map(|(at, op)| operation(op, response_to(at))), "; ");
    match request.compare.is_empty() {
        true => operations,
        false => format!("if {}{link} {operations}", list(request.compare.iter().map(comparison), " and ")),
    }
}

pub(super) fn events(response: &WatchResponse) -> String {
    let event = |event: &Event| match event.is_put() {
        true => {
            format!("put {} = {} (revision {})", quoted(event.key()), quoted(event.value()), event.revision())
        }
        false => format!("delete {} (revision {})", quoted(event.key()), event.revision()),
    };
    list(response.events.iter().map(event), ", ")
}

pub(super) fn key_names<'a>(kvs: impl Iterator<Item = &'a KeyValue>) -> String {
    list(kvs.map(|kv| quoted(&kv.key)).collect::<Vec<_>>().into_iter(), ", ")
}
