//! A member, and a gRPC client that sets the scene and checks what the page did.

use crate::{console::Outcome, support::Server};
use etcd_client::{Client, GetOptions, LeaseGrantOptions, PutOptions};
use tempfile::TempDir;

pub(crate) struct Member {
    pub(crate) server: Server,
    pub(crate) client: Client,
    pub(crate) url: String,
    pub(crate) dir: TempDir,
}

impl Member {
    pub(crate) async fn start(flags: &[&str]) -> Outcome<Member> {
        let dir = tempfile::tempdir()?;
        Member::of(Server::start(dir.path(), flags), dir).await
    }

    pub(crate) async fn of(server: Server, dir: TempDir) -> Outcome<Member> {
        let url = server.url();
        Ok(Member { client: Client::connect([&url], None).await?, server, url, dir })
    }

    pub(crate) async fn put(&self, key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) -> Outcome {
        self.client.kv_client().put(key, value, None).await?;
        Ok(())
    }

    /// Grants the lease `id` for 9,000 seconds, and puts a key with it.
    pub(crate) async fn put_leased(&self, key: &str, value: &str, id: i64) -> Outcome {
        self.client.lease_client().grant(9000, Some(LeaseGrantOptions::new().with_id(id))).await?;
        self.client.kv_client().put(key, value, Some(PutOptions::new().with_lease(id))).await?;
        Ok(())
    }

    pub(crate) async fn lease_of(&self, key: &str) -> Outcome<Option<i64>> {
        Ok(self.client.kv_client().get(key, None).await?.kvs().first().map(etcd_client::KeyValue::lease))
    }

    /// The keys with a prefix, without it, and their values.
    pub(crate) async fn folder(&self, prefix: &str) -> Outcome<Vec<(Vec<u8>, Vec<u8>)>> {
        let found = self.client.kv_client().get(prefix, Some(GetOptions::new().with_prefix())).await?;
        Ok(found.kvs().iter().map(|kv| (kv.key()[prefix.len()..].to_vec(), kv.value().to_vec())).collect())
    }

    pub(crate) async fn get(&self, key: impl Into<Vec<u8>>) -> Outcome<Option<Vec<u8>>> {
        Ok(self.client.kv_client().get(key, None).await?.kvs().first().map(|kv| kv.value().to_vec()))
    }
}

pub(crate) fn free_url() -> String {
    format!("http://127.0.0.1:{}", oxetcd_testkit::free_port())
}
