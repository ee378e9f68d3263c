//! One call of each kind of work, and the check of its response.

use super::{
    data::{self, expect},
    gateway::Gateway,
    scenario::{Plan, Work},
};
use crate::{command, target::MAX_RESPONSE_BYTES};
use futures::{StreamExt, stream};
use oxetcd_api::{
    etcdserverpb::{
        Compare, DeleteRangeRequest, DeleteRangeResponse, PutRequest, PutResponse, RangeRequest,
        RangeResponse, SnapshotRequest, TxnRequest, TxnResponse, WatchCreateRequest, WatchRequest,
        range_request::{SortOrder, SortTarget},
        response_op::Response,
        watch_request::RequestUnion,
    },
    mvccpb::KeyValue,
};
use oxetcd_grpc::etcdserverpb::{
    kv_client::KvClient, maintenance_client::MaintenanceClient, watch_client::WatchClient,
};
use std::{fs, process::Command, sync::OnceLock};
use tempfile::NamedTempFile;
use tokio::time::{Instant, sleep_until};
use tonic::{Status, Streaming, transport::Channel};

/// A client's way to the member.
pub(super) struct Caller<'a> {
    pub(super) plan: &'a Plan,
    pub(super) channel: Channel,
    pub(super) gateway: Option<Gateway>,
    /// Once set, no stream is read until then.
    pub(super) stopped_until: OnceLock<Instant>,
}

/// Calls `$method` of the KV service, or `$path` of the gateway.
macro_rules! unary {
    ($caller:ident, $method:ident, $path:literal, $request:expr) => {
        match &$caller.gateway {
            Some(gateway) => gateway.call($path, $request).await?,
            None => $caller.kv().$method($request).await?.into_inner(),
        }
    };
}

impl Caller<'_> {
    pub(super) async fn call(&self, number: usize) -> Result<(), Status> {
        let plan = self.plan;
        let group = number % plan.groups();
        let list = RangeRequest::prefix(data::prefix(plan, group));
        let mut replacements = data::puts(plan, group)
            .map(|put| PutRequest { value: data::value(number, plan.value_bytes), ..put });
        let got = match plan.work {
            Work::Puts | Work::PutsWithPrevKv => {
                let prev_kv = plan.work == Work::PutsWithPrevKv;
                let put = PutRequest { prev_kv, ..replacements.next().unwrap_or_default() };
                let response: PutResponse = unary!(self, put, "put", put);
                if !prev_kv {
                    return Ok(());
                }
                Vec::from_iter(response.prev_kv)
            }
            Work::Txns => {
                let unchanged = data::puts(plan, group).map(|put| Compare::version_eq(put.key, 1));
                let txn = replacements.fold(TxnRequest::when(unchanged).and_then(list), TxnRequest::and_then);
                listed(unary!(self, txn, "txn", txn))
            }
            Work::ListingTxns => {
                let txn = TxnRequest::default().and_then(list).and_then(PutRequest::new("listed", "yes"));
                listed(unary!(self, txn, "txn", txn))
            }
            Work::Lists | Work::SortedLists => self.list(list).await?,
            Work::DeletionsWithPrevKv => {
                let delete = DeleteRangeRequest { prev_kv: true, ..DeleteRangeRequest::prefix(list.key) };
                let response: DeleteRangeResponse = unary!(self, delete_range, "deleterange", delete);
                response.prev_kvs
            }
            Work::RangeStreams => {
                let mut pages = self.kv().range_stream(list).await?.into_inner();
                let mut got = Vec::new();
                while let Some(page) = self.next(&mut pages).await? {
                    got.extend(page.range_response.unwrap_or_default().kvs);
                }
                got
            }
            Work::LiveWatches | Work::HistoryWatches => self.watch(list).await?,
            Work::Snapshots => return self.snapshot().await,
        };
        data::check(plan, group, &got)
    }

    fn kv(&self) -> KvClient<Channel> {
        KvClient::new(self.channel.clone()).max_decoding_message_size(MAX_RESPONSE_BYTES)
    }

    async fn next<T>(&self, responses: &mut Streaming<T>) -> Result<Option<T>, Status> {
        if let Some(time) = self.stopped_until.get().filter(|time| **time > Instant::now()) {
            sleep_until(*time).await;
        }
        responses.message().await
    }

    async fn list(&self, mut list: RangeRequest) -> Result<Vec<KeyValue>, Status> {
        let is_sorted = self.plan.work == Work::SortedLists;
        if is_sorted {
            (list.sort_target, list.sort_order) = (SortTarget::Value.into(), SortOrder::Descend.into());
        }
        let mut response: RangeResponse = unary!(self, range, "range", list);
        if is_sorted {
            expect(response.kvs.is_sorted_by(|a, b| a.value >= b.value), "values out of order")?;
            response.kvs.sort_by(|a, b| a.key.cmp(&b.key));
        }
        Ok(response.kvs)
    }

    async fn watch(
        &self,
        RangeRequest { key, range_end, .. }: RangeRequest,
    ) -> Result<Vec<KeyValue>, Status> {
        let create =
            WatchCreateRequest { key, range_end, start_revision: 1, ..WatchCreateRequest::default() };
        let create = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        let mut client = WatchClient::new(self.channel.clone()).max_decoding_message_size(MAX_RESPONSE_BYTES);
        let mut responses = client.watch(stream::iter([create]).chain(stream::pending())).await?.into_inner();
        let mut got = Vec::new();
        while got.len() < self.plan.keys {
            let Some(response) = self.next(&mut responses).await? else { break };
            expect(!response.canceled, &format!("a cancellation: {}", response.cancel_reason))?;
            got.extend(response.events.into_iter().filter_map(|event| event.kv));
        }
        expect(got.is_sorted_by_key(|kv| kv.mod_revision), "events out of order")?;
        got.sort_by(|a, b| a.key.cmp(&b.key));
        Ok(got)
    }

    async fn snapshot(&self) -> Result<(), Status> {
        let mut client =
            MaintenanceClient::new(self.channel.clone()).max_decoding_message_size(MAX_RESPONSE_BYTES);
        let mut parts = client.snapshot(SnapshotRequest {}).await?.into_inner();
        let mut got = Vec::new();
        while let Some(part) = self.next(&mut parts).await? {
            got.extend_from_slice(&part.blob);
        }
        expect(got.len() > self.plan.keys * self.plan.value_bytes, &format!("only {} bytes", got.len()))?;
        let (database, digest) = got.split_at(got.len() - 32);
        let file = NamedTempFile::new()?;
        fs::write(&file, database)?;
        let sum = command::output_of(Command::new("sha256sum").arg(file.path()));
        let sum = sum.map_err(|error| Status::internal(format!("{error:#}")))?;
        let digest: String = digest.iter().map(|byte| format!("{byte:02x}")).collect();
        expect(sum.starts_with(&digest), "a wrong checksum")
    }
}

/// The values of a transaction's first operation.
fn listed(response: TxnResponse) -> Vec<KeyValue> {
    match response.responses.into_iter().next().and_then(|operation| operation.response) {
        Some(Response::ResponseRange(range)) => range.kvs,
        _ => Vec::new(),
    }
}
