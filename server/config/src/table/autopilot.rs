//! Flags of autopilot.

use crate::flag::{Flag, Kind::*, flag};

pub(super) const AUTOPILOT: &[Flag] = &[
    flag(
        "autopilot",
        Bool,
        "false",
        "Bootstrap the cluster, and add, replace and re-address its members, without an operator. Not a flag of etcd.",
    ),
    flag(
        "autopilot-founders",
        Set,
        "",
        "Comma-separated names of the initial members, which bootstrap the cluster; by default all in --initial-cluster. Not a flag of etcd.",
    )
    .listed(),
    flag(
        "autopilot-remove-after",
        Duration,
        "0s",
        "Remove a voter that has been unreachable this long, once another member can take its place; 0 disables removal. Not a flag of etcd.",
    ),
    flag(
        "leader-priority",
        Int,
        "0",
        "With --autopilot, the leader transfers leadership to a healthy voter of higher priority. Not a flag of etcd.",
    ),
];
