//! Encodes and decodes the nested nodes of an etcd 3.5 snapshot, at any depth.
//!
//! JSON libraries recurse, and fail or overflow the stack at a depth that clients can reach. So the nesting
//! is handled iteratively here, and only the nodes' fields by the library.

use crate::{DecodeError, node::Node, path, time, tree::NAMESPACES};
use serde::{Deserialize, Serialize, de::IgnoredAny};
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// A decoded node.
#[derive(Debug, Default)]
pub(crate) struct SavedNode {
    pub(crate) path: String,
    pub(crate) created: u64,
    pub(crate) modified: u64,
    pub(crate) expires: Option<i64>,
    /// `None` for a directory.
    pub(crate) value: Option<String>,
}

/// A node's fields other than its children.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Head<'a> {
    path: &'a str,
    created_index: u64,
    modified_index: u64,
    #[serde(with = "time::optional")]
    expire_time: Option<i64>,
    value: &'a str,
}

/// A node of the members' subtree, whose depth is small.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ClusterNode {
    path: String,
    created_index: u64,
    modified_index: u64,
    #[serde(with = "time::optional")]
    expire_time: Option<i64>,
    value: String,
    children: Option<BTreeMap<String, ClusterNode>>,
}

/// Writes a node up to its children, leaving their object open if it is a directory.
fn begin(out: &mut String, at: &str, node: &Node) {
    let created_index = node.created;
    let modified_index = node.modified;
    let expire_time = node.expires;
    let head = Head { path: at, created_index, modified_index, expire_time, value: node.value() };
    let head = crate::to_json(&head);
    out.push_str(head.strip_suffix('}').unwrap_or(&head));
    out.push_str(if node.is_dir() { ",\"Children\":{" } else { ",\"Children\":null" });
}

/// Encodes the whole tree. `cluster`, if given, replaces the members' directory.
pub(crate) fn write(root: &Node, cluster: Option<&str>) -> Result<String, DecodeError> {
    let cluster = cluster.map(serde_json::from_str::<ClusterNode>).transpose()?;
    let cluster = cluster.map(|cluster| crate::to_json(&cluster));
    let mut out = String::new();
    let mut at = "/".to_owned();
    begin(&mut out, &at, root);
    let mut open = vec![(root, root.each(), at.len())];
    while let Some((node, below, length)) = open.last_mut() {
        at.truncate(*length);
        let Some((name, child)) = below.next() else {
            out.push_str(if node.is_dir() { "}}" } else { "}" });
            open.pop();
            continue;
        };
        if !out.ends_with('{') {
            out.push(',');
        }
        out.push_str(&crate::to_json(name));
        out.push(':');
        if let (Some(cluster), 1, true) = (&cluster, open.len(), name == NAMESPACES[0]) {
            out.push_str(cluster);
            continue;
        }
        at = path::join(&at, name);
        begin(&mut out, &at, child);
        open.push((child, child.each(), at.len()));
    }
    Ok(out)
}

/// The unread part of a valid JSON text.
struct Reader<'a>(&'a str);

impl<'a> Reader<'a> {
    /// The next byte that is not white space.
    fn peek(&mut self) -> Result<u8, DecodeError> {
        self.0 = self.0.trim_start();
        self.0.bytes().next().ok_or(DecodeError::Truncated)
    }

    /// Skips the peeked byte.
    fn pass(&mut self) {
        self.0 = self.0.get(1..).unwrap_or_default();
    }

    /// Reads one JSON value.
    fn value<T: Deserialize<'a>>(&mut self) -> Result<T, DecodeError> {
        let mut values = serde_json::Deserializer::from_str(self.0).into_iter::<T>();
        let value = values.next().ok_or(DecodeError::Truncated)??;
        self.0 = self.0.get(values.byte_offset()..).unwrap_or_default();
        Ok(value)
    }

    /// Reads an object key and its colon.
    fn name(&mut self) -> Result<String, DecodeError> {
        let name = self.value()?;
        if self.peek()? != b':' {
            return Err(DecodeError::MissingValue { field: name });
        }
        self.pass();
        Ok(name)
    }
}

#[derive(Deserialize)]
#[serde(transparent)]
struct ExpireTime(#[serde(with = "time::optional")] Option<i64>);

/// The paths (`/0/members/...`) and values of the membership files in the JSON of an etcd 3.5 snapshot.
///
/// # Errors
/// When the snapshot is corrupt.
pub fn membership_files(saved: &[u8]) -> Result<Vec<(String, String)>, DecodeError> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Saved<'a> {
        #[serde(borrow)]
        root: &'a RawValue,
    }
    let saved: Saved<'_> = serde_json::from_slice(saved)?;
    let nodes = read(saved.root.get())?.into_iter().filter(|node| node.path.starts_with("/0/"));
    Ok(nodes.filter_map(|node| Some((node.path, node.value?))).collect())
}

/// Decodes a root node and its descendants, in pre-order.
pub(crate) fn read(json: &str) -> Result<Vec<SavedNode>, DecodeError> {
    let mut reader = Reader(json);
    let begin = |reader: &mut Reader<'_>, path: String| match reader.peek()? {
        b'{' => {
            reader.pass();
            Ok(SavedNode { path, value: Some(String::new()), ..SavedNode::default() })
        }
        _ => Err(DecodeError::NotAnObject { path }),
    };
    let mut nodes = vec![begin(&mut reader, "/".to_owned())?];
    // The stack of unfinished nodes, each with whether its `Children` object is open.
    let mut open = vec![(0, false)];
    while let Some((at, in_children)) = open.last_mut() {
        match reader.peek()? {
            b'"' => {}
            byte => {
                reader.pass();
                if byte == b'}' && !std::mem::take(in_children) {
                    open.pop();
                }
                continue;
            }
        }
        let name = reader.name()?;
        if *in_children {
            let path = path::join(&nodes[*at].path, &name);
            open.push((nodes.len(), false));
            nodes.push(begin(&mut reader, path)?);
            continue;
        }
        let node = &mut nodes[*at];
        match &*name {
            "CreatedIndex" => node.created = reader.value()?,
            "ModifiedIndex" => node.modified = reader.value()?,
            "ExpireTime" => node.expires = reader.value::<ExpireTime>()?.0,
            "Value" if node.value.is_some() => node.value = Some(reader.value()?),
            "Children" if reader.peek()? == b'{' => {
                reader.pass();
                (node.value, *in_children) = (None, true);
            }
            _ => drop(reader.value::<IgnoredAny>()?),
        }
    }
    Ok(nodes)
}
