//! `etcd gateway start`.

use crate::{flags, settings::Settings};
use oxetcd_proxy::{Srv, gateway::Options};

flags! {
    pub(super) GATEWAY_FLAGS:
    /// DNS domain whose SRV records list the members.
    DISCOVERY_SRV: Text = "discovery-srv", "";
    /// Suffix of the service name in SRV lookups.
    DISCOVERY_SRV_NAME: Text = "discovery-srv-name", "";
    /// Client addresses of the members.
    ENDPOINTS: List = "endpoints", "127.0.0.1:2379";
    /// Accept SRV records of members without TLS.
    INSECURE_DISCOVERY: Bool = "insecure-discovery", "false";
    /// Address to listen on.
    LISTEN_ADDR: Text = "listen-addr", "127.0.0.1:23790";
    /// Delay before retrying a member that failed.
    RETRY_DELAY: Duration = "retry-delay", "1m0s";
    /// CA certificates used to verify members found by DNS.
    TRUSTED_CA_FILE: Text = "trusted-ca-file", "";
}

/// Builds the gateway's options.
pub(super) fn options(settings: &Settings) -> Options {
    Options {
        listen: settings.get(&LISTEN_ADDR),
        endpoints: settings.get(&ENDPOINTS),
        srv: Srv { domain: settings.get(&DISCOVERY_SRV), name: settings.get(&DISCOVERY_SRV_NAME) },
        trusted_ca_file: settings.path(&TRUSTED_CA_FILE),
        insecure_discovery: settings.get(&INSECURE_DISCOVERY),
        retry_delay: settings.get(&RETRY_DELAY).wait(),
    }
}
