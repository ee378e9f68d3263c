//! Why an import or a rollback stops.

use super::decide::Step;
use crate::{
    args::Failure,
    exit,
    go::quote::quote,
    print::{counted, one_line, padded_hex},
    remedy,
    transfer::{InputError, Record, Spool},
};
use bytes::Bytes;
use oxetcd_client::{Error, ErrorKind};
use oxetcd_sharing::Limit;

#[derive(Debug, thiserror::Error)]
pub(super) enum ReconcileError {
    #[error(transparent)]
    Input(#[from] InputError),
    #[error("{0}")]
    Cluster(#[from] Error),
    /// A failure that has its message and exit code already.
    #[error("{}", .0.message.as_deref().unwrap_or_default())]
    Failed(Failure),
    #[error("{}key {}: {source}{hint}", place(*.line), quote(.key))]
    Refused { line: u64, key: Bytes, source: Error, hint: &'static str },
    #[error(
        "line {}: key {} has the lease {}, which this cluster lacks, and the file has no TTL for it; \
         use --lease-ttl=SECONDS, --leases=skip or --leases=drop",
        .0.line, quote(&.0.key), padded_hex(.0.lease)
    )]
    UnknownTtl(Record),
    #[error(
        "line {}: the lease id of key {} is rounded, as jq and JavaScript do to large numbers; import the original file, \
         or use --lease-ttl=SECONDS for a new lease, --leases=skip or --leases=drop",
        .0.line, quote(&.0.key)
    )]
    RoundedLease(Record),
    #[error(
        "the cluster has a different value or lease for {0}\nUse --overwrite or --skip-existing; --dry-run shows the differences."
    )]
    Conflicts(NamedKeys),
    #[error("conflict: after the plan was made, another client changed {0}")]
    Contended(NamedKeys),
    #[error("conflict: the prefix has changed since revision {0}, in {1}")]
    ChangedSince(i64, NamedKeys),
    #[error(
        "conflict: the prefix has changed since revision {0}: keys were deleted, or this is not the store that was reviewed"
    )]
    NotAsReviewed(i64),
    #[error(
        "conflict: so many leased keys are being written under the prefix that --if-unchanged-since cannot be checked"
    )]
    NeverStill,
    #[error("{limit}; the plan needs {needed}")]
    NoRoom { limit: Limit, needed: u64 },
}

impl From<Failure> for ReconcileError {
    fn from(failure: Failure) -> Self {
        ReconcileError::Failed(failure)
    }
}

impl ReconcileError {
    /// The cluster's refusal of one key.
    pub(super) fn refused(record: &Record, source: Error) -> Self {
        let hint = match source.kind() {
            Some(ErrorKind::PermissionDenied) if record.lease != 0 => {
                "; to keep its lease (see --leases), you must be allowed to write all keys of that lease"
            }
            _ => "",
        };
        ReconcileError::Refused { line: record.line, key: record.key.clone(), source, hint }
    }

    /// The command's failure. `outcome` says in which state the cluster is left.
    pub(super) fn into_failure(self, outcome: &str) -> Failure {
        let failure = match self {
            ReconcileError::Failed(failure) => failure,
            ReconcileError::NoRoom { .. } => Failure::new(exit::ERROR, self).with_hint(remedy::LIMITS),
            ReconcileError::Input(_) => Failure::new(exit::IO, self),
            ReconcileError::UnknownTtl(_) | ReconcileError::RoundedLease(_) => {
                Failure::new(exit::INVALID_INPUT, self)
            }
            _ => Failure::new(exit::ERROR, self),
        };
        Failure { outcome: Some(outcome.to_owned()), ..failure }
    }
}

/// Locates a record in its source, if that has lines.
fn place(line: u64) -> String {
    if line == 0 { String::new() } else { format!("line {line}: ") }
}

/// Counts keys, and names the first few.
#[derive(Debug, Default)]
pub(super) struct NamedKeys {
    count: u64,
    lines: String,
}

impl NamedKeys {
    const MAX_NAMED: u64 = 10;

    /// The keys of those `steps` for which `is_selected` holds.
    pub(super) fn of(
        steps: &mut Spool<Step>,
        is_selected: impl Fn(&Step) -> bool,
    ) -> Result<Self, InputError> {
        let mut keys = NamedKeys::default();
        for step in steps.records()? {
            let step = step?;
            if is_selected(&step) {
                keys.add(&step.record.key, step.record.line);
            }
        }
        Ok(keys)
    }

    pub(super) fn add(&mut self, key: &[u8], line: u64) {
        self.count += 1;
        if self.count <= Self::MAX_NAMED {
            self.lines += &format!("\n  {}{}", place(line), one_line(key));
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.count == 0
    }
}

impl std::fmt::Display for NamedKeys {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let rest = if self.count > Self::MAX_NAMED { "\n  ..." } else { "" };
        write!(f, "{}:{}{rest}", counted(self.count, "key"), self.lines)
    }
}
