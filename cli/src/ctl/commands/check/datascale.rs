//! `check datascale`: measures a member's memory use for a number of keys.

use super::{AUTO_COMPACT, AUTO_DEFRAG, Check, LOAD, Load, report_errors};
use crate::{
    args::{Command, Failure, Flag, Invocation},
    ctl::{FetchError, Session, commands::failed},
    exit, progress,
};
use std::num::ParseFloatError;

static PREFIX: Flag =
    Flag::text("prefix", "/etcdctl-check-datascale/", "prefix of the keys that the check writes");

pub(super) static DATASCALE: Command = Command {
    usage: "[options]",
    example: "  etcdctl check datascale --load s",
    long: "Writes keys, and reports the memory growth of the member at the first endpoint.",
    flags: &[&LOAD, &PREFIX, &AUTO_COMPACT, &AUTO_DEFRAG],
    run: Some(|invocation| Box::pin(run(invocation))),
    ..Command::new("datascale", "Measures the memory use for a number of keys")
};

const KEY_BYTES: usize = 512;
const VALUE_BYTES: usize = 512;
const MEBIBYTE: f64 = 1024.0 * 1024.0;

impl Load {
    /// The number of keys to write.
    fn keys(self) -> u64 {
        match self {
            Load::Small => 10_000,
            Load::Medium => 100_000,
            Load::Large => 1_000_000,
            Load::ExtraLarge => 3_000_000,
        }
    }
}

async fn run(invocation: &mut Invocation) -> Result<(), Failure> {
    let mut check = Check::begin(invocation, &PREFIX, "").await?;
    let load = check.load;
    let out = check.session.out.clone();
    let before = memory(&check.session, "before").await?;
    out.line(format_args!(
        "Start data scale check for work load [{} key-value pairs, {} bytes per key-value, {} concurrent clients].",
        load.keys(),
        KEY_BYTES + VALUE_BYTES,
        load.clients()
    ));
    out.flush();
    let bar = progress::steps(load.keys());
    let counter = bar.clone();
    let written = check.write(
        (KEY_BYTES, VALUE_BYTES),
        move || counter.inc(1),
        async |writers| {
            for _ in 0..load.keys() {
                writers.write_one().await;
            }
        },
    );
    let (stats, _) = written.await?;
    bar.finish();
    let after = memory(&check.session, "after").await?;

    let deleted = check.delete_all(&check.client).await.map_err(failed)?;
    check.clean_up(Some(deleted)).await?;
    if report_errors(&stats, &out) {
        return Err(Failure::silent(exit::ERROR));
    }
    let used = (after - before) / MEBIBYTE;
    out.line(format_args!("PASS: Approximate system memory used : {used:.2} MB."));
    Ok(())
}

async fn memory(session: &Session, when: &str) -> Result<f64, Failure> {
    let endpoint = session.endpoints().first().cloned().unwrap_or_default();
    match resident_bytes(session, &endpoint).await {
        Ok(bytes) => Ok(bytes),
        Err(why) => {
            session.out.line(why);
            session.out.line(format_args!(
                "FAIL: Could not read process_resident_memory_bytes {when} the put operations."
            ));
            Err(Failure::silent(exit::ERROR))
        }
    }
}

const METRIC: &str = "process_resident_memory_bytes";

#[derive(Debug, thiserror::Error)]
enum MetricError {
    #[error("fetch error: {0}")]
    Fetch(#[from] FetchError),
    #[error("could not find: {METRIC}")]
    Missing,
    #[error("parse error: {0}")]
    Parse(#[from] ParseFloatError),
    #[error("{METRIC} is 0")]
    Zero,
}

/// The resident memory of the member at `endpoint`, in bytes.
async fn resident_bytes(session: &Session, endpoint: &str) -> Result<f64, MetricError> {
    let body = session.fetch(endpoint, "/metrics").await?;
    value_of(&String::from_utf8_lossy(&body))
}

fn value_of(metrics: &str) -> Result<f64, MetricError> {
    let value = metrics.lines().find_map(|line| line.strip_prefix(METRIC)).map(str::trim);
    let value = value.filter(|value| !value.is_empty()).ok_or(MetricError::Missing)?;
    let bytes: f64 = value.parse()?;
    if bytes == 0.0 { Err(MetricError::Zero) } else { Ok(bytes) }
}

#[cfg(test)]
mod tests {
    use super::value_of;

    #[test]
    fn reads_one_of_many_metrics() {
        let metrics = "# HELP process_resident_memory_bytes x\nprocess_open_fds 12\nprocess_resident_memory_bytes 4.5e+07\n";
        assert_eq!(value_of(metrics).ok(), Some(4.5e7));
        assert!(value_of("").is_err() && value_of("process_resident_memory_bytes x").is_err());
    }
}
