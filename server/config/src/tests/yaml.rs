//! The YAML rules of etcd's parser. `xtask/compat/starts.cases` checks the same rules against the official
//! program.

use super::{load_file, notices, reason};
use crate::{Config, UNKNOWN_KEY};

fn good(text: &str) -> Config {
    load_file(text).unwrap_or_else(|exit| panic!("{text:?}: {exit:?}"))
}

#[test]
fn merges_aliases_and_repeated_keys_have_the_precedence_of_etcd() {
    let templates = "a: &a {name: a}\nb: &b {name: b}\nc: &c {<<: *b, wal-dir: c}\n";
    for (text, expected) in [
        ("<<: *a", "a"),
        ("<<: {name: x}", "x"),
        ("<<: *c", "b"),
        ("<<: [*a, *b]", "a"),
        ("<<: *a\n<<: *b", "b"),
        ("<<: *a\nname: x", "x"),
        ("name: x\n<<: *a", "a"),
        ("<<: *a\nname:", "default"),
        ("'<<': *a", "default"),
        ("!!merge '<<': *a", "a"),
        ("d: &a {name: d}\ne: &e {name: e}\n<<: *a", "d"),
        ("k: &k name\n*k : x", "x"),
        ("name: x\nName: z", "x"),
        ("name:\nName: z", "z"),
    ] {
        assert_eq!(good(&format!("{templates}{text}")).member.name, expected, "{text:?}");
    }
}

#[test]
fn repeated_section_is_replaced_unless_spelled_differently() {
    let first = "client-transport-security: {client-cert-auth: true}";
    for (second, expected) in [
        ("client-transport-security: {auto-tls: true}", false),
        ("<<: {client-transport-security: {auto-tls: true}}", false),
        ("Client-Transport-Security: {auto-tls: true}", true),
        ("client-transport-security.client-cert-auth: false", true),
    ] {
        let config = good(&format!("{first}\n{second}"));
        assert_eq!(config.security.client.options.client_cert_auth, expected, "{second}");
    }
    let folded = good("client-tran\u{17f}port-security: {client-cert-auth: true}");
    assert!(folded.security.client.options.client_cert_auth);
}

#[test]
fn only_surprising_overrides_and_unused_keys_are_reported() {
    let said = |text: &str| notices(&good(text)).join("\n");
    let usual = said("x-templates: {a: &a {name: a}}\n<<: *a\nname: b");
    assert!(!usual.contains("duplicate key") && !usual.contains(UNKNOWN_KEY), "{usual}");
    assert!(said("name: b\n<<: {name: a}").contains("duplicate key"));
    assert!(said("a: &a\n  nme: a\n<<: *a").contains(":2: unknown key \"nme\""));
}

#[test]
fn scalars_have_the_types_of_yaml_1_1() {
    for number in
        ["0100", "0o100", "0x40", "0b100_0000", "+6_4", "64.0", "6.4e1", ".64E+2", "!!int '64'", "!!float 64"]
    {
        assert_eq!(good(&format!("max-txn-ops: {number}")).limits.max_txn_ops, 64, "{number}");
    }
    assert_eq!(good("max-txn-ops: 089").limits.max_txn_ops, 89);
    for word in ["n", "N", "no", "NO", "Off", "FALSE", "!!bool 'no'"] {
        assert!(!good(&format!("pre-vote: {word}")).raft.pre_vote, "{word}");
    }
    for text in [
        "pre-vote: 'no'",
        "pre-vote: oFF",
        "pre-vote: !!str no",
        "max-txn-ops: '0100'",
        "max-txn-ops: 1:04",
        "max-txn-ops: .inf",
        "max-txn-ops: 1e30",
        "max-txn-ops: !x 1",
        "name: !!int x",
    ] {
        assert!(reason(&load_file(text).expect_err(text)).contains("conf.yml:1: "), "{text}");
    }
}

#[test]
fn text_is_kept_as_written() {
    for (value, expected) in [
        ("007", "007"),
        ("1.10", "1.10"),
        ("1e3", "1e3"),
        ("n", "n"),
        ("2001-02-03", "2001-02-03"),
        ("'null'", "null"),
        ("!!str ~", "~"),
        ("!!binary YWJj", "abc"),
        ("!local a", "a"),
        ("'a!b,c' # d!, e", "a!b,c"),
        ("|\n  a", "a"),
        ("|\n  a\n", "a\n"),
        ("|\n  a\n  ", "a\n"),
        (">-\n  a\n  b\n", "a b"),
    ] {
        assert_eq!(good(&format!("initial-cluster-token: {value}")).cluster.token, expected, "{value:?}");
    }
    let allowed = |value: &str| {
        good(&format!("client-transport-security: {{allowed-cn: {value}}}"))
            .security
            .client
            .options
            .allowed_cns
    };
    assert_eq!(allowed("[007, a]"), ["007", "a"]);
    assert_eq!(allowed("'a,b'"), ["a,b"]);
    assert_eq!(allowed("[~]"), [""]);
}

#[test]
fn json_and_later_documents_are_read_as_by_etcd() {
    let config = good("{\r\n\t\"name\":\"a\\/\\u0062\",\r\n\t\"cipher-suites\": [\"A\"]\r\n}");
    assert_eq!((config.member.name.as_str(), config.security.cipher_suites), ("a/b", vec!["A".to_owned()]));
    assert_eq!(good("%YAML 1.1\n---\nname: a\n...\n---\nname: [").member.name, "a");
}

#[test]
fn hostile_files_are_refused_with_their_cause() {
    let chain: String = (0..200).map(|at| format!("a{at}: &a{} [*a{at}]\n", at + 1)).collect();
    let keys: Vec<String> = (0..500).map(|at| format!("k{at}: 1")).collect();
    let merges = format!("a: &a {{{}}}\n<<: [{}]", keys.join(","), "*a,".repeat(500));
    for (text, expected) in [
        ("<<: 1", "merge key"),
        ("<<: [[]]", "merge key"),
        ("name: *a", "an alias refers"),
        ("a: &a [*a]", "an alias refers"),
        ("~: 1", "a key is empty"),
        ("a: [!b, c]", "tag is followed by a comma"),
        ("a: \"\\", "quoted scalar"),
        ("a: \x01", "control characters"),
        ("a: \0", "not text"),
        (&"[".repeat(5000), "nested"),
        (&format!("a: &a0 1\n{chain}"), "nested"),
        (&merges, "excessive aliasing"),
    ] {
        let reason = reason(&load_file(text).expect_err(expected));
        assert!(reason.contains(expected), "{expected}: {reason}");
    }
}

proptest::proptest! {
    #[test]
    fn arbitrary_yaml_indicators_never_panic(
        text in r#"([\[\]{},:?|>'"\\#%!<&* \n\r\t-]|a|1|<<: |!!|&a |\*a|\n  |---|\.\.\.|%TAG |\\u|\u{85}|\u{feff}){0,24}"#
    ) {
        let _ = Config::validate_file::<()>(text.as_bytes());
    }
}
