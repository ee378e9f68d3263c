//! The members of a cluster, over `/v2/members`.

use super::{
    cluster::{Call, Cluster},
    error::RequestError,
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
