//! One of the two servers: its process, connections, users' tokens and watches.

use super::{
    call::{Call, Response},
    watches::Watches,
};
use anyhow::{Context, Result};
use oxetcd_api::etcdserverpb::AuthenticateRequest;
use oxetcd_grpc::etcdserverpb::auth_client::AuthClient;
use oxetcd_testkit::Member;
use std::path::Path;
use tempfile::TempDir;
use tonic::transport::{Channel, Endpoint};

/// The password that users begin with.
const PASSWORD: &str = "one";

pub(super) struct Side {
    // Declared before the directory, so that the server stops before its data is removed.
    pub(super) server: Member,
    _dir: TempDir,
    channel: Channel,
    pub(super) watches: Watches,
}

impl Side {
    /// A fresh member.
    pub(super) async fn start(program: &Path, datastore: Option<String>) -> Result<Side> {
        let dir = TempDir::with_prefix("differential-")?;
        // Password hashes and elections are quick, snapshots are frequent, and nothing is compacted unless it
        // is asked for.
        let server = Member::new(program, "member", dir.path())
            .quiet()
            .with_flags([
                "--bcrypt-cost=4",
                "--snapshot-count=100",
                "--heartbeat-interval=20",
                "--election-timeout=200",
            ])
            .with_flags(datastore.map(|url| format!("--datastore-endpoint={url}")))
            .start_alone()?;
        let channel = connect(&server).await?;
        let watches = Watches::open(&channel, None).await?;
        Ok(Side { server, _dir: dir, channel, watches })
    }

    /// Stops the member and starts it on its data. Watches end with their connection.
    pub(super) async fn restart(&mut self, kill: bool) -> Result<()> {
        if kill {
            self.server.process().kill();
        } else {
            self.server.stop();
        }
        self.server.spawn()?;
        self.server.wait_until_serving()?;
        self.server.wait_for_versions()?;
        self.channel = connect(&self.server).await?;
        self.reopen_watches().await
    }

    /// Ends all watches, and opens a new stream.
    pub(super) async fn reopen_watches(&mut self) -> Result<()> {
        let token = self.log_in("root").await;
        self.watches = Watches::open(&self.channel, token.as_deref()).await?;
        Ok(())
    }

    /// Calls as `user`, logging in each time: a permission change invalidates tokens.
    pub(super) async fn call(&self, user: Option<&str>, call: &Call) -> Result<Response> {
        let token = match user {
            Some(user) => self.log_in(user).await,
            None => None,
        };
        let response = call.send(&self.channel, token.as_deref()).await;
        response.with_context(|| self.log_tail())
    }

    async fn log_in(&self, user: &str) -> Option<String> {
        let request = AuthenticateRequest { name: user.to_owned(), password: PASSWORD.to_owned() };
        let response = AuthClient::new(self.channel.clone()).authenticate(request).await.ok()?;
        Some(response.into_inner().token)
    }

    /// The last lines of the server's log.
    pub(super) fn log_tail(&self) -> String {
        let log = self.server.process().log_tail();
        format!("{}; its log ends with:\n{log}", self.server.program.display())
    }
}

async fn connect(server: &Member) -> Result<Channel> {
    Ok(Endpoint::from_shared(server.url())?.connect().await?)
}
