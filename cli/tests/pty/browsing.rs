//! Directories, and Kubernetes' objects as YAML.
//!
//! covers: etcdctl ls --consistency --recursive -r --rev --separator
//! covers: etcdctl get --decode
//! covers: etcdctl watch --decode

use super::{
    server::ETCDCTL,
    store::{Store, line},
    terminal::Terminal,
};
use std::collections::BTreeMap;

fn pod(name: char) -> String {
    format!("k8s\0\n\x09\n\x02v1\x12\x03Pod\x12\x05\n\x03\n\x01{name}")
}

fn yaml(name: char, revision: i64) -> String {
    format!("apiVersion: v1\nkind: Pod\nmetadata:\n  name: {name}\n  resourceVersion: \"{revision}\"\n")
}

#[test]
fn get_decodes_objects_and_leaves_other_values_alone() {
    let store = Store::start(&[]);
    let a = yaml('a', store.put("/p/a", pod('a')));
    let b = yaml('b', store.put("/p/b", pod('b')));
    assert_eq!(store.ok("get --prefix /p/ --decode"), format!("/p/a\n{a}/p/b\n{b}"));
    assert_eq!(store.ok("get --prefix /p/ --decode --stream --print-value-only"), format!("{a}---\n{b}"));
    store.put("/q/cut", &pod('a')[..20]);
    store.put("/q/sealed", "k8s:enc:aesgcm:v1:first:\x1b");
    store.put("/q/text", "\x1b[2J{}");
    let shown = store.ok("get --prefix /q/ --decode");
    assert!(
        shown.contains("truncated") && shown.contains("encrypted") && shown.ends_with("/q/text\n\x1b[2J{}\n"),
        "{shown}"
    );
    Terminal::open(&store.server, &["get", "/q/text", "--decode"]).expect(r"\x1b[2J{}");
    let script = r#"stty rows 0 cols 0; "$0" --endpoints "$1" --command-timeout 100s get /q/text --decode"#;
    Terminal::run("sh", &["-c", script, ETCDCTL, store.server.endpoint()], store.server.dir.path(), &[])
        .expect(r"\x1b[2J{}");
    store.fails("get /p/a --decode -w json", 128, "--decode is only for");
}

#[test]
fn each_value_of_a_stream_is_one_document() {
    let store = Store::start(&[]);
    store.put("/0", "k8s:enc:aesgcm:v1:first:");
    let object = yaml('a', store.put("/1", pod('a')));
    store.put("/2", &pod('a')[..20]);
    store.put("/3", "data: {}\n---\na: b: c");
    store.put("/4", "");
    let stream = store.ok("get --prefix / --decode --print-value-only");
    let documents: Vec<_> = stream.split("---\n").skip(1).collect();
    assert!(documents[0].starts_with("# ") && documents[2].contains("\n\"k8s"), "{stream}");
    assert_eq!(documents[1], object);
    assert_eq!(documents[3..], ["\"data: {}\\n---\\na: b: c\"\n", "\"\"\n"]);
    assert_eq!(store.ok("get /3 --decode --print-value-only"), "data: {}\n---\na: b: c\n");
}

#[test]
fn watch_decodes_both_values() {
    let store = Store::start(&[]);
    store.put("/p", pod('a'));
    let revision = format!("--rev={}", store.put("/p", pod('b')));
    store.ok("del /p");
    let mut terminal = Terminal::open(&store.server, &["watch", "/p", "--decode", "--prev-kv", &revision]);
    for text in ["PUT", "name: a", "name: b", "DELETE", "name: b"] {
        terminal.expect(text);
    }
    let mut terminal = Terminal::open(&store.server, &["watch", "-i", "--decode"]);
    terminal.type_line(&format!("watch /p {revision}"));
    terminal.expect("name: b");
}

#[test]
fn ls_lists_one_level() {
    let store = Store::start(&[]);
    let revision = ["/app", "/app/", "/app/a", "/app/a/1", "/app/a/2/x", "/app/b\n", "/apple"]
        .map(|key| store.put(key, ""))[3];
    assert_eq!(store.ok("ls"), "/\t7 keys\n");
    assert_eq!(store.ok("ls /app/"), "/app/\n/app/a\n/app/a/\t2 keys\n\"/app/b\\n\"\n");
    assert_eq!(
        store.ok(&format!("ls /app --rev {revision} --consistency s")),
        "/app\n/app/\n/app/a\n/app/a/\t1 key\n"
    );
    assert_eq!(store.ok("ls /ap"), "/app\n/app/\t5 keys\n/apple\n");
    assert_eq!(store.ok("ls --separator pp -w json"), "[{\"key\":\"/app\",\"folder\":true,\"count\":7}]\n");
    assert_eq!(store.ok("ls /none/"), "");
    assert_eq!(store.ok("ls -r /app/a"), "/app/a\n/app/a/1\n/app/a/2/x\n");
}

#[test]
#[ignore = "full tier"]
fn ls_counts_across_pages_without_reading_large_folders() {
    let store = Store::start(&[]);
    let sizes: BTreeMap<_, _> =
        (0..60).map(|at| (format!("/{at:02}/"), if at == 30 { 5000 } else { at % 13 + 2 })).collect();
    let keys =
        sizes.iter().flat_map(|(directory, size)| (0..*size).map(move |at| format!("{directory}{at:0100}")));
    store.file(keys.map(|key| line(key, "")).collect::<String>());
    store.ok_in_parts("import f");
    let sent = || {
        let metrics = oxetcd_testkit::http::http_get(store.server.endpoint(), "/metrics").1;
        oxetcd_testkit::Scrape::parse(&metrics)
            .get("etcd_network_client_grpc_sent_bytes_total")
            .expect("the metric")
    };
    let before = sent();
    assert_eq!(
        store.ok("ls /"),
        sizes.iter().map(|(directory, size)| format!("{directory}\t{size} keys\n")).collect::<String>()
    );
    let bytes = sent() - before;
    assert_eq!(store.ok("ls / --recursive").lines().count(), sizes.values().sum::<usize>());
    assert!((1000.0..150_000.0).contains(&bytes), "{bytes} bytes for keys of 500,000");
}
