//! Clusters on PostgreSQL. Members reach it through a proxy, so that the network can cut each of them off.

use super::{
    cluster::{Cluster, program},
    network::Index,
    proxy::Proxy,
};
use std::net::{Ipv4Addr, SocketAddr, ToSocketAddrs};

/// The database's number in the network.
pub(crate) const DATABASE: Index = 9999;

/// The path from a cluster to its database.
pub(crate) struct Route(Vec<Proxy>);

impl Route {
    /// Leads new connections to the first address to another server.
    pub(crate) fn redirect(&self, port: u16) {
        self.0[0].set_target(SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
    }
}

impl Cluster {
    /// Starts members, all at once, on the database at `url`, whose hosts have ports.
    pub(crate) async fn start_on(url: &str, size: usize, flags: &[&str]) -> (Cluster, Route) {
        let (mut cluster, route) = Cluster::planned_on(url, flags).await;
        cluster.start_empty_members(size).await;
        (cluster, route)
    }

    /// As [`Cluster::start_on`], without members yet.
    pub(crate) async fn planned_on(url: &str, flags: &[&str]) -> (Cluster, Route) {
        let mut cluster = Cluster::start(0).await;
        let hosts = url.split(['@', '/', '?']).rfind(|part| part.contains(':')).expect("a host and port");
        let mut proxies = Vec::new();
        for host in hosts.split(',') {
            let proxy = Proxy::start(DATABASE, cluster.network.clone()).await;
            proxy.set_target(host.to_socket_addrs().expect("a host and port").next().expect("an address"));
            proxies.push(proxy);
        }
        let addresses: Vec<String> = proxies.iter().map(|proxy| proxy.address().to_string()).collect();
        let endpoint = format!("--datastore-endpoint={}", url.replace(hosts, &addresses.join(",")));
        cluster.flags_of_new_members(&[&[&endpoint[..]], flags].concat());
        (cluster, Route(proxies))
    }

    /// Starts new members without a membership change, and waits until they serve.
    pub(crate) async fn start_empty_members(&mut self, count: usize) -> Vec<Index> {
        let mut started = Vec::new();
        for _ in 0..count {
            let index = self.prepare(&program()).await;
            self.member(index).launch();
            started.push(index);
        }
        for index in &started {
            self.member(*index).ready().await;
        }
        self.announce();
        started
    }
}
