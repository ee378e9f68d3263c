//! Flags for cluster membership and discovery.

use crate::{flag::Effect::*, flags};

flags! {
    pub CLUSTERING_FLAGS:
    /// Peer URLs of this member that are advertised to the cluster.
    INITIAL_ADVERTISE_PEER_URLS: Urls = "initial-advertise-peer-urls", "http://localhost:2380";
    /// Names and peer URLs of the initial members, as a=http://x:2380,b=http://y:2380; by default only this
    /// member.
    INITIAL_CLUSTER: Text = "initial-cluster", "default=http://localhost:2380";
    /// Whether the cluster is new or this member joins an existing one; ignored once the member has data.
    INITIAL_CLUSTER_STATE: Choice(&["new", "existing"]) = "initial-cluster-state", "new";
    /// Token that keeps members of different clusters from joining each other by mistake.
    INITIAL_CLUSTER_TOKEN: Text = "initial-cluster-token", "etcd-cluster";
    /// Client URLs of this member that are advertised to clients; required with --listen-client-urls.
    ADVERTISE_CLIENT_URLS: Urls = "advertise-client-urls", "http://localhost:2379";
    /// Token of the new cluster in the discovery service.
    DISCOVERY_TOKEN: Text = "discovery-token", "", at("discovery-config.token");
    /// Endpoints of the discovery service.
    DISCOVERY_ENDPOINTS: Set = "discovery-endpoints", "", at("discovery-config.client.endpoints"), listed();
    /// Timeout for connecting to the discovery service.
    DISCOVERY_DIAL_TIMEOUT: Duration = "discovery-dial-timeout", "2s",
        at("discovery-config.client.dial-timeout");
    /// Timeout of a request to the discovery service.
    DISCOVERY_REQUEST_TIMEOUT: Duration = "discovery-request-timeout", "5s",
        at("discovery-config.client.request-timeout");
    /// Idle time before the discovery service is pinged.
    DISCOVERY_KEEPALIVE_TIME: Duration = "discovery-keepalive-time", "2s",
        at("discovery-config.client.keepalive-time");
    /// Timeout of a ping to the discovery service.
    DISCOVERY_KEEPALIVE_TIMEOUT: Duration = "discovery-keepalive-timeout", "6s",
        at("discovery-config.client.keepalive-timeout");
    /// Connect to the discovery service without TLS.
    DISCOVERY_INSECURE_TRANSPORT: Bool = "discovery-insecure-transport", "true",
        at("discovery-config.client.secure.insecure-transport");
    /// Do not verify the discovery service's certificate; for tests only.
    DISCOVERY_INSECURE_SKIP_TLS_VERIFY: Bool = "discovery-insecure-skip-tls-verify", "false",
        at("discovery-config.client.secure.insecure-skip-tls-verify");
    /// Client certificate for the discovery service.
    DISCOVERY_CERT: Text = "discovery-cert", "", at("discovery-config.client.secure.cert");
    /// Private key of --discovery-cert.
    DISCOVERY_KEY: Text = "discovery-key", "", at("discovery-config.client.secure.key");
    /// CA certificates used to verify the discovery service.
    DISCOVERY_CACERT: Text = "discovery-cacert", "", at("discovery-config.client.secure.cacert");
    /// User name for the discovery service, as name or name:password.
    DISCOVERY_USER: Text = "discovery-user", "", at("discovery-config.client.auth.username");
    /// Password of --discovery-user.
    DISCOVERY_PASSWORD: Text = "discovery-password", "", at("discovery-config.client.auth.password");
    /// Has no effect: a member whose discovery fails always exits.
    DISCOVERY_FALLBACK: Choice(&["exit", "proxy"]) = "discovery-fallback", "exit", no_key();
    /// DNS domain whose SRV records list the initial members.
    DISCOVERY_SRV: Text = "discovery-srv", "";
    /// Suffix of the service name in SRV lookups.
    DISCOVERY_SRV_NAME: Text = "discovery-srv-name", "";
    /// Reject membership changes that would cause a loss of quorum.
    STRICT_RECONFIG_CHECK: Bool = "strict-reconfig-check", "true";
    /// Check that an election can be won before starting it, so that a partitioned member cannot depose the
    /// leader.
    PRE_VOTE: Bool = "pre-vote", "true";
    /// History retained by automatic compaction: a duration (5m; a plain number means hours) or a number of
    /// revisions; 0 disables it.
    AUTO_COMPACTION_RETENTION: Text = "auto-compaction-retention", "0", reloads();
    /// How --auto-compaction-retention is interpreted: periodic or revision.
    AUTO_COMPACTION_MODE: Text = "auto-compaction-mode", "periodic", reloads();
    /// Deprecation stage of the v2 store. Stages after not-yet make --enable-v2 default to false; no data is
    /// dropped.
    V2_DEPRECATION: Choices(&["not-yet", "write-only", "write-only-skip-check", "write-only-drop-data", "gone"]) =
        "v2-deprecation", "",
        with_effect(Deprecated("--v2-deprecation is deprecated and scheduled for removal in v3.8. The default value is enforced, ignoring \
         user input"));
}
