//! Callers can tell errors apart by their variants, and reach their causes.

use crate::{ClusterError, Config, ConfigError, GateError, ValueError};
use std::{error::Error, io};

#[test]
fn errors_carry_their_data_and_sources() {
    let error = |flag: &str| Config::parse_flags([flag]).expect_err(flag);
    assert!(matches!(error("--help"), ConfigError::Help));
    assert!(matches!(
        error("--election-timeout=499"),
        ConfigError::ElectionTimeoutTooShort { election_ms: 499, heartbeat_ms: 100 }
    ));
    let ConfigError::InvalidValue { flag: crate::Flag { name: "feature-gates", .. }, source, .. } =
        error("--feature-gates=X=true")
    else {
        panic!("another variant");
    };
    assert!(matches!(*source, ValueError::Gate(GateError::Unknown(name)) if name == "X"));

    let directory = error("--config-file=/");
    assert_eq!(directory.to_string(), "read /: is a directory");
    let cause = directory.source().and_then(|source| source.downcast_ref::<io::Error>());
    assert_eq!(cause.map(io::Error::kind), Some(io::ErrorKind::IsADirectory));

    let in_file = Config::validate_file::<()>(b"name: a\nmax-txn-ops: x\n");
    assert!(matches!(in_file, Err(ConfigError::File(error)) if error.line() == Some(2)));
    let cluster = Config::validate_file::<()>(b"initial-cluster: a=ftp://x:1\n");
    assert!(matches!(cluster, Err(ConfigError::Cluster(ClusterError::Url(_)))));
}
