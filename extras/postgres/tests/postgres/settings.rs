//! URLs and environment variables, without a database.

use oxetcd_postgres::Settings;

fn parse(url: &str, env: &[(&str, &str)]) -> String {
    let env = |name: &str| env.iter().find(|(key, _)| *key == name).map(|(_, value)| (*value).to_owned());
    Settings::parse_with_env(url, None, env)
        .map_or_else(|error| error.to_string(), |settings| settings.to_string())
}

#[test]
fn urls_are_read_as_libpq_reads_them() {
    for (url, expected) in [
        ("postgresql://me:s3cret@db/etcd", "me@db:5432/etcd?schema=oxetcd"),
        ("postgres://me:s3@cret@a:1,b,[::1]:3/e%20e?schema=x", "me@a:1,b:5432,[::1]:3/e e?schema=x"),
        ("postgres://a,b/e?port=7&user=me@corp", "me@corp@a:7,b:7/e?schema=oxetcd"),
        ("postgres://%2Frun%2Fpg/e?user=me", "me@/run/pg:5432/e?schema=oxetcd"),
        (
            "postgres:///e?host=/run/pg&user=me&target_session_attrs=primary\n",
            "me@/run/pg:5432/e?schema=oxetcd",
        ),
        ("postgres://me@db/e?options=-csearch_path%3Dx&schema=y", "me@db:5432/e?schema=y"),
        ("postgres://me@db/e?options=-csearch_path%3Doxetcd", "me@db:5432/e?schema=oxetcd"),
        ("postgres://me@/e?hostaddr=127.0.0.1", "me@127.0.0.1:5432/e?schema=oxetcd"),
    ] {
        assert_eq!(parse(url, &[]), format!("postgres://{expected}"));
    }
}

#[test]
fn variables_supply_what_the_url_lacks() {
    let env = [("PGHOST", "a,b"), ("PGPORT", "1,2"), ("PGUSER", "me"), ("PGDATABASE", "e")];
    assert_eq!(parse("postgres://", &env), "postgres://me@a:1,b:2/e?schema=oxetcd");
    assert_eq!(parse("postgres://you@c:3/f", &env), "postgres://you@c:3/f?schema=oxetcd");
}

#[test]
fn errors_name_the_cause_and_no_part_of_a_password() {
    let long = format!("postgres://db?schema={}", "x".repeat(64));
    for (url, cause) in [
        ("mysql://me:s3cret@db", "must start with postgres://"),
        ("host=db password=s3cret", "must start with postgres://"),
        ("postgres://me:s3/cret@db/e", "unescaped delimiter"),
        ("postgres://me:12?s3cret=x@db/e", "unescaped delimiter"),
        ("postgres://db/e?password=a&s3cret", "unescaped delimiter"),
        ("postgres://me:s3cret%@db", "invalid percent-encoding in its password"),
        ("postgres://me:s3cret/e", "invalid port"),
        ("postgres://a,b,c?port=1,2", "invalid port"),
        ("postgres://db?sslmod=require", "parameter \"sslmod\""),
        ("postgres://db?search_path=x", "use schema=NAME"),
        ("postgres://db?options=-c%20search_path%3Dx,oxetcd", "add schema=NAME"),
        ("postgres://db?options=--Search-Path%3Dx%20-c%20a%3Db", "add schema=NAME"),
        ("postgres://db?schema=", "invalid schema"),
        (long.as_str(), "invalid schema"),
        ("postgres://db?sslmode=yes", "verify-full"),
        ("postgres://db?sslmode=verify-ca", "set sslrootcert"),
        ("postgres://db?sslmode=require&sslrootcert=system", "expected verify-full"),
        ("postgres://db?sslrootcert=/no/such/file", "/no/such/file"),
        ("postgres://db?target_session_attrs=standby", "expected read-write"),
        ("postgres://db?connect_timeout=5s", "invalid connect_timeout"),
    ] {
        let message = parse(url, &[]);
        assert!(message.contains(cause) && !message.contains("s3"), "{url}: {message}");
    }
}

#[test]
fn a_variable_that_would_restrict_the_connection_is_not_ignored() {
    for variable in [("PGREQUIREAUTH", "scram-sha-256"), ("PGSSLCRLDIR", "/lists"), ("PGSERVICE", "prod")] {
        assert!(parse("postgres://db/e", &[variable]).contains(&format!("{} is not supported", variable.0)));
    }
    assert!(parse("postgres://db/e", &[("PGREQUIRESSL", "0"), ("PGSERVICE", "")]).starts_with("postgres://"));
}
