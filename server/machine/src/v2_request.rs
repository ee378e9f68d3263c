//! Decodes the v2 entries that etcd 3.5 and older write to the log.
//!
//! Such an entry is a bare `Request` without a type tag. It is recognised by its second field: a method name,
//! where an `InternalRaftRequest` has nothing (or, in theory, a nested `Request`).
//!
//! Two of them concern every member: a member publishes its name and client URLs by a put below `/0/members`,
//! and the leader the cluster version by a put to `/0/version`. All others affect only the v2 store.

use crate::{
    MemberId,
    go_strings::{decode_request, decode_v2_request},
};
use bytes::Bytes;
use oxetcd_api::etcdserverpb::Request;
use prost::encoding::decode_varint;
use serde::Deserialize;

/// Tags of the first two fields: a varint and a string.
const ID: u8 = 0x08;
const METHOD: u8 = 0x12;

/// The cluster-level effect of a v2 entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum V2Change {
    /// A member's name and client URLs.
    Attributes {
        /// The member.
        id: MemberId,
        /// Its name.
        name: String,
        /// Its client URLs.
        client_urls: Vec<String>,
    },
    /// The cluster version.
    ClusterVersion(String),
    /// No cluster-level effect.
    None,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Attributes {
    name: String,
    #[serde(rename = "clientURLs")]
    client_urls: Vec<String>,
}

/// The v2 request in an entry's data; `None` for a v3 entry.
pub(crate) fn decode(data: &Bytes) -> Option<Result<Request, prost::DecodeError>> {
    let mut rest = &data[..];
    if rest.first() == Some(&ID) {
        rest = &rest[1..];
        decode_varint(&mut rest).ok()?;
    }
    rest = rest.strip_prefix(&[METHOD])?;
    let length = usize::try_from(decode_varint(&mut rest).ok()?).ok()?;
    match rest.get(..length)? {
        // A method name cannot begin with the tag of the id field, so this is a `Request` inside an
        // `InternalRaftRequest`.
        wrapped if wrapped.first() == Some(&ID) => Some(decode_v2_request(&data.slice_ref(wrapped))),
        _ => Some(decode_v2_request(data)),
    }
}

/// The request for a v2 store that an entry's data holds; `None` if it holds something else.
pub fn v2_request(data: &Bytes) -> Option<Request> {
    decode(data)?.ok()
}

/// Whether an entry's data is a request for the v2 tree, which etcd 3.6 and later cannot read. They do read
/// v2 requests for member attributes and the cluster version.
pub fn v2_is_for_tree(data: &Bytes) -> bool {
    decode(data).is_some_and(|request| request.is_ok_and(|request| change(&request) == V2Change::None))
}

/// The cluster-level change in an entry's data if it is a v2 request; none for a v3 request.
pub fn v2_change(data: &Bytes) -> V2Change {
    match decode(data) {
        Some(Ok(request)) => change(&request),
        _ => V2Change::None,
    }
}

/// The cluster-level change in an entry's data, be it a v2 or a v3 request.
pub fn cluster_change(data: &Bytes) -> V2Change {
    if decode(data).is_some() {
        return v2_change(data);
    }
    let request = decode_request(data).unwrap_or_default();
    if let Some(set) = request.cluster_member_attr_set {
        let attributes = set.member_attributes.unwrap_or_default();
        return V2Change::Attributes {
            id: MemberId::new(set.member_id),
            name: attributes.name,
            client_urls: attributes.client_urls,
        };
    }
    request.cluster_version_set.map_or(V2Change::None, |set| V2Change::ClusterVersion(set.ver))
}

/// The cluster-level effect of a request. A malformed one has none, on every member.
pub(crate) fn change(request: &Request) -> V2Change {
    if request.method() != "PUT" {
        return V2Change::None;
    }
    if request.path() == "/0/version" {
        return V2Change::ClusterVersion(request.val().to_owned());
    }
    let place = request.path().strip_prefix("/0/members/").and_then(|rest| rest.strip_suffix("/attributes"));
    let id = place.and_then(MemberId::from_hex);
    match (id, serde_json::from_str::<Attributes>(request.val())) {
        (Some(id), Ok(Attributes { name, client_urls })) => V2Change::Attributes { id, name, client_urls },
        _ => V2Change::None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use oxetcd_api::etcdserverpb::{InternalRaftRequest, PutRequest, RequestHeader};
    use proptest::prelude::*;
    use prost::Message;

    fn put(path: &str, val: &str) -> Request {
        Request {
            id: Some(0x1234_5678_9abc),
            method: Some("PUT".into()),
            path: Some(path.into()),
            val: Some(val.into()),
            // As Go's members write them: all fields, set or not.
            dir: Some(false),
            time: Some(0),
            ..Request::default()
        }
    }

    fn decoded(data: Vec<u8>) -> Option<Request> {
        decode(&Bytes::from(data)).map(|request| request.expect("it is one"))
    }

    #[test]
    fn decodes_member_attributes() {
        let request = put("/0/members/2a/attributes", r#"{"name":"n","clientURLs":["http://a:1"]}"#);
        assert_eq!(decoded(request.encode_to_vec()), Some(request.clone()));
        let urls = vec!["http://a:1".to_owned()];
        let expected = V2Change::Attributes { id: MemberId::new(42), name: "n".into(), client_urls: urls };
        assert_eq!(change(&request), expected);
    }

    #[test]
    fn decodes_cluster_version() {
        assert_eq!(change(&put("/0/version", "3.5.0")), V2Change::ClusterVersion("3.5.0".into()));
    }

    #[test]
    fn other_requests_yield_no_change() {
        let delete = Request { method: Some("DELETE".into()), ..put("/0/version", "3.5.0") };
        let others = [
            delete,
            put("/1/key", "v"),
            put("/0/members/x/attributes", "{}"),
            put("/0/members/2a/attributes", "no"),
        ];
        for request in others {
            assert_eq!(change(&request), V2Change::None, "{request:?}");
        }
    }

    #[test]
    fn decodes_wrapped_v2_request() {
        let request = put("/0/version", "3.4.0");
        let inner = request.encode_to_vec();
        let mut data = vec![ID, 7, METHOD, inner.len() as u8];
        data.extend_from_slice(&inner);
        assert_eq!(decoded(data), Some(request));
    }

    proptest! {
        #[test]
        fn v3_request_is_not_decoded_as_v2(
            id in any::<u64>(),
            own in any::<u64>(),
            key in prop::collection::vec(any::<u8>(), 0..40),
        ) {
            let request = InternalRaftRequest {
                id: own,
                header: Some(RequestHeader { id, ..Default::default() }),
                put: Some(PutRequest { key: key.into(), ..Default::default() }),
                ..Default::default()
            };
            prop_assert!(decode(&request.encode_to_vec().into()).is_none());
        }

        #[test]
        fn any_bytes_do_not_panic(data in prop::collection::vec(any::<u8>(), 0..60)) {
            let _ = decode(&data.into());
        }
    }
}
