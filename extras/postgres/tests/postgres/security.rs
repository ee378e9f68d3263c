//! Passwords and TLS.

use crate::{assert_fails, settings};
use oxetcd_datastore::{Severity::Refused, StoreError};
use oxetcd_postgres::{Database, Settings};
use oxetcd_testkit::Postgres;
use oxetcd_tls::{Authority, Subject};
use std::{fs, os::unix::fs::PermissionsExt, path::Path, process::Command};

async fn check(url: &str) -> Result<(), StoreError> {
    Database::check(&settings(url)).await.map(drop)
}

fn write_private(path: &Path, content: impl AsRef<[u8]>) {
    fs::write(path, content).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o600)).unwrap();
}

#[tokio::test]
#[ignore = "full tier"]
async fn the_password_comes_from_the_url_a_variable_or_a_file() {
    let Some(postgres) = Postgres::start() else { return };
    let home = tempfile::tempdir().unwrap();
    let port = postgres.port();
    postgres.sql("ALTER ROLE etcd PASSWORD 'ä:/@ %'");
    let url = format!("postgres://etcd@127.0.0.1:{port}/etcd");
    check(&url.replace('@', ":%C3%A4:%2F%40%20%25@")).await.unwrap();
    check(&format!("postgres://etcd@/etcd?port={port}&host={}", postgres.socket_dir().display()))
        .await
        .unwrap();
    assert_fails(check(&postgres.url()).await, Refused, "password authentication failed for user \"etcd\"");
    assert_fails(check(&url).await, Refused, "password missing");

    let with = |variable: &str, value: &str| {
        Settings::parse_with_env(&url, None, |name| (name == variable).then(|| value.to_owned())).unwrap()
    };
    Database::check(&with("PGPASSWORD", "ä:/@ %")).await.unwrap();
    let pgpass = home.path().join(".pgpass");
    write_private(
        &pgpass,
        format!("# comment\n*:1:*:*:no\n*:*:*:other:no\n127.0.0.1:{port}:*:etcd:ä\\:/@ %\r\n"),
    );
    let from_home = with("HOME", home.path().to_str().unwrap());
    Database::check(&from_home).await.unwrap();
    fs::set_permissions(&pgpass, fs::Permissions::from_mode(0o644)).unwrap();
    assert_fails(Database::check(&from_home).await, Refused, "password missing");

    let file = home.path().join("password");
    let from_file = |url: &str| Settings::parse_with_env(url, Some(&file), |_| None);
    assert!(from_file(&url).unwrap_err().to_string().contains("cannot read the database password file"));
    for malformed in ["", "\n", "user\npassword\n"] {
        fs::write(&file, malformed).unwrap();
        assert!(from_file(&url).unwrap_err().to_string().contains("one line"));
    }
    fs::write(&file, "outdated").unwrap();
    assert!(from_file(&postgres.url()).unwrap_err().to_string().contains("remove one"));
    let rotating = from_file(&url).unwrap();
    assert_fails(Database::check(&rotating).await, Refused, "password authentication failed");
    let utf16: Vec<u8> = "\u{feff}ä:/@ %\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    for content in ["ä:/@ %".into(), "ä:/@ %\n\n".into(), "\u{feff}ä:/@ %\r\n".into(), utf16] {
        fs::write(&file, content).unwrap();
        Database::check(&rotating).await.unwrap();
    }
}

/// Restarts the server with a certificate for `subject`, and this rule for TCP connections.
fn serve_tls(postgres: &Postgres, authority: &Authority, subject: &Subject, rule: &str) {
    let issued = authority.issue(subject).unwrap();
    postgres.write_file("server.crt", issued.cert);
    postgres.write_file("server.key", issued.key);
    postgres.write_file("root.crt", authority.cert());
    postgres.write_file("postgresql.auto.conf", "ssl = on\nssl_ca_file = 'root.crt'\n");
    postgres.write_file("pg_hba.conf", format!("local all all trust\n{rule}\n"));
    postgres.restart();
}

#[tokio::test]
#[ignore = "full tier"]
async fn each_sslmode_verifies_what_libpq_verifies() {
    let Some(postgres) = Postgres::start() else { return };
    let dir = tempfile::tempdir().unwrap();
    let authority = Authority::new("ours").unwrap();
    let file = |name: &str, content: String| {
        write_private(&dir.path().join(name), content);
        dir.path().join(name).display().to_string()
    };
    let ours = file("ours.crt", authority.cert());
    let other = file("other.crt", Authority::new("x").unwrap().cert());
    let with = async |parameters: &str| check(&format!("{}&{parameters}", postgres.url())).await;
    let subject = |name: &str, hosts: &[&str]| Subject {
        common_name: name.to_owned(),
        hosts: hosts.iter().map(|host| (*host).to_owned()).collect(),
        serial: 7,
        ..Subject::default()
    };
    let by_name =
        |name: &str| format!("sslmode=verify-full&sslrootcert={ours}&hostaddr=127.0.0.1&host={name}");
    for mode in ["sslmode=require", &format!("sslmode=verify-ca&sslrootcert={ours}"), &by_name("db.test")] {
        assert_fails(with(mode).await, Refused, "server does not support TLS");
    }
    assert_fails(with("channel_binding=require").await, Refused, "channel binding");

    serve_tls(&postgres, &authority, &subject("cn.test", &["db.test"]), "hostssl all all all scram-sha-256");
    assert_fails(with("sslmode=disable").await, Refused, "no encryption");
    for mode in ["", "sslmode=allow", "sslmode=require&channel_binding=require", &by_name("db.test")] {
        with(mode).await.unwrap_or_else(|error| panic!("{mode}: {error}"));
    }
    with(&format!("sslmode=verify-ca&sslrootcert={ours}")).await.unwrap();
    for mode in ["require", "verify-ca"] {
        assert_fails(
            with(&format!("sslmode={mode}&sslrootcert={other}")).await,
            Refused,
            "unknown authority",
        );
    }
    for roots in ["sslmode=verify-full", "sslrootcert=system"] {
        let parameters = format!("{roots}&hostaddr=127.0.0.1&host=db.test");
        assert_fails(with(&parameters).await, Refused, "unknown authority");
    }
    assert_fails(with(&by_name("cn.test")).await, Refused, "valid for db.test, not cn.test");
    let crl = file("root.crl", authority.revoke(&[7]).unwrap());
    assert_fails(with(&format!("{}&sslcrl={crl}", by_name("db.test"))).await, Refused, "revoked");

    // Without alternative names the common name counts. The client's is its role.
    serve_tls(&postgres, &authority, &subject("cn.test", &[]), "hostssl all all all cert");
    let client = authority.issue(&subject("etcd", &[])).unwrap();
    let pair =
        format!("sslcert={}&sslkey={}", file("client.crt", client.cert), file("client.key", client.key));
    with(&format!("{}&{pair}", by_name("cn.test"))).await.unwrap();
    assert_fails(with(&format!("{}&{pair}", by_name("db.test"))).await, Refused, "db.test");
    assert_fails(with(&by_name("cn.test")).await, Refused, "requires a valid client certificate");

    serve_tls(&postgres, &authority, &subject("cn.test", &[]), "hostnossl all all all scram-sha-256");
    with("sslmode=prefer").await.unwrap();
}

#[tokio::test]
#[ignore = "full tier"]
async fn channel_binding_hashes_the_certificate_as_the_server_does() {
    let (Some(postgres), dir) = (Postgres::start(), tempfile::tempdir().unwrap()) else { return };
    let openssl =
        |arguments: &str| Command::new("openssl").current_dir(dir.path()).args(arguments.split(' ')).output();
    if openssl("genrsa -out rsa.key 2048").is_err() {
        return oxetcd_testkit::skip("needs openssl");
    }
    openssl("ecparam -genkey -name prime256v1 -out ec.key").unwrap();
    postgres.write_file("postgresql.auto.conf", "ssl = on\n");
    for signature in [
        "rsa.key -sha384 -sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:max",
        "rsa.key -sha512 -sigopt rsa_padding_mode:pss -sigopt rsa_mgf1_md:sha256",
        "rsa.key -sha224",
        "rsa.key -sha3-256",
        "ec.key -sha224",
        "ec.key -sha512",
    ] {
        let made = openssl(&format!("req -new -x509 -subj /CN=db -key {signature}")).unwrap();
        assert!(made.status.success(), "{made:?}");
        postgres.write_file("server.crt", made.stdout);
        postgres.write_file(
            "server.key",
            fs::read(dir.path().join(signature.split(' ').next().unwrap())).unwrap(),
        );
        postgres.restart();
        let url = format!("{}&sslmode=require&channel_binding=require", postgres.url());
        check(&url).await.unwrap_or_else(|error| panic!("{signature}: {error}"));
    }
}

#[tokio::test]
#[cfg(target_os = "linux")]
async fn a_remote_server_is_verified_unless_sslmode_says_otherwise() {
    let Some(postgres) = Postgres::start() else { return };
    // This address leads to the same server, but does not count as loopback.
    let remote = format!("{}&hostaddr=0.0.0.0", postgres.url());
    let error = check(&remote).await.unwrap_err().to_string();
    assert!(error.contains("sslmode=disable"), "{error}");
    let subject = Subject { hosts: vec!["127.0.0.1".into()], ..Subject::default() };
    serve_tls(&postgres, &Authority::new("private").unwrap(), &subject, "host all all all trust");
    let error = check(&remote).await.unwrap_err().to_string();
    assert!(error.contains("sslrootcert=FILE"), "{error}");
    let port = postgres.port();
    let both = format!("{}&hostaddr=127.0.0.1,0.0.0.0", Postgres::url_at(&[port, port]));
    assert!(check(&both).await.is_err(), "a standby would fail only after a failover");
    check(&format!("{remote}&sslmode=require")).await.unwrap();
    check(&postgres.url()).await.unwrap();
}
