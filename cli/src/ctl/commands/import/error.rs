//! Why an import stops.

use crate::{
    args::Failure,
    exit,
    go::quote::quote,
    print::{counted, one_line, padded_hex},
    transfer::{InputError, Record},
};
use bytes::Bytes;
use oxetcd_client::{Error, ErrorKind};

#[derive(Debug, thiserror::Error)]
pub(super) enum ImportError {
    #[error(transparent)]
    Input(#[from] InputError),
    #[error("{0}")]
    Cluster(#[from] Error),
    #[error("line {line}: key {}: {source}{hint}", quote(.key))]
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
        "the cluster has a different value or lease for {}:\n{}Use --overwrite or --skip-existing; --dry-run shows the differences.",
        counted(*.count, "key"), list(.first, *.count)
    )]
    Conflicts { count: u64, first: Vec<Record> },
    #[error("line {}: other clients keep changing {} or the keys after it", .0.line, quote(&.0.key))]
    Contended(Record),
}

impl ImportError {
    /// The cluster's refusal of one key.
    pub(super) fn refused(record: &Record, source: Error) -> Self {
        let hint = match source.kind() {
            Some(ErrorKind::PermissionDenied) if record.lease != 0 => {
                "; to keep its lease (see --leases), you must be allowed to write all keys of that lease"
            }
            _ => "",
        };
        ImportError::Refused { line: record.line, key: record.key.clone(), source, hint }
    }

    /// The command's failure. `written` is the number of keys written, once writing has begun.
    pub(super) fn after(self, written: Option<u64>) -> Failure {
        let state = match written {
            None => "Nothing was imported.".to_owned(),
            Some(count) => format!(
                "The import stopped after writing {}; when the cause is removed, run it again to continue.",
                counted(count, "key")
            ),
        };
        let code = match self {
            ImportError::Input(_) => exit::IO,
            ImportError::UnknownTtl(_) | ImportError::RoundedLease(_) => exit::INVALID_INPUT,
            _ => exit::ERROR,
        };
        Failure { outcome: Some(state), ..Failure::new(code, self) }
    }
}

fn list(first: &[Record], count: u64) -> String {
    let lines = first.iter().map(|record| format!("  line {}: {}\n", record.line, one_line(&record.key)));
    lines.chain((count > first.len() as u64).then(|| "  ...\n".to_owned())).collect()
}
