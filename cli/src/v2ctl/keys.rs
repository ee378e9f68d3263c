//! The keys, over `/v2/keys`.

use super::{
    cluster::{Call, Cluster, store_index},
    error::RequestError,
};
use bytes::Bytes;
use http::{Method, Response};
use oxetcd_gotext::url::{clean_path, escape_path, escape_query};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

const PREFIX: &str = "/v2/keys";

/// A file or a directory.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Node {
    /// Its path.
    pub(crate) key: String,
    /// Whether it is a directory.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) dir: bool,
    /// Its value, if it is a file.
    pub(crate) value: String,
    /// Its children, if it is a directory.
    pub(crate) nodes: Option<Vec<Node>>,
    pub(super) created_index: u64,
    pub(super) modified_index: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    expiration: Option<String>,
    /// The remaining TTL in seconds; 0 if it does not expire.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) ttl: i64,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// A successful response of the keys API.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct KeysResponse {
    pub(super) action: String,
    /// The affected node.
    pub(crate) node: Node,
    pub(super) prev_node: Option<Node>,
    /// The store's current index.
    #[serde(skip)]
    pub(super) index: u64,
    /// Whether the server has obeyed [`Get::hidden`].
    #[serde(skip)]
    pub(crate) lists_hidden: bool,
}

/// The `prevExist` precondition of a write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Exists {
    #[default]
    Any,
    Yes,
    No,
}

/// Options of a write.
#[derive(Clone, Debug, Default)]
pub(super) struct Write {
    pub(super) dir: bool,
    /// The TTL in seconds; none if it is not positive.
    pub(super) ttl: i64,
    pub(super) exists: Exists,
    /// Empty for no precondition.
    pub(super) previous_value: String,
    /// 0 for no precondition.
    pub(super) previous_index: u64,
}

/// Options of a delete.
#[derive(Clone, Debug, Default)]
pub(super) struct Delete {
    pub(super) dir: bool,
    pub(super) recursive: bool,
    pub(super) previous_value: String,
    pub(super) previous_index: u64,
}

/// Options of a read.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Get {
    /// Includes the whole subtree.
    pub(crate) recursive: bool,
    pub(crate) sorted: bool,
    /// A linearizable read.
    pub(crate) quorum: bool,
    /// Asks for the names that begin with an underscore too, which only oxetcd lists.
    pub(crate) hidden: bool,
}

/// Reads and writes keys.
pub(crate) struct Keys<'a>(pub(crate) &'a Cluster);

impl Keys<'_> {
    /// Reads a key, or lists a directory.
    pub(crate) async fn get(&self, key: &str, options: Get) -> Result<KeysResponse, RequestError> {
        let flags =
            [("recursive", options.recursive), ("sorted", options.sorted), ("quorum", options.quorum)];
        let flags = flags.into_iter().chain(options.hidden.then_some(("hidden", true)));
        let query: Vec<_> = flags.map(|(name, value)| (name, value.to_string())).collect();
        self.call(&Call::get(path(key, &query)), Some(self.0.deadline())).await
    }

    pub(super) async fn set(
        &self,
        key: &str,
        value: &str,
        options: &Write,
    ) -> Result<KeysResponse, RequestError> {
        let mut query = Vec::new();
        let mut body = Vec::new();
        if options.dir {
            query.push(("dir", "true".to_owned()));
        } else {
            if !options.previous_value.is_empty() {
                query.push(("prevValue", options.previous_value.clone()));
            }
            body.push(("value", value.to_owned()));
        }
        if options.previous_index != 0 {
            query.push(("prevIndex", options.previous_index.to_string()));
        }
        match options.exists {
            Exists::Any => {}
            Exists::Yes => query.push(("prevExist", "true".to_owned())),
            Exists::No => query.push(("prevExist", "false".to_owned())),
        }
        if options.ttl > 0 {
            body.push(("ttl", options.ttl.to_string()));
        }
        let call = Call::new(Method::PUT, path(key, &query)).form(form(&body));
        let call = Call { once: options.exists == Exists::No, ..call };
        self.call(&call, Some(self.0.deadline())).await
    }

    pub(super) async fn create_in_order(
        &self,
        dir: &str,
        value: &str,
        ttl: i64,
    ) -> Result<KeysResponse, RequestError> {
        let mut body = vec![("value", value.to_owned())];
        if ttl > 0 {
            body.push(("ttl", ttl.to_string()));
        }
        let call = Call::new(Method::POST, path(dir, &[])).form(form(&body));
        self.call(&Call { once: true, ..call }, Some(self.0.deadline())).await
    }

    pub(super) async fn delete(&self, key: &str, options: &Delete) -> Result<KeysResponse, RequestError> {
        let mut query = Vec::new();
        if !options.previous_value.is_empty() {
            query.push(("prevValue", options.previous_value.clone()));
        }
        if options.previous_index != 0 {
            query.push(("prevIndex", options.previous_index.to_string()));
        }
        let flags = [("dir", options.dir), ("recursive", options.recursive)];
        query.extend(flags.iter().filter(|(_, set)| *set).map(|(name, _)| (*name, "true".to_owned())));
        let call = Call::new(Method::DELETE, path(key, &query)).form(String::new());
        self.call(&Call { once: true, body: None, ..call }, Some(self.0.deadline())).await
    }

    /// Waits for the first change at or after `index` (0: from now on).
    pub(super) async fn wait(
        &self,
        key: &str,
        index: u64,
        recursive: bool,
    ) -> Result<KeysResponse, RequestError> {
        let query = [("wait", "true".to_owned()), ("recursive", recursive.to_string())];
        let call = Call { wait_index: Some(index.into()), ..Call::get(path(key, &query)) };
        let is_pinned = || call.wait_index.as_ref().is_some_and(|index| index.get() != 0);
        loop {
            match self.call(&call, None).await {
                // A member that shuts down sends an empty body; poll again.
                Err(RequestError::EmptyBody) => {}
                // A quiet key's first index leaves the history. etcd's watch would go on, so this one does
                // too.
                Err(RequestError::Keys(error)) if index == 0 && error.is_index_cleared() && is_pinned() => {
                    errln!("Warning: a change since the last poll may have been missed ({error})");
                    if let Some(index) = &call.wait_index {
                        index.set(0);
                    }
                }
                done => return done,
            }
        }
    }

    async fn call(&self, call: &Call, deadline: Option<Instant>) -> Result<KeysResponse, RequestError> {
        decode_response(&self.0.call(call, deadline).await?)
    }
}

fn path(key: &str, query: &[(&str, String)]) -> String {
    let slash = if key.is_empty() || key.starts_with('/') { "" } else { "/" };
    let path = escape_path(&clean_path(&format!("{PREFIX}{slash}{key}")));
    if query.is_empty() { path } else { format!("{path}?{}", form(query)) }
}

fn decode_response(response: &Response<Bytes>) -> Result<KeysResponse, RequestError> {
    let body = response.body();
    match response.status().as_u16() {
        200 | 201 if body.is_empty() => Err(RequestError::EmptyBody),
        200 | 201 => {
            let mut decoded: KeysResponse = serde_json::from_slice(body).map_err(RequestError::KeysJson)?;
            decoded.index = store_index(response.headers()).unwrap_or(0);
            decoded.lists_hidden = response.headers().contains_key("x-oxetcd-lists-hidden");
            Ok(decoded)
        }
        _ => Err(RequestError::Keys(serde_json::from_slice(body).map_err(RequestError::KeysJson)?)),
    }
}

/// Names and values as a form or a query: sorted by name, as Go does.
pub(super) fn form(pairs: &[(&str, String)]) -> String {
    let mut pairs: Vec<_> = pairs.iter().collect();
    pairs.sort_by_key(|(name, _)| *name);

    let pairs = pairs.iter().map(|(name, text)| format!("{name}={}", escape_query(text)));
    pairs.collect::<Vec<_>>().join("&")
}

#[cfg(test)]
mod tests {
    use super::form;
    use oxetcd_gotext::url::clean_path;

    #[test]
    fn paths_are_made_canonical() {
        for (given, expected) in
            [("", "/"), ("a", "/a"), ("/a//b/", "/a/b/"), ("a/../b/./c", "/b/c"), ("//", "/")]
        {
            assert_eq!(clean_path(given), expected, "{given}");
        }
    }

    #[test]
    fn escapes_as_go_does() {
        assert_eq!(
            form(&[("value", "a b&c=ü/~".to_owned()), ("ttl", "5".to_owned())]),
            "ttl=5&value=a+b%26c%3D%C3%BC%2F~"
        );
    }
}
