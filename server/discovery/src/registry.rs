//! The keys of a cluster in the discovery service, and its registered members. No I/O.

use oxetcd_api::mvccpb::KeyValue;

/// The prefix of all clusters' keys.
const ROOT: &str = "/_etcd/registry";

/// The key of the cluster's size.
pub(crate) fn size_key(token: &str) -> String {
    format!("{}/_config/size", cluster(token))
}

/// The prefix of the members' keys.
pub(crate) fn members_prefix(token: &str) -> String {
    format!("{}/members", cluster(token))
}

/// The key of the member `id`.
pub(crate) fn member_key(token: &str, id: u64) -> String {
    format!("{}/{id:x}", members_prefix(token))
}

fn cluster(token: &str) -> String {
    format!("{ROOT}/{}", token.trim_matches('/'))
}

/// Parses the value of [`size_key`].
pub(crate) fn size(value: &[u8]) -> Option<usize> {
    let size: usize = std::str::from_utf8(value).ok()?.parse().ok()?;
    (size > 0).then_some(size)
}

/// The registered members as create revision, key and value, oldest first.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Registered(Vec<(i64, String, String)>);

impl Registered {
    /// Parses the keys under [`members_prefix`]. Invalid ones are logged and skipped.
    pub(crate) fn of(kvs: &[KeyValue]) -> Registered {
        let member = |kv: &KeyValue| {
            let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
            let key = text(&kv.key);
            let value = text(&kv.value);
            if !value.contains('=') {
                tracing::warn!(
                    member_key = key,
                    member_info = value,
                    "invalid peer info returned from discovery service"
                );
                return None;
            }
            Some((kv.create_revision, key, value))
        };
        let mut members: Vec<_> = kvs.iter().filter_map(member).collect();
        members.sort();
        Registered(members)
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether `size` other members registered before the one with this key, which may be unregistered.
    pub(crate) fn is_full_for(&self, key: &str, size: usize) -> bool {
        self.0.iter().position(|(_, known, _)| known == key).unwrap_or(self.len()) >= size
    }

    /// The first `size` as a value of `--initial-cluster`.
    pub(crate) fn cluster(&self, size: usize) -> String {
        let first: Vec<&str> = self.0.iter().take(size).map(|(_, _, member)| member.as_str()).collect();
        first.join(",")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kv(key: &str, value: &str, create_revision: i64) -> KeyValue {
        let key = key.to_owned().into();
        let value = value.to_owned().into();
        KeyValue { key, value, create_revision, ..Default::default() }
    }

    #[test]
    fn keys_are_those_of_etcd() {
        assert_eq!(size_key("t"), "/_etcd/registry/t/_config/size");
        assert_eq!(member_key("t", 0xab), "/_etcd/registry/t/members/ab");
        for (text, expected) in
            [("3", Some(3)), ("0", None), ("-1", None), ("x", None), ("", None), ("3 ", None)]
        {
            assert_eq!(size(text.as_bytes()), expected, "{text:?}");
        }
    }

    #[test]
    fn earliest_registrations_form_the_cluster() {
        let members = Registered::of(&[
            kv("k1", "a=http://a:1", 9),
            kv("k2", " b=http://b:1,b=http://b:2\n", 5),
            kv("k3", "junk", 1),
        ]);
        assert_eq!(members.len(), 2);
        assert_eq!(members.cluster(1), "b=http://b:1,b=http://b:2");
        assert_eq!(members.cluster(5), "b=http://b:1,b=http://b:2,a=http://a:1");
    }

    #[test]
    fn cluster_is_full_for_late_registrations() {
        let members = Registered::of(&[kv("k1", "a=http://a:1", 5), kv("k2", "b=http://b:1", 9)]);
        for (key, size, full) in
            [("k1", 1, false), ("k2", 1, true), ("k2", 2, false), ("new", 2, true), ("new", 3, false)]
        {
            assert_eq!(members.is_full_for(key, size), full, "{key} of {size}");
        }
    }
}
