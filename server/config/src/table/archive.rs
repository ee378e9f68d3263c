//! Flags of continuous backups.

use crate::flag::{Flag, Kind::*, flag};

pub(super) const ARCHIVE: &[Flag] = &[
    flag(
        "archive-url",
        Text,
        "",
        "Where to upload continuous backups: s3://BUCKET/PREFIX, gs://, az:// or file:///DIRECTORY. Not a flag of etcd.",
    ),
    flag(
        "archive-interval",
        Duration,
        "5s",
        "Maximum time that a change waits for its upload. Not a flag of etcd.",
    ),
    flag(
        "archive-retention",
        Duration,
        "0s",
        "How far back point-in-time restores must reach; older backups are deleted. 0 keeps all backups. Not a flag of etcd.",
    ),
    flag(
        "archive-base-interval",
        Duration,
        "24h0m0s",
        "Maximum time between base snapshots while the data changes. Not a flag of etcd.",
    ),
    flag(
        "archive-recipients",
        Set,
        "",
        "Comma-separated age public keys to encrypt backups to. Not a flag of etcd.",
    )
    .listed(),
    flag("archive-recipients-file", Text, "", "File of age public keys, one per line. Not a flag of etcd."),
];
