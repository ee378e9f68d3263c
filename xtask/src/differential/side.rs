//! One of the two servers: its process, connections, users' tokens and watches.

use super::{
    call::{Answer, Call},
    watches::Watches,
};
use crate::process::{Addresses, Plan, Server};
use anyhow::{Context, Result};
use oxetcd_api::etcdserverpb::AuthenticateRequest;
use oxetcd_grpc::etcdserverpb::auth_client::AuthClient;
use std::path::Path;
use tempfile::TempDir;
use tonic::transport::{Channel, Endpoint};

/// The password that users begin with.
const PASSWORD: &str = "one";

pub(super) struct Side<'a> {
    program: &'a Path,
    /// The URL of its database, if it has one.
    datastore: Option<String>,
    // Declared before the directory, so that the server stops before its data is removed.
    pub(super) server: Option<Server>,
    dir: TempDir,
    addresses: Addresses,
    channel: Channel,
    pub(super) watches: Watches,
}

impl<'a> Side<'a> {
    /// A fresh member.
    pub(super) async fn start(program: &'a Path, datastore: Option<String>) -> Result<Side<'a>> {
        let dir = TempDir::with_prefix("differential-")?;
        let addresses = Addresses::free();
        let server = start(program, datastore.as_deref(), dir.path(), addresses)?;
        let channel = connect(addresses).await?;
        let watches = Watches::open(&channel, None).await?;
        Ok(Side { program, datastore, server: Some(server), dir, addresses, channel, watches })
    }

    /// Stops the member and starts it on its data. Watches end with their connection.
    pub(super) async fn restart(&mut self, kill: bool) -> Result<()> {
        if let Some(server) = self.server.as_mut().filter(|_| kill) {
            server.kill();
        }
        self.server = None;
        self.server = Some(start(self.program, self.datastore.as_deref(), self.dir.path(), self.addresses)?);
        self.channel = connect(self.addresses).await?;
        self.reopen_watches().await
    }

    /// Ends all watches, and opens a new stream.
    pub(super) async fn reopen_watches(&mut self) -> Result<()> {
        let token = self.log_in("root").await;
        self.watches = Watches::open(&self.channel, token.as_deref()).await?;
        Ok(())
    }

    /// Calls as `user`, logging in each time: a permission change invalidates tokens.
    pub(super) async fn call(&self, user: Option<&str>, call: &Call) -> Result<Answer> {
        let token = match user {
            Some(user) => self.log_in(user).await,
            None => None,
        };
        let answer = call.send(&self.channel, token.as_deref()).await;
        answer.with_context(|| self.log_tail())
    }

    async fn log_in(&self, user: &str) -> Option<String> {
        let request = AuthenticateRequest { name: user.to_owned(), password: PASSWORD.to_owned() };
        let answer = AuthClient::new(self.channel.clone()).authenticate(request).await.ok()?;
        Some(answer.into_inner().token)
    }

    /// The last lines of the server's log.
    pub(super) fn log_tail(&self) -> String {
        let log = self.server.as_ref().map(Server::log_tail).unwrap_or_default();
        format!("{}; its log ends with:\n{log}", self.program.display())
    }
}

fn start(program: &Path, datastore: Option<&str>, dir: &Path, addresses: Addresses) -> Result<Server> {
    // Password hashes and elections are quick, snapshots are frequent, and nothing is compacted unless it is asked for.
    let mut extra =
        ["--bcrypt-cost=4", "--snapshot-count=100", "--heartbeat-interval=20", "--election-timeout=200"]
            .map(str::to_owned)
            .to_vec();
    extra.extend(datastore.map(|url| format!("--datastore-endpoint={url}")));
    Server::start_at(&Plan { program, name: "member", dir, extra: &extra }, addresses)
}

async fn connect(addresses: Addresses) -> Result<Channel> {
    Ok(Endpoint::from_shared(format!("http://{}", addresses.client))?.connect().await?)
}
