//! What a person at a terminal should do about a failed command.
//!
//! Errors are recognized by their text, which is etcd's and so does not change.

use oxetcd_gotext::hint;

/// A part of an error's message, and the hint for it. The first match counts.
const REMEDIES: &[(&str, &str)] = &[
    ("invalid socket address", "an endpoint needs its port, as in --endpoints=HOST:2379"),
    ("bad TTL", "a TTL is a whole number of seconds, such as 60"),
    ("bad lease ID", "a lease ID is hexadecimal; `etcdctl lease list` shows them"),
    ("bad member ID", MEMBER_ID),
    ("value out of range", "the number does not fit into 64 bits"),
    ("strconv.Parse", "write a whole number without a unit"),
    ("unsupported output format", "the formats are simple, fields, json, protobuf and table"),
    ("not supported as output format", "try --write-out=json"),
    ("not empty or could not be read", "name a new or empty directory"),
    ("requested lease not found", "it may have expired; `etcdctl lease list` shows the leases"),
    ("future revision", "`etcdctl endpoint status -w fields` shows the current revision"),
    ("has been compacted", "that history is deleted; use a later revision"),
    ("space exceeded", "`etcdctl doctor` says how to free space"),
    ("request is too large", "the limit is the member's --max-request-bytes, 1.5 MiB by default"),
    ("send message larger than max", "raise --max-request-bytes, here and on the members"),
    ("too many operations", "split the transaction, or raise the members' --max-txn-ops"),
    ("key is not provided", "the key is empty; --prefix with an empty key means all keys"),
    ("root user does not exist", "run `etcdctl user add root` first"),
    ("user name is empty", "if authentication is enabled, log in with --user=NAME"),
    ("authentication failed", "check the name and the password; --user=NAME alone asks for the password"),
    ("etcdserver: permission denied", "`etcdctl user get NAME --detail` shows a user's permissions"),
    ("user name not found", "`etcdctl user list` shows the users, and `etcdctl user add` adds one"),
    ("role name not found", "`etcdctl role list` shows the roles, and `etcdctl role add` adds one"),
    ("member not found", "`etcdctl member list` shows the members' IDs"),
    ("bad leader transferee", "name a voting member by its ID, which `etcdctl member list` shows"),
    (
        "no leader endpoint given",
        "add the leader to --endpoints; `etcdctl endpoint status --cluster -w table` shows it",
    ),
    ("not supported for learner", "name a voting member with --endpoints"),
    ("no leader", DOCTOR),
    ("request timed out", DOCTOR),
    ("unhealthy cluster", DOCTOR),
];
pub(crate) const MEMBER_ID: &str =
    "a member ID is hexadecimal; it is the first column of `etcdctl member list`";
pub(crate) const QUORUM: &str = "some members cannot be reached, and the others did not answer in time, so the cluster \
                                 may have lost its quorum; `etcdctl doctor` looks for the cause";
const DOCTOR: &str = "`etcdctl doctor` looks for the cause";

/// What the gRPC library says before the status of a response that is plain HTTP.
const HTTP_STATUS: &str = " while receiving response with status: ";

/// The hint for an error's message, if one is known.
pub(crate) fn of(message: &str) -> Option<&'static str> {
    if message.ends_with("context deadline exceeded") {
        return Some("allow more time with --command-timeout, or run `etcdctl doctor` to find the cause");
    }
    // Without a timeout, the refusal may come from a database or an object store.
    if message.contains("context deadline exceeded") && message.ends_with("connection refused") {
        return Some("start `etcd`, or name a running member with --endpoints=HOST:PORT");
    }
    let listed = || REMEDIES.iter().find(|(sign, _)| message.contains(sign)).map(|(_, remedy)| *remedy);
    wrong_port(message).or_else(listed)
}

/// The hint for a server that does not speak gRPC, if `message` tells of one.
pub(crate) fn wrong_port(message: &str) -> Option<&'static str> {
    message
        .contains(HTTP_STATUS)
        .then_some("this may not be a client port: clients usually use 2379, and 2380 is the peer port")
}

/// An error's message. A person is not shown how the gRPC library failed to decode an HTTP error page.
pub(crate) fn readable(error: impl ToString) -> String {
    let message = error.to_string();
    let Some((before, status)) = message.split_once(HTTP_STATUS).filter(|_| hint::is_enabled()) else {
        return message;
    };
    let context = before.split_once("rpc error: ").map_or("", |(context, _)| context);
    format!("{context}the server does not answer in gRPC: HTTP {status}")
}

/// The message of an error whose text does not tell which hint applies, followed by `advice` if a person
/// reads it.
pub(crate) fn attach(error: impl ToString, advice: &str) -> String {
    let message = error.to_string();
    if hint::is_enabled() { format!("{message}\nHint: {advice}") } else { message }
}

/// Prints a `Hint:` line if a person reads it.
pub(crate) fn show(text: &str) {
    if hint::is_enabled() {
        errln!("Hint: {text}");
    }
}
