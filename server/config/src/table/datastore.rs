//! Flags of the external database.

use crate::flag::{Flag, Kind::*, flag};

pub(super) const DATASTORE: &[Flag] = &[
    flag(
        "datastore-endpoint",
        Text,
        "",
        "PostgreSQL URL, such as postgres://user@host/database, of a database that replaces raft and the local \
         storage engine. Not a flag of etcd.",
    ),
    flag(
        "datastore-password-file",
        Text,
        "",
        "File with the database password; read for every new connection. Not a flag of etcd.",
    ),
    flag(
        "datastore-cache-bytes",
        Uint,
        "268435456",
        "Capacity of the cache of database records, in bytes. Unless it is set, at most half of the memory budget. Not a flag of etcd.",
    ),
    flag(
        "datastore-member-timeout",
        Duration,
        "2m0s",
        "Time after which an unresponsive member is removed, and no longer delays the deletion of old rows. Not a flag of etcd.",
    ),
];
