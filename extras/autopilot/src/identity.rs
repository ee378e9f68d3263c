//! What the flags say about a process and its cluster.

/// The default of `--initial-cluster-token`, which any other cluster may have too.
pub const DEFAULT_TOKEN: &str = "etcd-cluster";

/// A process's settings.
#[derive(Clone, Debug)]
pub struct Identity {
    /// `--name`.
    pub name: String,
    /// The advertised peer URLs, sorted.
    pub peer_urls: Vec<String>,
    /// `--initial-cluster-token`.
    pub token: String,
    /// The sorted names of the *founders*, which are the initial members that bootstrap the cluster. Empty if
    /// this process must not bootstrap one.
    pub founders: Vec<String>,
    /// Derives a new cluster's id from its founders' member ids.
    pub cluster_id_of: fn(&[u64]) -> u64,
}

impl Identity {
    /// Whether the operator has chosen a token. Only such a token distinguishes this cluster from others.
    pub(crate) fn has_own_token(&self) -> bool {
        !self.token.is_empty() && self.token != DEFAULT_TOKEN
    }
}
