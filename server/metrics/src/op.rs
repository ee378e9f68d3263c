//! The request types that metrics are labelled with, and histograms by request type and outcome.

use prometheus::{Histogram, HistogramVec};
use std::{sync::OnceLock, time::Duration};

macro_rules! ops {
    ($($name:ident,)*) => {
        /// A kind of request; its name is the value of the `op` and `type` labels.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[repr(u8)]
        pub enum Op {
            $(
                #[allow(missing_docs, reason = "the request of that name in etcd's protocol")]
                $name,
            )*
            /// None of these.
            Unknown,
        }

        impl Op {
            /// Every kind.
            pub const ALL: &'static [Op] = &[$(Op::$name,)* Op::Unknown];

            /// The label value in etcd's metrics.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Op::$name => stringify!($name),)*
                    Op::Unknown => "unknown",
                }
            }
        }
    };
}

ops! {
    Range, Put, DeleteRange, Txn, ReadonlyTxn, Compaction,
    LeaseGrant, LeaseRevoke, LeaseCheckpoint,
    Alarm, Authenticate,
    AuthEnable, AuthDisable, AuthStatus,
    AuthUserAdd, AuthUserDelete, AuthUserChangePassword, AuthUserGrantRole, AuthUserGet, AuthUserRevokeRole,
    AuthUserList,
    AuthRoleAdd, AuthRoleGrantPermission, AuthRoleGet, AuthRoleRevokePermission, AuthRoleDelete, AuthRoleList,
    ClusterVersionSet, ClusterMemberAttrSet, DowngradeInfoSet, DowngradeVersionTest,
}

/// One histogram for each kind of request and outcome.
///
/// As in etcd, a series is created at first use: sixty empty histograms of twenty buckets would dominate a
/// scrape. After that it is found by index.
#[derive(Debug)]
pub(super) struct Outcomes {
    family: HistogramVec,
    /// Values of the labels, given a kind and "true" or "false".
    labels: fn(&'static str, &'static str) -> Vec<&'static str>,
    series: Box<[OnceLock<Histogram>]>,
}

impl Outcomes {
    pub(super) fn new(
        family: HistogramVec,
        labels: fn(&'static str, &'static str) -> Vec<&'static str>,
    ) -> Self {
        Outcomes { family, labels, series: (0..Op::ALL.len() * 2).map(|_| OnceLock::new()).collect() }
    }

    pub(super) fn observe(&self, op: Op, success: bool, took: Duration) {
        let series = self.series[op as usize * 2 + usize::from(success)].get_or_init(|| {
            let success = if success { "true" } else { "false" };
            self.family.with_label_values(&(self.labels)(op.name(), success))
        });
        series.observe(took.as_secs_f64());
    }
}
