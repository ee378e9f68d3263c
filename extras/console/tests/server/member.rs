//! A member, and a gRPC client that sets the scene and checks what the page did.

use crate::{console::Outcome, support::Server};
use etcd_client::{Client, ConnectOptions, GetOptions, LeaseGrantOptions, Permission, PutOptions};
use oxetcd_testkit::{Process, server_program, set_initial_cluster};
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

    /// A cluster, with its leader first.
    pub(crate) async fn cluster(size: usize) -> Outcome<Vec<Member>> {
        let dirs = (0..size).map(|_| tempfile::tempdir()).collect::<Result<Vec<_>, _>>()?;
        let mut settings: Vec<_> = (dirs.iter().enumerate())
            .map(|(at, dir)| oxetcd_testkit::Member::new(server_program(), &format!("m{at}"), dir.path()))
            .collect();
        set_initial_cluster(&mut settings);
        let processes: Vec<_> = settings.iter().map(|member| Process::spawn(member.command())).collect();
        let mut members = Vec::new();
        for (process, dir) in processes.into_iter().zip(dirs) {
            let mut member = Member::of(Server::ready(process).map_err(|exited| exited.output)?, dir).await?;
            let status = member.client.status().await?;
            let leads = status.header().is_some_and(|header| header.member_id() == status.leader());
            members.insert(if leads { 0 } else { members.len() }, member);
        }
        Ok(members)
    }

    /// Enables authentication, and continues as `root`. The user `anna` may read and write `mine/`. Both have the
    /// password `p`.
    pub(crate) async fn enable_auth(&mut self) -> Outcome {
        self.client.role_add("dev").await?;
        self.client.role_grant_permission("dev", Permission::read_write("mine/").with_prefix()).await?;
        for (user, role) in [("root", "root"), ("anna", "dev")] {
            self.client.user_add(user, "p", None).await?;
            self.client.user_grant_role(user, role).await?;
        }
        self.client.auth_enable().await?;
        self.client =
            Client::connect([&self.url], Some(ConnectOptions::new().with_user("root", "p"))).await?;
        Ok(())
    }

    pub(crate) async fn of(server: Server, dir: TempDir) -> Outcome<Member> {
        let url = server.url();
        Ok(Member { client: Client::connect([&url], None).await?, server, url, dir })
    }

    pub(crate) async fn put(&self, key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) -> Outcome {
        self.client.kv_client().put(key, value, None).await?;
        Ok(())
    }

    pub(crate) async fn delete(&self, key: &str) -> Outcome {
        self.client.kv_client().delete(key, None).await?;
        Ok(())
    }

    pub(crate) async fn revision(&self) -> Outcome<i64> {
        Ok(self.client.kv_client().get("any", None).await?.header().ok_or("no header")?.revision())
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
