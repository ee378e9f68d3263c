//! A member, and a gRPC client that sets the scene and checks what the page did.

use crate::{Outcome, support::Server};
use etcd_client::Client;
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

    pub(crate) async fn get(&self, key: impl Into<Vec<u8>>) -> Outcome<Option<Vec<u8>>> {
        Ok(self.client.kv_client().get(key, None).await?.kvs().first().map(|kv| kv.value().to_vec()))
    }
}

pub(crate) fn free_url() -> String {
    format!("http://127.0.0.1:{}", oxetcd_testkit::free_port())
}
