//! Lets the members of a new cluster find each other through another etcd cluster, the discovery service.
//!
//! The operator writes the cluster's size to `/_etcd/registry/TOKEN/_config/size` in the service, with an
//! unused token. Each member then writes its name and peer URLs to `/_etcd/registry/TOKEN/members/ID` and
//! waits until that many have registered. The first ones by create revision form the cluster; later ones get
//! [`DiscoveryError::Full`].

use crate::fatal::DiscoveryError;
use bytes::Bytes;
use oxetcd_api::{
    KeyRange,
    etcdserverpb::{PutRequest, RangeRequest, WatchCreateRequest},
    mvccpb::KeyValue,
};
use oxetcd_client::{Client, Config, Credentials, Error, FileTls};
use oxetcd_config::DiscoveryService;
use oxetcd_machine::MemberId;
use std::time::Duration;

/// Maximum exponent of the retry backoff.
const MAX_BACKOFF_EXPONENT: u32 = 8;

/// Registers the member `id` with its name and peer URLs (`a=http://x:2380,a=http://y:2380`), waits until the
/// cluster is complete, and returns its members in the format of `--initial-cluster`.
///
/// Failed requests are retried indefinitely with exponential backoff.
///
/// # Errors
/// When the cluster's size is missing or invalid, the cluster is full, or the client cannot be set up.
pub(super) async fn join(
    service: &DiscoveryService,
    id: MemberId,
    member: &str,
) -> Result<String, DiscoveryError> {
    let client = connect(service).await?;
    let registration = Registration {
        calls: client.with_timeout(service.request_timeout),
        client,
        token: &service.token,
        key: member_key(&service.token, id),
    };
    // Checked first, so that a surplus member leaves no key behind.
    registration.status().await?;
    registration.register(member).await;
    loop {
        let (registered, size, revision) = registration.status().await?;
        if registered.len() >= size {
            tracing::info!(size, found = registered.len(), "found all needed peers from discovery service");
            return Ok(registered.cluster(size));
        }
        tracing::info!(size, found = registered.len(), "waiting for peers from discovery service");
        registration.wait_for_change(revision).await;
    }
}

async fn connect(service: &DiscoveryService) -> Result<Client, DiscoveryError> {
    let mut config = Config::new(service.endpoints.iter().cloned());
    config.first_connection_timeout = None;
    config.dial_timeout = Some(service.dial_timeout);
    config.keep_alive_time = Some(service.keep_alive_time).filter(|time| !time.is_zero());
    config.keep_alive_timeout = service.keep_alive_timeout;
    if !service.user.is_empty() {
        let (user, password) = match service.user.split_once(':') {
            Some((user, password)) if service.password.is_empty() => (user, password),
            _ => (service.user.as_str(), service.password.as_str()),
        };
        config.credentials =
            Some(Credentials::Password { user: user.to_owned(), password: password.to_owned() });
    }
    config.tls = FileTls::if_needed(service.tls.clone(), !service.insecure_transport, &service.endpoints)?;
    Ok(Client::connect(config).await?)
}

struct Registration<'a> {
    client: Client,
    /// The same client with a request timeout.
    calls: Client,
    token: &'a str,
    /// Key of this member.
    key: String,
}

impl Registration<'_> {
    /// The key range of all members.
    fn members(&self) -> (Bytes, Bytes) {
        match KeyRange::prefix(members_prefix(self.token).into()) {
            KeyRange::Between(key, end) => (key, end),
            KeyRange::Single(key) | KeyRange::From(key) => (key, Bytes::from_static(b"\0")),
        }
    }

    /// The registered members, the cluster's size, and the revision of the read.
    async fn status(&self) -> Result<(Registered, usize, i64), DiscoveryError> {
        let mut backoff = Backoff::default();
        loop {
            match self.try_status().await {
                Ok(Ok((registered, size, _))) if registered.is_full_for(&self.key, size) => {
                    return Err(DiscoveryError::Full);
                }
                Ok(found) => return found,
                Err(error) => backoff.pause("cluster status check", &error).await,
            }
        }
    }

    /// The outer error is transient.
    async fn try_status(&self) -> Result<Result<(Registered, usize, i64), DiscoveryError>, Error> {
        let range = RangeRequest { key: size_key(self.token).into(), ..Default::default() };
        let found = self.calls.range(range).await?;
        let Some(kv) = found.kvs.first() else { return Ok(Err(DiscoveryError::SizeNotFound)) };
        let Some(size) = size(&kv.value) else { return Ok(Err(DiscoveryError::BadSize)) };
        let (key, range_end) = self.members();
        let range = RangeRequest { key, range_end, ..Default::default() };
        let found = self.calls.range(range).await?;
        let revision = found.header.map_or(0, |header| header.revision);
        Ok(Ok((Registered::of(&found.kvs), size, revision)))
    }

    async fn register(&self, member: &str) {
        let mut backoff = Backoff::default();
        let put = PutRequest {
            key: self.key.clone().into(),
            value: member.to_owned().into(),
            ..Default::default()
        };
        while let Err(error) = self.calls.put(put.clone()).await {
            backoff.pause("register member itself", &error).await;
        }
        tracing::info!(member_key = self.key, member_info = member, "register member itself successfully");
    }

    /// Waits until the members may have changed after `revision`.
    async fn wait_for_change(&self, revision: i64) {
        let (key, range_end) = self.members();
        let start_revision = revision + 1;
        let request = WatchCreateRequest { key, range_end, start_revision, ..Default::default() };
        let mut watch = self.client.watch(request);
        while let Some(update) = watch.next().await {
            if !update.response.events.is_empty() {
                return;
            }
        }
        // The watch was cancelled by a compaction or a shutdown. The caller reads the members again.
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

/// Exponential backoff.
#[derive(Default)]
struct Backoff(u32);

impl Backoff {
    async fn pause(&mut self, step: &str, error: &Error) {
        self.0 = (self.0 + 1).min(MAX_BACKOFF_EXPONENT);
        let backoff = Duration::from_secs(1 << self.0);
        tracing::warn!(reason = step, %error, ?backoff, "retry connecting to discovery service");
        tokio::time::sleep(backoff).await;
    }
}

// The keys of a cluster in the discovery service, and its registered members. No I/O.

/// The prefix of all clusters' keys.
const ROOT: &str = "/_etcd/registry";

/// The key of the cluster's size.
fn size_key(token: &str) -> String {
    format!("{}/_config/size", cluster(token))
}

/// The prefix of the members' keys.
fn members_prefix(token: &str) -> String {
    format!("{}/members", cluster(token))
}

/// The key of the member `id`.
fn member_key(token: &str, id: MemberId) -> String {
    format!("{}/{id:x}", members_prefix(token))
}

fn cluster(token: &str) -> String {
    format!("{ROOT}/{}", token.trim_matches('/'))
}

/// Parses the value of [`size_key`].
fn size(value: &[u8]) -> Option<usize> {
    let size: usize = std::str::from_utf8(value).ok()?.parse().ok()?;
    (size > 0).then_some(size)
}

/// The registered members as create revision, key and value, oldest first.
#[derive(Debug, Default, PartialEq, Eq)]
struct Registered(Vec<(i64, String, String)>);

impl Registered {
    /// Parses the keys under [`members_prefix`]. Invalid ones are logged and skipped.
    pub(crate) fn of(kvs: &[KeyValue]) -> Registered {
        let member = |kv: &KeyValue| {
            let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
            let key = text(&kv.key);
            let value = text(&kv.value);
            if !value.contains('=') {
                tracing::warn!(
                    member_key = key,
                    member_info = value,
                    "invalid peer info returned from discovery service"
                );
                return None;
            }
            Some((kv.create_revision, key, value))
        };
        let mut members: Vec<_> = kvs.iter().filter_map(member).collect();
        members.sort();
        Registered(members)
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether `size` other members registered before the one with this key, which may be unregistered.
    pub(crate) fn is_full_for(&self, key: &str, size: usize) -> bool {
        self.0.iter().position(|(_, known, _)| known == key).unwrap_or(self.len()) >= size
    }

    /// The first `size` as a value of `--initial-cluster`.
    pub(crate) fn cluster(&self, size: usize) -> String {
        let first: Vec<&str> = self.0.iter().take(size).map(|(_, _, member)| member.as_str()).collect();
        first.join(",")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kv(key: &str, value: &str, create_revision: i64) -> KeyValue {
        let key = key.to_owned().into();
        let value = value.to_owned().into();
        KeyValue { key, value, create_revision, ..Default::default() }
    }

    #[test]
    fn keys_are_those_of_etcd() {
        assert_eq!(size_key("t"), "/_etcd/registry/t/_config/size");
        assert_eq!(member_key("t", MemberId::new(0xab)), "/_etcd/registry/t/members/ab");
        for (text, expected) in
            [("3", Some(3)), ("0", None), ("-1", None), ("x", None), ("", None), ("3 ", None)]
        {
            assert_eq!(size(text.as_bytes()), expected, "{text:?}");
        }
    }

    #[test]
    fn earliest_registrations_form_the_cluster() {
        let members = Registered::of(&[
            kv("k1", "a=http://a:1", 9),
            kv("k2", " b=http://b:1,b=http://b:2\n", 5),
            kv("k3", "junk", 1),
        ]);
        assert_eq!(members.len(), 2);
        assert_eq!(members.cluster(1), "b=http://b:1,b=http://b:2");
        assert_eq!(members.cluster(5), "b=http://b:1,b=http://b:2,a=http://a:1");
    }

    #[test]
    fn cluster_is_full_for_late_registrations() {
        let members = Registered::of(&[kv("k1", "a=http://a:1", 5), kv("k2", "b=http://b:1", 9)]);
        for (key, size, full) in
            [("k1", 1, false), ("k2", 1, true), ("k2", 2, false), ("new", 2, true), ("new", 3, false)]
        {
            assert_eq!(members.is_full_for(key, size), full, "{key} of {size}");
        }
    }
}
