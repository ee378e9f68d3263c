//! Users, tenants and their limits. Each user connects with a certificate that has its name.

use super::{Life, clients::http, features::Feature, watcher::Keys};
use crate::harness::{
    ask::{ANSWER_LIMIT, connect, within},
    autopilot::until,
    verdict::ask_until,
};
use oxetcd_api::{
    authpb::UserAddOptions,
    etcdserverpb::{AuthRoleGetRequest, AuthUserAddRequest, AuthUserGetRequest, AuthUserListRequest},
};
use oxetcd_grpc::etcdserverpb::auth_client::AuthClient;
use serde_json::Value;
use std::collections::BTreeSet;

/// The tenant that deploys its configuration.
pub(super) const TEAM: &str = "team";
/// The tenant that writes until its limit stops it.
pub(super) const BATCH: &str = "batch";
/// A user without limits, who fills the quota.
pub(super) const FILLER: &str = "filler";
/// Each of these may write below `/NAME/`.
const WRITERS: [&str; 3] = [TEAM, BATCH, FILLER];

pub(super) const TEAM_KEYS: usize = 250;
pub(super) const TEAM_BYTES_PER_SECOND: usize = 16 << 10;

impl Life {
    pub(super) async fn add_users(&mut self) {
        if !self.has(Feature::Auth) {
            return;
        }
        let url = self.urls().remove(0);
        self.add_user(&url, "root".to_owned()).await;
        self.shell.insist("etcdctl user grant-role root root").await;
        for name in WRITERS {
            self.add_user(&url, name.to_owned()).await;
            self.shell.insist(&format!("etcdctl role add {name}")).await;
            self.shell
                .insist(&format!("etcdctl role grant-permission {name} --prefix readwrite /{name}/"))
                .await;
        }
        self.shell.insist("etcdctl auth enable").await;
        self.grant_roles_and_limits().await;
    }

    /// Gives the users their roles, and the tenants their limits. The limits on bytes add up to less than half
    /// of the quota, as the manual asks.
    pub(super) async fn grant_roles_and_limits(&mut self) {
        if self.has(Feature::Auth) {
            for name in WRITERS {
                self.shell.insist(&format!("etcdctl user grant-role {name} {name}")).await;
            }
        }
        if self.has(Feature::Tenants) {
            for limit in [
                format!("prefix /{BATCH}/ --bytes 700KiB"),
                format!("prefix /{TEAM}/ --bytes 300KiB --keys {TEAM_KEYS}"),
                format!("user {TEAM} --requests 50 --write-bytes {TEAM_BYTES_PER_SECOND}"),
            ] {
                self.shell.insist(&format!("etcdctl limit {limit}")).await;
            }
            self.check_use_of_limits().await;
        }
    }

    pub(super) async fn add_any_user(&mut self, url: &str) {
        let name = format!("user{}", self.unique());
        self.add_user(url, name).await;
    }

    async fn add_user(&mut self, url: &str, name: String) {
        let options = Some(UserAddOptions { no_password: true });
        let request = AuthUserAddRequest { name: name.clone(), options, ..Default::default() };
        ask_until(|| async {
            match within(ANSWER_LIMIT, AuthClient::new(connect(url).await?).user_add(request.clone())).await {
                // An earlier attempt has added it.
                Err(status) if status.message().contains("already exists") => Ok(()),
                response => response.map(drop),
            }
        })
        .await;
        self.model.users.insert(name);
    }

    pub(super) async fn check_users(&mut self) {
        for url in self.urls() {
            let list = || async {
                within(ANSWER_LIMIT, AuthClient::new(connect(&url).await?).user_list(AuthUserListRequest {}))
                    .await
            };
            assert_eq!(
                BTreeSet::from_iter(ask_until(list).await.users),
                self.model.users,
                "the users at {url}"
            );
            for name in WRITERS {
                let rights = || async {
                    let mut auth = AuthClient::new(connect(&url).await?);
                    let user =
                        within(ANSWER_LIMIT, auth.user_get(AuthUserGetRequest { name: name.to_owned() }))
                            .await?;
                    let role =
                        within(ANSWER_LIMIT, auth.role_get(AuthRoleGetRequest { role: name.to_owned() }))
                            .await?;
                    let prefixes: Vec<_> = role.perm.iter().map(|right| right.key.to_vec()).collect();
                    Ok::<_, tonic::Status>((user.roles, prefixes))
                };
                let expected = (vec![name.to_owned()], vec![format!("/{name}/").into_bytes()]);
                assert_eq!(ask_until(rights).await, expected, "the rights of {name} at {url}");
            }
        }
    }

    /// Checks the team's use of its limit on keys against the `keys` that exist.
    pub(super) async fn check_count_of_keys(&mut self, keys: &Keys) {
        let prefix = format!("/{TEAM}/");
        let count = keys.values().filter(|kv| kv.key.starts_with(prefix.as_bytes())).count();
        let url = self.our_urls().remove(0);
        until(async || {
            let limits = http(&url, "GET", "/clients").await?.json["limits"].take();
            let limit = limits.as_array().into_iter().flatten().find(|limit| limit["kind"] == "keys");
            match limit.is_some_and(|limit| limit["used"] == count) {
                true => Ok(()),
                false => Err(format!("the team has {count} keys, but {url} reports {limits}")),
            }
        })
        .await;
    }

    /// Waits until our members enforce the same limits, and count the same use of each prefix. They differ for a
    /// moment while one of them compacts, or loads the limits.
    pub(super) async fn check_use_of_limits(&mut self) {
        /// The limits that [`Life::grant_roles_and_limits`] sets.
        const LIMITS: usize = 5;
        let urls = self.our_urls();
        until(async || {
            let mut reports = Vec::new();
            for url in &urls {
                let mut limits = http(url, "GET", "/clients").await?.json["limits"].take();
                for limit in limits.as_array_mut().into_iter().flatten() {
                    // Each member counts refusals and rates for itself.
                    limit["refusals"] = Value::Null;
                    if limit["kind"] != "bytes" && limit["kind"] != "keys" {
                        limit["used"] = Value::Null;
                    }
                }
                reports.push(limits);
            }
            let is_complete = reports[0].as_array().is_some_and(|limits| limits.len() == LIMITS);
            match is_complete && reports.iter().all(|report| *report == reports[0]) {
                true => Ok(()),
                false => Err(format!("the limits differ: {}", Value::from(reports))),
            }
        })
        .await;
    }
}
