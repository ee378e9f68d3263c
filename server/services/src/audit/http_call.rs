//! The audit log's record of a plain HTTP request.

use super::{Audit, Record};
use http::{Request, StatusCode};
use oxetcd_node::{RequestNames, UserSlot};
use oxetcd_transport::server::Remote;
use std::{
    sync::Arc,
    time::{Instant, SystemTime},
};
use tonic::Code;

/// A request in progress. It is recorded when it is dropped; without a status, as cancelled.
pub struct HttpCall {
    audit: Arc<Audit>,
    /// The HTTP method and path. The query is left out, because it can hold a key's value.
    method: String,
    remote: Remote,
    user: UserSlot,
    began: Instant,
    details: HttpDetails,
}

/// The fields that only the audit record of an HTTP request has.
#[derive(Default)]
pub(crate) struct HttpDetails {
    pub(super) names: RequestNames,
    pub(super) status: Option<StatusCode>,
}

impl HttpCall {
    /// Starts the record, and adds extensions to `request` in which its handler leaves the user and the names
    /// to log.
    pub fn begin<B>(audit: &Arc<Audit>, request: &mut Request<B>, remote: Remote) -> Self {
        let user = UserSlot::for_request(request);
        let details = HttpDetails::default();
        request.extensions_mut().insert(user.clone());
        request.extensions_mut().insert(details.names.clone());
        let method = format!("{} {}", request.method(), request.uri().path());
        HttpCall { audit: audit.clone(), method, remote, user, began: Instant::now(), details }
    }

    /// Ends the call with the response's `status`.
    pub fn end(mut self, status: StatusCode) {
        self.details.status = Some(status);
    }
}

impl Drop for HttpCall {
    fn drop(&mut self) {
        let code = match self.details.status.map(|status| status.as_u16()) {
            None => Code::Cancelled,
            Some(200..300) => Code::Ok,
            Some(401) => Code::Unauthenticated,
            Some(404) => Code::NotFound,
            Some(300..500) => Code::FailedPrecondition,
            Some(_) => Code::Unknown,
        };
        let record = Record {
            ended: SystemTime::now(),
            remote: self.remote,
            user: Some(self.user.clone()),
            path: std::mem::take(&mut self.method).into(),
            code,
            took: self.began.elapsed(),
            outcome: Default::default(),
            http: Some(std::mem::take(&mut self.details)),
        };
        self.audit.record(record, &[]);
    }
}
