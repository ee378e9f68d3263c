//! The members of a cluster, over `/v2/members`.

use super::{
    cluster::{Call, Cluster},
    error::RequestError,
    keys::{Get, Keys},
};
use crate::{
    args::Failure,
    exit,
    member_lookup::{Listed, MemberList},
};
use bytes::Bytes;
use http::{Method, Response};
use oxetcd_gotext::url::{Url, clean_path, escape_path};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

const PATH: &str = "/v2/members";

/// A member.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Member {
    pub(super) id: String,
    pub(super) name: String,
    #[serde(rename = "peerURLs")]
    pub(super) peer_urls: Vec<String>,
    #[serde(rename = "clientURLs")]
    pub(super) client_urls: Vec<String>,
}

/// The members API.
pub(super) struct Members<'a>(pub(super) &'a Cluster);

impl Members<'_> {
    pub(super) async fn list(&self, deadline: Instant) -> Result<Vec<Member>, RequestError> {
        #[derive(Default, Deserialize)]
        #[serde(default)]
        struct List {
            members: Vec<Member>,
        }
        let response = self.0.call(&Call::get(PATH), Some(deadline)).await?;
        expect(&response, &[200])?;
        Ok(read::<List>(response.body())?.members)
    }

    /// Lists the members linearizably. The API has no such request, so a quorum read of the keys first makes a
    /// member catch up. The list counts only if it comes from that same member.
    async fn list_current(&self, deadline: Instant) -> Result<Vec<Member>, RequestError> {
        loop {
            Keys(self.0).get("/", Get { quorum: true, ..Get::default() }).await?;
            let endpoints = self.0.endpoint_list();
            let members = self.list(deadline).await?;
            // A failover would have changed the order of the endpoints.
            if self.0.endpoint_list() == endpoints {
                return Ok(members);
            }
        }
    }

    pub(super) async fn leader(&self, deadline: Instant) -> Result<Member, RequestError> {
        let response = self.0.call(&Call::get(format!("{PATH}/leader")), Some(deadline)).await?;
        expect(&response, &[200])?;
        read(response.body())
    }

    pub(super) async fn add(&self, peer_url: &str, deadline: Instant) -> Result<Member, RequestError> {
        let call = Call::new(Method::POST, PATH).json(peers(&[peer_url])?);
        let response = self.0.call(&call, Some(deadline)).await?;
        expect(&response, &[201, 409])?;
        if response.status() != 201 {
            return Err(decode_error(response.body()));
        }
        read(response.body())
    }

    pub(super) async fn update(
        &self,
        id: &str,
        peer_urls: &[&str],
        deadline: Instant,
    ) -> Result<(), RequestError> {
        let path = escape_path(&clean_path(&format!("{PATH}/{id}")));
        let response =
            self.0.call(&Call::new(Method::PUT, path).json(peers(peer_urls)?), Some(deadline)).await?;
        expect(&response, &[204, 404, 409])?;
        if response.status() == 204 { Ok(()) } else { Err(decode_error(response.body())) }
    }

    pub(super) async fn remove(&self, id: &str, deadline: Instant) -> Result<(), RequestError> {
        let path = escape_path(&clean_path(&format!("{PATH}/{id}")));
        let response = self.0.call(&Call::new(Method::DELETE, path), Some(deadline)).await?;
        expect(&response, &[204, 410])
    }
}

impl MemberList for Members<'_> {
    async fn read(&self, linearizable: bool, deadline: Instant) -> Result<Vec<Listed>, Failure> {
        let members =
            if linearizable { self.list_current(deadline).await } else { self.list(deadline).await };
        let listed = |member: Member| {
            let id = u64::from_str_radix(&member.id, 16).ok()?;
            Some(Listed { id, name: member.name, peer_urls: member.peer_urls })
        };
        Ok(members
            .map_err(|error| Failure::new(exit::ERROR, error))?
            .into_iter()
            .filter_map(listed)
            .collect())
    }
}

fn peers(urls: &[&str]) -> Result<String, RequestError> {
    #[derive(Serialize)]
    struct Peers<'a> {
        #[serde(rename = "peerURLs")]
        peer_urls: Vec<&'a str>,
    }
    let mut checked = Vec::new();
    for url in urls {
        Url::parse_member(url)?;
        checked.push(url.trim());
    }
    checked.sort_unstable();
    Ok(oxetcd_v2::to_json(&Peers { peer_urls: checked }))
}

/// Fails unless the response has one of `statuses`.
pub(super) fn expect(response: &Response<Bytes>, statuses: &[u16]) -> Result<(), RequestError> {
    let status = response.status().as_u16();
    if statuses.contains(&status) {
        return Ok(());
    }
    Err(RequestError::Status(response.status()))
}

/// Parses JSON.
pub(super) fn read<T: for<'a> Deserialize<'a>>(body: &[u8]) -> Result<T, RequestError> {
    Ok(serde_json::from_slice(body)?)
}

/// Decodes an error response.
pub(super) fn decode_error(body: &[u8]) -> RequestError {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct ErrorBody {
        message: String,
    }
    match read::<ErrorBody>(body) {
        Ok(ErrorBody { message }) => RequestError::Rejected { message },
        Err(error) => error,
    }
}
