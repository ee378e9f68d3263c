//! The handle for leases. Grants and revocations are replicated; renewals are served by the leader (see
//! [`lessor`]).

use super::{
    ReadPath, WritePath,
    estimates::SMALL_BYTES,
    read,
    write::{entry, response, write},
};
use crate::{
    Error,
    authz::{self, Authorizer, Context},
    health::Redirection,
    lessor::{LeaseManager, LessorError, TimeToLive},
    log_client::LogClient,
    observe::spans,
    overload::Client,
    space::quota,
};
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{
        LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveResponse, LeaseLeasesResponse,
        LeaseRevokeRequest, LeaseRevokeResponse, LeaseStatus, LeaseTimeToLiveRequest,
        LeaseTimeToLiveResponse,
    },
};
use oxetcd_auth::{AuthError, Caller};
use oxetcd_transport::server::Remote;
use std::{pin::pin, sync::Arc, time::Duration};

/// A read of more keys or leases than this runs in the background.
const INLINE_ITEMS: usize = 1000;
/// Keys whose permissions are checked before the task yields its worker.
const CHECKS_PER_PERMIT: usize = 512;
/// The memory for sorting and encoding one lease of a list.
const LISTED_LEASE_BYTES: usize = 32;
/// The memory for sorting and encoding one key of a lease, not counting the two copies of the key itself.
const LISTED_KEY_BYTES: usize = 64;

/// Grants, renews and revokes leases. With auth enabled, clients' requests need an authenticated user.
#[derive(Clone, Copy)]
pub struct Leases<'a> {
    pub(crate) authorizer: &'a Authorizer,
    pub(crate) leases: &'a LeaseManager,
    pub(crate) log: &'a LogClient,
    pub(crate) reads: &'a Arc<ReadPath>,
    pub(crate) redirection: &'a Redirection,
    pub(crate) writes: &'a WritePath,
}

#[derive(Clone, Copy)]
enum Access {
    Read,
    Write,
}

impl Leases<'_> {
    /// Grants a lease. An id of 0 is replaced by an unused one.
    pub async fn grant(
        self,
        context: &Context,
        mut request: LeaseGrantRequest,
    ) -> Result<LeaseGrantResponse, Error> {
        context.require_user(self.authorizer).await?;
        while request.id == 0 {
            // Clients expect positive ids.
            request.id = self.log.next_id().cast_signed() & LeaseId::MAX;
        }
        if let Some(seen) = context.seen() {
            seen.granted_lease().get_or_init(|| request.id);
        }
        let mut span = spans::lease_grant(context.span.as_ref(), &request);
        let applied =
            write(self.writes, context, quota::LEASE_BYTES, &mut span, entry!(lease_grant: request));
        response!(self.writes, LeaseGrant, applied.await?)
    }

    /// Revokes a lease and deletes its keys. Needs write permission on them.
    pub async fn revoke(self, context: &Context, id: LeaseId) -> Result<LeaseRevokeResponse, Error> {
        let caller = context.require_user(self.authorizer).await?;
        if caller.is_some_and(|caller| self.reads.machine().auth().may_administer(&caller).is_ok()) {
            // This deletes keys, and the state machine checks the age of a token only for other users.
            context.confirm_token_with_quorum(self.authorizer).await?;
        }
        let mut span = spans::lease_revoke(context.span.as_ref(), id);
        let applied =
            write(self.writes, context, 0, &mut span, entry!(lease_revoke: LeaseRevokeRequest { id }));
        response!(self.writes, LeaseRevoke, applied.await?)
    }

    /// Renews a lease. Needs write permission on its keys. The TTL of an unknown lease is 0.
    pub async fn keep_alive(self, context: &Context, id: LeaseId) -> Result<LeaseKeepAliveResponse, Error> {
        let _span = spans::lease_renew(context.span.as_ref(), id);
        if let Some(caller) = context.require_user(self.authorizer).await? {
            self.check_keys(caller, id, Access::Write).await?;
        }
        // The header is read before the renewal: the lease was then alive at the header's revision, but may
        // not be at a later one.
        let header = self.writes.complete_header(None);
        // Tried even while this member redirects: a follower whose disk hangs still reaches the leader.
        let renewal = pin!(self.leases.renew(id));
        let ttl = match self.redirection.interrupt(context.retries, renewal).await? {
            Err(LessorError::NotFound) => 0,
            renewed => renewed?,
        };
        Ok(LeaseKeepAliveResponse { header, id, ttl })
    }

    /// Returns a lease's remaining TTL, which is -1 for an unknown lease. Listing its keys needs read
    /// permission on them.
    pub async fn time_to_live(
        self,
        context: &Context,
        request: LeaseTimeToLiveRequest,
    ) -> Result<LeaseTimeToLiveResponse, Error> {
        let caller = context.require_user(self.authorizer).await?;
        // Listing the keys fails if users or roles change from here on.
        let checked_at = self.reads.machine().auth().revision();
        if let Some(caller) = caller.as_ref().filter(|_| request.keys) {
            self.check_keys(caller.clone(), request.id, Access::Read).await?;
        }
        let header = self.writes.complete_header(None);
        let client = Client::new(caller.as_ref(), context.client);
        let query = pin!(self.leases.time_to_live(request, client.id));
        let response = match self.redirection.interrupt(context.retries, query).await? {
            Err(LessorError::NotFound) => {
                LeaseTimeToLiveResponse { id: request.id, ttl: -1, ..Default::default() }
            }
            found => self.with_keys(found?, &client).await?,
        };
        if request.keys {
            // Since the first check, keys may have been attached, and auth enabled. The leader may also know
            // keys that this member has not applied. So the keys in the response are checked again.
            let reader =
                if caller.is_some() { caller.clone() } else { context.require_user(self.authorizer).await? };
            if !response.keys.is_empty() {
                context.reject_revoked_token(self.authorizer, reader.as_ref())?;
            }
            let machine = self.reads.machine();
            let permissions = authz::permissions(&machine, reader);
            if permissions.admin().is_err() {
                run_checks(&mut response.keys.iter().map(|key| permissions.read(key, &[]))).await?;
            }
        }
        let caller = caller.filter(|_| request.keys).map(|caller| Caller { revision: checked_at, ..caller });
        authz::check_unchanged(&self.reads.machine(), caller.as_ref())?;
        Ok(LeaseTimeToLiveResponse { header, ..response })
    }

    /// Lists all leases, by a linearizable read. Needs read permission on their keys.
    pub async fn list(self, context: &Context) -> Result<LeaseLeasesResponse, Error> {
        context.read_barrier(self.authorizer).await?;
        let caller = context.require_user(self.authorizer).await?;
        let client = Client::new(caller.as_ref(), context.client);
        let machine = self.reads.machine();
        let is_revoked = context.reject_revoked_token(self.authorizer, caller.as_ref()).is_err();
        let reader = caller.filter(|caller| is_revoked || machine.auth().may_administer(caller).is_err());
        let items = {
            let book = machine.leases().lock();
            book.len() + if reader.is_some() { book.attached_len() } else { 0 }
        };
        let leases =
            self.sized(&client, items, move |reads, pause| readable_leases(reads, reader, pause)).await??;
        Ok(LeaseLeasesResponse { header: self.writes.complete_header(None), leases })
    }

    /// The memory that listing the keys of a lease takes; zero if it needs no reservation.
    pub async fn sort_bytes_of_keys(self, context: &Context, id: LeaseId) -> Result<usize, Error> {
        let caller = context.require_user(self.authorizer).await?;
        let client = Client::new(caller.as_ref(), context.client);
        // Checked first, so that an unauthorized caller cannot occupy a thread or reserve memory.
        if let Some(caller) = caller {
            self.check_keys(caller, id, Access::Read).await?;
        }
        let Some(keys) = self.reads.machine().leases().lock().keys_of(id) else { return Ok(0) };
        let measured = self.sized(&client, keys.len(), move |_, pause| {
            let mut bytes = 0;
            for (done, key) in (1..).zip(keys.iter()) {
                bytes += LISTED_KEY_BYTES + 2 * key.len();
                if done % INLINE_ITEMS == 0 {
                    pause();
                }
            }
            bytes
        });
        measured.await.map(zero_if_small)
    }

    /// The memory that [`Leases::list`] takes; zero if it needs no reservation.
    pub async fn sort_bytes_of_list(self, context: &Context) -> Result<usize, Error> {
        context.require_user(self.authorizer).await?;
        Ok(zero_if_small(self.reads.machine().leases().lock().len() * LISTED_LEASE_BYTES))
    }

    /// How long a follower is kept waiting for a forwarded request, before it is told to try again.
    ///
    /// The leader's confirmation by a quorum can wait for four syncs, each of which can take an election
    /// timeout without causing an election. The whole request timeout would be too long, because a follower
    /// that runs etcd tries a new leader only after this member has responded.
    pub fn forwarded_timeout(self) -> Duration {
        (4 * self.log.leadership().election).max(Duration::from_secs(1))
    }

    /// Serves a renewal that a follower has authorized and forwarded. Returns the TTL in seconds.
    pub async fn forwarded_keep_alive(self, id: LeaseId) -> Result<i64, Error> {
        Ok(self.leases.renew_here(id).await?)
    }

    /// Serves a TTL query that a follower has authorized and forwarded. The response has no header.
    pub async fn forwarded_time_to_live(
        self,
        request: LeaseTimeToLiveRequest,
    ) -> Result<LeaseTimeToLiveResponse, Error> {
        self.with_keys(
            self.leases.time_to_live_here(request).await?,
            &Client::named(("lease", request.id), Remote::Unix),
        )
        .await
    }

    /// Completes a response with its keys.
    async fn with_keys(self, found: TimeToLive, client: &Client) -> Result<LeaseTimeToLiveResponse, Error> {
        self.sized(client, found.keys_to_copy(), |_, pause| found.into_response(pause)).await
    }

    /// Runs `work` on `items` keys or leases: at once if they are few, and otherwise as a large read.
    async fn sized<T: Send + 'static>(
        self,
        client: &Client,
        items: usize,
        work: impl FnOnce(&ReadPath, &dyn Fn()) -> T + Send + 'static,
    ) -> Result<T, Error> {
        if items <= INLINE_ITEMS {
            return Ok(work(self.reads, &|| {}));
        }
        read::in_background(self.reads, client, |reads, pause| Ok(work(reads, pause))).await
    }

    /// Checks the caller's access to the keys of a lease. The check runs on the async worker, so that a
    /// renewal never queues behind long reads.
    async fn check_keys(self, caller: Caller, id: LeaseId, access: Access) -> Result<(), AuthError> {
        let machine = self.reads.machine();
        let permissions = authz::permissions(&machine, Some(caller));
        if permissions.admin().is_ok() {
            return Ok(());
        }
        let Some(keys) = machine.leases().lock().keys_of(id) else { return Ok(()) };
        match access {
            Access::Read => run_checks(&mut permissions.read_checks(&keys)).await,
            Access::Write => run_checks(&mut permissions.write_checks(&keys)).await,
        }
    }
}

/// Stops at the first denial, and yields the worker between batches.
async fn run_checks(
    checks: &mut (dyn Iterator<Item = Result<(), AuthError>> + Send),
) -> Result<(), AuthError> {
    for (done, check) in (1..).zip(checks) {
        check?;
        if done % CHECKS_PER_PERMIT == 0 {
            tokio::task::yield_now().await;
        }
    }
    Ok(())
}

fn zero_if_small(bytes: usize) -> usize {
    if bytes < SMALL_BYTES { 0 } else { bytes }
}

/// All leases, if `reader` may read their keys. `None` is a caller that may read everything.
fn readable_leases(
    reads: &ReadPath,
    reader: Option<Caller>,
    pause: &dyn Fn(),
) -> Result<Vec<LeaseStatus>, AuthError> {
    let machine = reads.machine();
    let leases = machine.leases().lock().snapshot();
    let ids = leases.ids(pause);
    if reader.is_some() {
        let permissions = authz::permissions(&machine, reader);
        for keys in ids.iter().filter_map(|id| leases.keys_of(*id)) {
            pause();
            permissions.read_checks(&keys).try_for_each(|check| check.map(|()| pause()))?;
        }
    }
    Ok(ids.into_iter().map(|id| LeaseStatus { id }).collect())
}
