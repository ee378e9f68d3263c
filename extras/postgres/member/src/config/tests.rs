//! The flags of the external database, and the redaction of its password.

use super::*;
use oxetcd_config::{Exit, ExtraSettings, Group, Table};

impl ExtraSettings for DatastoreConfig {
    fn table() -> Table {
        const EXTRAS: &[Group] = &[Group::new("External database", FLAGS)];
        Table { extras: EXTRAS, features: &[] }
    }

    fn read(settings: &Settings, _: &mut Config, notices: &mut Vec<Notice>) -> Result<Self, ConfigError> {
        DatastoreConfig::of(settings, notices)
    }
}

type Loaded = (Config, DatastoreConfig);

fn load(args: &[&str], env: &[&str]) -> Result<Loaded, Exit> {
    let args: Vec<String> = ["etcd"].iter().chain(args).map(ToString::to_string).collect();
    let env = env.iter().map(|text| text.split_once('=').unwrap());
    Config::load(&args, &Vec::from_iter(env.map(|(key, value)| (key.to_owned(), value.to_owned()))))
}

fn load_file(text: &str) -> Result<Loaded, Exit> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, text).unwrap();
    load(&["--config-file", file.path().to_str().unwrap()], &[])
}

/// The `error` field of the last log line.
fn reason(exit: &Exit) -> &str {
    exit.log.last().unwrap().fields[0].1.as_str().unwrap()
}

/// The messages of the deferred log lines that name a flag, each with that flag.
fn notices((config, _): &Loaded) -> Vec<String> {
    let line = |notice: &Notice| {
        let (_, flag) = notice.fields.iter().find(|(name, _)| *name == "flag")?;
        Some(format!("{}: {}", notice.message, flag.as_str()?))
    };
    config.notices.iter().filter_map(line).collect()
}

#[test]
fn datastore_cache_scales_with_memory_budget_unless_set() {
    let cache_mib = |flags: &[&str]| {
        let (config, datastore) = load(flags, &[]).unwrap();
        datastore.cache_capacity(&config) >> 20
    };
    assert_eq!(cache_mib(&["--memory-budget-bytes=67108864"]), 32);
    assert_eq!(cache_mib(&["--memory-budget-bytes=1073741824"]), 256);
    assert_eq!(cache_mib(&["--memory-budget-bytes=67108864", "--datastore-cache-bytes=268435456"]), 256);
}

const URL: &str = "postgres://me:s3cret@db:5432/etcd?sslmode=require";

#[test]
fn flags_variables_and_keys_are_read() {
    assert_eq!(load(&[], &[]).unwrap().1, DatastoreConfig::default());
    let flags =
        ["--datastore-password-file=/run/pw", "--datastore-cache-bytes=7", "--datastore-member-timeout=9s"];
    let file = format!(
        "datastore-endpoint: {URL}\ndatastore-password-file: /run/pw\ndatastore-cache-bytes: 7\n\
         datastore-member-timeout: 9s\n"
    );
    let expected = DatastoreConfig {
        endpoint: Some(DatastoreEndpoint::new(URL)),
        password_file: Some("/run/pw".into()),
        cache_bytes: 7,
        is_cache_flag_set: true,
        member_timeout: Duration::from_secs(9),
    };
    for config in [load(&flags, &[&format!("ETCD_DATASTORE_ENDPOINT={URL}")]), load_file(&file)] {
        assert_eq!(config.unwrap().1, expected);
    }
}

#[test]
fn conflicting_flags_fail_and_ignored_flags_warn() {
    let with = |flag: &str| load(&["--datastore-endpoint", URL, flag], &[]);
    for flag in ["--backend=lmdb", "--wal-dir=/wal", "--discovery-srv=example.com"] {
        let name = flag.split_once('=').unwrap().0;
        let expected = format!("{name} cannot be used with --datastore-endpoint: ");
        assert!(reason(&with(flag).unwrap_err()).starts_with(&expected), "{flag}");
    }
    assert!(reason(&with("--datastore-member-timeout=0s").unwrap_err()).contains("must be >0"));
    let warning = "a flag has no effect with --datastore-endpoint: --initial-cluster".to_owned();
    assert!(notices(&with("--initial-cluster=a=http://a:1").unwrap()).contains(&warning));
    let warning = "ignoring a datastore flag: --datastore-cache-bytes".to_owned();
    assert!(notices(&load(&["--datastore-cache-bytes=1"], &[]).unwrap()).contains(&warning));
}

#[test]
fn passwords_are_redacted_in_valid_and_malformed_urls() {
    for (url, shown) in [
        (URL, "postgres://me:***@db:5432/etcd?sslmode=require"),
        ("postgres://me@a:1,[::1]:2/etcd?passfile=/p", "postgres://me@a:1,[::1]:2/etcd?passfile=/p"),
        ("postgres://[::1]:2,b:3/etcd", "postgres://[::1]:2,b:3/etcd"),
        ("postgres://db/etcd?password=s3&cret", "postgres://db/etcd?password=***"),
        ("postgres://db/etcd?sslPassword=s3cret", "postgres://db/etcd?sslPassword=***"),
        ("postgres://db/etcd?%70assword=s3cret", "postgres://db/etcd?%70assword=***"),
        ("postgres://me:s3/c?r@e:t@db/etcd", "postgres://me:***@db/etcd"),
        ("postgres://me:s3password=cret@db/etcd", "postgres://me:***"),
        ("postgres://me:one@db/etcd?password=two", "postgres://me:***@db/etcd?password=***"),
        ("postgres://me:s3cret/etcd", "postgres://me:***"),
        ("postgres:/me:s3cret@db", "postgres:***@db"),
        ("me:s3://cret@db", "me:***@db"),
        ("host=db password = 's3 cret'", "host=db password =***"),
    ] {
        let endpoint = DatastoreEndpoint::new(url);
        assert_eq!(endpoint.to_string(), shown);
        assert_eq!(format!("{endpoint:?}"), format!("{shown:?}"));
    }
}

#[test]
fn no_message_has_the_password() {
    let flag = format!("--datastore-endpoint={URL}");
    let three_hyphens = format!("-{flag}");
    let variable = format!("ETCD_DATASTORE_ENDPOINT={URL}");
    let cases: [(&[&str], &[&str]); 10] = [
        (&[&flag], &[]),
        (&["--force-new-cluster", &flag], &[]),
        (&["--force-new-cluster", "--datastore-endpoint", URL], &[]),
        (&["--max-txn-ops", &flag], &[]),
        (&[&flag, "--backend=sled"], &[]),
        (&[&three_hyphens], &[]),
        (&["--datastore-endpoint=", URL], &[]),
        (&["--datastore-endpoint", "host=db", "password=s3cret"], &[]),
        (&[], &[&variable]),
        (&[], &[&format!("ETCD_DATABASE_URL={URL}")]),
    ];
    for (args, env) in cases {
        let output = format!("{:?}", load(args, env));
        assert!(!output.contains("s3cret") && output.contains("***"), "{args:?} {env:?}: {output}");
    }
}
