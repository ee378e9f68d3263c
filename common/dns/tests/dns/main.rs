//! Look-ups against a name server of our own.

mod proxies;

use oxetcd_dns::{Resolver, clients, members, testing::NameServer};

fn sorted(mut list: Vec<String>) -> Vec<String> {
    list.sort();
    list
}

#[tokio::test]
async fn srv_lookup_finds_http_and_https_members() {
    let server = NameServer::start([
        ("_etcd-client-ssl._tcp.example.org", "a.example.org.", 2379),
        ("_etcd-client._tcp.example.org", "b.example.org.", 2479),
        ("_etcd-client-x._tcp.example.org", "c.example.org.", 2579),
        ("_etcd-client-x._tcp.example.org", "d.example.org.", 2579),
    ]);
    let resolver = Resolver::asking(server.address());
    let found = clients(&resolver, "example.org", "").await.expect("both are known");
    assert_eq!(found, ["https://a.example.org.:2379", "http://b.example.org.:2479"]);
    let found = clients(&resolver, "example.org", "x").await.expect("one is known");
    assert_eq!(sorted(found), ["http://c.example.org.:2579", "http://d.example.org.:2579"]);
}

#[tokio::test]
async fn a_domain_may_contain_underscores() {
    let server = NameServer::start([("_etcd-client._tcp.my_net.example.org", "a.example.org.", 2379)]);
    let found = clients(&Resolver::asking(server.address()), "my_net.example.org", "").await;
    assert_eq!(found.expect("one is known"), ["http://a.example.org.:2379"]);
}

#[tokio::test]
async fn records_are_found_behind_an_alias() {
    let server = NameServer::start([
        ("_etcd-client._tcp.example.org", "middle.example.org.", 0),
        ("middle.example.org", "_etcd-client._tcp.example.net.", 0),
        ("_etcd-client._tcp.example.net", "a.example.net.", 2379),
        ("_etcd-client-ssl._tcp.example.org", "_etcd-client-ssl._tcp.example.org.", 0),
    ]);
    let found = clients(&Resolver::asking(server.address()), "example.org", "").await.expect("one is known");
    assert_eq!(found, ["http://a.example.net.:2379"], "one that leads to itself is nowhere");
}

#[tokio::test]
async fn an_alias_and_its_records_may_come_in_one_answer() {
    let server = NameServer::start_recursive([
        ("_etcd-client._tcp.example.org", "middle.example.org.", 0),
        ("middle.example.org", "cluster.example.net.", 0),
        ("cluster.example.net", "a.example.net.", 2379),
        ("cluster.example.net", "b.example.net.", 2379),
    ]);
    for domain in ["example.org", "example.org."] {
        let found = clients(&Resolver::asking(server.address()), domain, "").await.expect("two are known");
        assert_eq!(sorted(found), ["http://a.example.net.:2379", "http://b.example.net.:2379"]);
    }
}

#[tokio::test]
async fn connects_to_absolute_name_from_given_source_ip() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = format!("localhost.:{}", listener.local_addr().expect("bound").port());
    let local = "127.0.0.1".parse().expect("an address");
    let stream = oxetcd_dns::connect_from(&address, Some(local)).await.expect("the hosts file has it");
    assert_eq!(stream.local_addr().expect("bound").ip(), local);
}

#[tokio::test]
async fn reverse_lookup_returns_names() {
    let server = NameServer::start([("7.2.0.192.in-addr.arpa", "a.example.org.", 0)]);
    let resolver = Resolver::asking(server.address());
    assert_eq!(resolver.names("192.0.2.7".parse().expect("an address")).await, ["a.example.org"]);
    assert!(resolver.names("192.0.2.8".parse().expect("an address")).await.is_empty());
}

#[tokio::test]
async fn error_lists_both_failed_srv_lookups() {
    let server = NameServer::start([]);
    let resolver = Resolver::asking(server.address());
    let error = clients(&resolver, "example.org", "").await.expect_err("nothing is known");
    let on = server.address();
    assert_eq!(
        error.to_string(),
        format!(
            "dns lookup errors: lookup _etcd-client-ssl._tcp.example.org on {on}: no such host and \
             lookup _etcd-client._tcp.example.org on {on}: no such host"
        )
    );
}

#[tokio::test]
async fn a_member_finds_itself_by_its_address() {
    let server = NameServer::start([
        ("_etcd-server._tcp.example.org", "localhost.", 2380),
        ("_etcd-server._tcp.example.org", "localhost.", 2480),
        ("_etcd-server._tcp.example.org", "localhost.", 2580),
    ]);
    let resolver = Resolver::asking(server.address());
    let own = ["http://localhost:2480".to_owned()];
    let found = members(&resolver, "http", "etcd-server", "me", "example.org", &own).await.expect("known");
    assert_eq!(found.len(), 3, "{found:?}");
    assert!(found.contains(&"me=http://localhost:2480".to_owned()), "{found:?}");
    let names: Vec<_> =
        sorted(found).iter().map(|m| m.split('=').next().unwrap_or_default().to_owned()).collect();
    assert_eq!(names, ["0", "1", "me"]);
}

#[tokio::test]
async fn srv_scheme_must_match_own_peer_url() {
    let server = NameServer::start([("_etcd-server._tcp.example.org", "localhost.", 2480)]);
    let resolver = Resolver::asking(server.address());
    let own = ["https://localhost:2480".to_owned()];
    let error =
        members(&resolver, "http", "etcd-server", "me", "example.org", &own).await.expect_err("it differs");
    assert_eq!(
        error.to_string(),
        "error querying DNS SRV records for _etcd-server bootstrap at http://localhost:2480 from DNS for \
         etcd-server has scheme mismatch with expected peer https://localhost:2480"
    );
    let error =
        members(&resolver, "https", "etcd-server-ssl", "me", "example.org", &own).await.expect_err("unknown");
    let on = server.address();
    assert_eq!(
        error.to_string(),
        format!(
            "error querying DNS SRV records for _etcd-server-ssl lookup \
             _etcd-server-ssl._tcp.example.org on {on}: no such host"
        )
    );
}
