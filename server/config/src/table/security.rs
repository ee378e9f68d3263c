//! Flags for TLS, access control and authentication.

use crate::flags;

flags! {
    pub SECURITY_FLAGS:
    /// Server certificate for client connections.
    CERT_FILE: Text = "cert-file", "", at("client-transport-security.cert-file");
    /// Private key of --cert-file.
    KEY_FILE: Text = "key-file", "", at("client-transport-security.key-file");
    /// Require a certificate from clients.
    CLIENT_CERT_AUTH: Bool = "client-cert-auth", "false", at("client-transport-security.client-cert-auth");
    /// Client certificate for this member's own connections to client URLs.
    CLIENT_CERT_FILE: Text = "client-cert-file", "", at("client-transport-security.client-cert-file");
    /// Private key of --client-cert-file.
    CLIENT_KEY_FILE: Text = "client-key-file", "", at("client-transport-security.client-key-file");
    /// Certificate revocation list for client certificates.
    CLIENT_CRL_FILE: Text = "client-crl-file", "", at("ClientTLSInfo.CRLFile");
    /// Allowed host names (SANs) of client certificates.
    CLIENT_CERT_ALLOWED_HOSTNAME: List = "client-cert-allowed-hostname", "",
        at("client-transport-security.allowed-hostname");
    /// CA certificates used to verify clients.
    TRUSTED_CA_FILE: Text = "trusted-ca-file", "", at("client-transport-security.trusted-ca-file");
    /// Generate a self-signed certificate for client connections.
    AUTO_TLS: Bool = "auto-tls", "false", at("client-transport-security.auto-tls");
    /// Server certificate for peer connections.
    PEER_CERT_FILE: Text = "peer-cert-file", "", at("peer-transport-security.cert-file");
    /// Private key of --peer-cert-file.
    PEER_KEY_FILE: Text = "peer-key-file", "", at("peer-transport-security.key-file");
    /// Require a certificate from peers.
    PEER_CLIENT_CERT_AUTH: Bool = "peer-client-cert-auth", "false",
        at("peer-transport-security.client-cert-auth");
    /// Client certificate for peer connections; by default --peer-cert-file.
    PEER_CLIENT_CERT_FILE: Text = "peer-client-cert-file", "", at("peer-transport-security.client-cert-file");
    /// Private key of --peer-client-cert-file.
    PEER_CLIENT_KEY_FILE: Text = "peer-client-key-file", "", at("peer-transport-security.client-key-file");
    /// CA certificates used to verify peers.
    PEER_TRUSTED_CA_FILE: Text = "peer-trusted-ca-file", "", at("peer-transport-security.trusted-ca-file");
    /// Allowed common names of peer certificates.
    PEER_CERT_ALLOWED_CN: List = "peer-cert-allowed-cn", "", at("peer-transport-security.allowed-cn");
    /// Allowed host names (SANs) of peer certificates.
    PEER_CERT_ALLOWED_HOSTNAME: List = "peer-cert-allowed-hostname", "",
        at("peer-transport-security.allowed-hostname");
    /// Generate a self-signed certificate for peer connections.
    PEER_AUTO_TLS: Bool = "peer-auto-tls", "false", at("peer-transport-security.auto-tls");
    /// Validity of self-signed certificates, in years.
    SELF_SIGNED_CERT_VALIDITY: Uint = "self-signed-cert-validity", "1";
    /// Certificate revocation list for peer certificates.
    PEER_CRL_FILE: Text = "peer-crl-file", "", at("PeerTLSInfo.CRLFile");
    /// Allowed TLS 1.2 cipher suites; by default all supported ones.
    CIPHER_SUITES: List = "cipher-suites", "";
    /// Origins of other web pages that may send requests; * allows all.
    CORS: Origins = "cors", "", reloads();
    /// Allowed Host headers of unencrypted HTTP requests; * allows all. By default programs may use any, and
    /// browsers only IP addresses, localhost and advertised hosts.
    HOST_WHITELIST: Set = "host-whitelist", "";
    /// Minimum TLS version: TLS1.2 or TLS1.3.
    TLS_MIN_VERSION: Text = "tls-min-version", "TLS1.2";
    /// Maximum TLS version: TLS1.2 or TLS1.3.
    TLS_MAX_VERSION: Text = "tls-max-version", "";
}

flags! {
    pub AUTH_FLAGS:
    /// Type of auth tokens: simple, or jwt with options.
    AUTH_TOKEN: Text = "auth-token", "simple";
    /// Cost factor of bcrypt password hashes, from 4 to 31.
    BCRYPT_COST: Uint = "bcrypt-cost", "10";
    /// TTL of simple tokens, in seconds.
    AUTH_TOKEN_TTL: Uint = "auth-token-ttl", "300";
    /// If authentication is disabled at startup, give root the password in this file and enable
    /// authentication. Not a flag of etcd.
    ROOT_PASSWORD_FILE: Text = "root-password-file", "";
}
