//! Service discovery: the instances of a service register their addresses, and its clients follow them.
//!
//! Instance `name` of `service` is the key `service/name`, in the JSON of Go's `clientv3/naming/endpoints`,
//! so programs of both languages find each other. A value of another form is logged, and is ignored.
//!
//! ```no_run
//! # async fn example(client: oxetcd_client::Client) -> Result<(), Box<dyn std::error::Error>> {
//! use oxetcd_client::{concurrency::Session, naming::{Instance, Registry}};
//!
//! let session = Session::new(client.clone(), 10).await?;
//! let registry = Registry::new(client, "services/search");
//! registry.add("one", &Instance::new("10.0.0.1:50051"), session.lease()).await?;
//! let mut instances = registry.follow();
//! loop {
//!     println!("{:?}", instances.next().await?);
//! }
//! # }
//! ```

use crate::{Error, Namespace, concurrency::PrefixCache};
use oxetcd_api::{
    LeaseId,
    etcdserverpb::{DeleteRangeRequest, PutRequest, RangeRequest},
    mvccpb::{KeyValue, event::EventType},
};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The instances of a service, by name.
pub type Instances = BTreeMap<String, Instance>;

/// One instance of a service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Instance {
    /// Its address.
    pub address: String,
    /// Arbitrary metadata for its clients; null for none.
    pub metadata: Value,
}

impl Instance {
    /// An instance without metadata.
    pub fn new(address: impl Into<String>) -> Self {
        Instance { address: address.into(), metadata: Value::Null }
    }

    fn decode(json: &[u8]) -> Option<Self> {
        let value: Value = serde_json::from_slice(json).ok()?;
        Some(Instance { address: value["Addr"].as_str()?.to_owned(), metadata: value["Metadata"].clone() })
    }
}

/// The instances of one service. Cheap to clone. A change whose future is dropped may still be applied.
#[derive(Clone, Debug)]
pub struct Registry {
    keys: Namespace,
}

impl Registry {
    /// The registry of `service`, in the keys of a [`Client`](crate::Client) or a [`Namespace`].
    pub fn new(keys: impl Into<Namespace>, service: &str) -> Self {
        Registry { keys: keys.into().namespace(format!("{service}/")) }
    }

    /// Adds or replaces an instance. It expires with `lease`; with 0 it stays until it is removed.
    ///
    /// # Errors
    /// For an empty name; any error of the call.
    pub async fn add(&self, name: &str, instance: &Instance, lease: LeaseId) -> Result<(), Error> {
        let value = json!({ "Op": 0, "Addr": instance.address, "Metadata": instance.metadata });
        self.keys.put(PutRequest::new(name.to_owned(), value.to_string()).with_lease(lease)).await.map(drop)
    }

    /// Removes an instance, if it exists.
    ///
    /// # Errors
    /// For an empty name; any error of the call.
    pub async fn remove(&self, name: &str) -> Result<(), Error> {
        self.keys.delete_range(DeleteRangeRequest::key(name.to_owned())).await.map(drop)
    }

    /// Lists the instances by a serializable read, which may be stale but needs no leader. Cancel-safe.
    ///
    /// # Errors
    /// Any error of the call.
    pub async fn list(&self) -> Result<Instances, Error> {
        let found = self.keys.range(RangeRequest { serializable: true, ..RangeRequest::prefix("") }).await?;
        let mut instances = Instances::new();
        for kv in &found.kvs {
            apply(&mut instances, EventType::Put, kv);
        }
        Ok(instances)
    }

    /// Watches the set of instances. A [timeout](crate::Client::with_timeout) limits its reads, and not the
    /// wait for a change.
    pub fn follow(&self) -> Follower {
        Follower { cache: PrefixCache::serializable(self.keys.clone(), ""), instances: Instances::new() }
    }
}

/// The instances of a service over time. It survives broken connections and compactions.
#[derive(Debug)]
pub struct Follower {
    cache: PrefixCache<Namespace>,
    instances: Instances,
}

impl Follower {
    /// All instances: at once the first time, and then after the next change. Cancel-safe.
    ///
    /// # Errors
    /// Any error of the read or the watch. The next call starts over.
    pub async fn next(&mut self) -> Result<&Instances, Error> {
        for event in self.cache.next().await? {
            if let Some(kv) = &event.kv {
                apply(&mut self.instances, event.r#type(), kv);
            }
        }
        Ok(&self.instances)
    }
}

fn apply(instances: &mut Instances, change: EventType, kv: &KeyValue) {
    let name = String::from_utf8_lossy(&kv.key).into_owned();
    instances.remove(&name);
    if change == EventType::Put {
        match Instance::decode(&kv.value) {
            Some(instance) => drop(instances.insert(name, instance)),
            None => tracing::warn!(name, "naming: a registration is not JSON with an \"Addr\""),
        }
    }
}
