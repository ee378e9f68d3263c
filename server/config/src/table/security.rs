//! Flags for TLS, access control and authentication.

use crate::flag::{Flag, Kind::*, flag};

pub(super) const SECURITY: &[Flag] = &[
    flag("cert-file", Text, "", "Server certificate for client connections.")
        .at("client-transport-security.cert-file"),
    flag("key-file", Text, "", "Private key of --cert-file.").at("client-transport-security.key-file"),
    flag("client-cert-auth", Bool, "false", "Require a certificate from clients.")
        .at("client-transport-security.client-cert-auth"),
    flag(
        "client-cert-file",
        Text,
        "",
        "Client certificate for this member's own connections to client URLs.",
    )
    .at("client-transport-security.client-cert-file"),
    flag("client-key-file", Text, "", "Private key of --client-cert-file.")
        .at("client-transport-security.client-key-file"),
    flag("client-crl-file", Text, "", "Certificate revocation list for client certificates.")
        .at("ClientTLSInfo.CRLFile"),
    flag("client-cert-allowed-hostname", List, "", "Allowed host names (SANs) of client certificates.")
        .at("client-transport-security.allowed-hostname"),
    flag("trusted-ca-file", Text, "", "CA certificates used to verify clients.")
        .at("client-transport-security.trusted-ca-file"),
    flag("auto-tls", Bool, "false", "Generate a self-signed certificate for client connections.")
        .at("client-transport-security.auto-tls"),
    flag("peer-cert-file", Text, "", "Server certificate for peer connections.")
        .at("peer-transport-security.cert-file"),
    flag("peer-key-file", Text, "", "Private key of --peer-cert-file.")
        .at("peer-transport-security.key-file"),
    flag("peer-client-cert-auth", Bool, "false", "Require a certificate from peers.")
        .at("peer-transport-security.client-cert-auth"),
    flag(
        "peer-client-cert-file",
        Text,
        "",
        "Client certificate for peer connections; by default --peer-cert-file.",
    )
    .at("peer-transport-security.client-cert-file"),
    flag("peer-client-key-file", Text, "", "Private key of --peer-client-cert-file.")
        .at("peer-transport-security.client-key-file"),
    flag("peer-trusted-ca-file", Text, "", "CA certificates used to verify peers.")
        .at("peer-transport-security.trusted-ca-file"),
    flag("peer-cert-allowed-cn", List, "", "Allowed common names of peer certificates.")
        .at("peer-transport-security.allowed-cn"),
    flag("peer-cert-allowed-hostname", List, "", "Allowed host names (SANs) of peer certificates.")
        .at("peer-transport-security.allowed-hostname"),
    flag("peer-auto-tls", Bool, "false", "Generate a self-signed certificate for peer connections.")
        .at("peer-transport-security.auto-tls"),
    flag("self-signed-cert-validity", Uint, "1", "Validity of self-signed certificates, in years."),
    flag("peer-crl-file", Text, "", "Certificate revocation list for peer certificates.")
        .at("PeerTLSInfo.CRLFile"),
    flag("cipher-suites", List, "", "Allowed TLS 1.2 cipher suites; by default all supported ones."),
    flag("cors", Origins, "", "Origins of other web pages that may send requests; * allows all."),
    flag(
        "host-whitelist",
        Set,
        "",
        "Allowed Host headers of unencrypted HTTP requests; * allows all. By default programs may use any, and browsers only IP addresses, localhost and advertised hosts.",
    ),
    flag("tls-min-version", Text, "TLS1.2", "Minimum TLS version: TLS1.2 or TLS1.3."),
    flag("tls-max-version", Text, "", "Maximum TLS version: TLS1.2 or TLS1.3."),
];

pub(super) const AUTH: &[Flag] = &[
    flag("auth-token", Text, "simple", "Type of auth tokens: simple, or jwt with options."),
    flag("bcrypt-cost", Uint, "10", "Cost factor of bcrypt password hashes, from 4 to 31."),
    flag("auth-token-ttl", Uint, "300", "TTL of simple tokens, in seconds."),
    flag(
        "root-password-file",
        Text,
        "",
        "If authentication is disabled at startup, give root the password in this file and enable authentication. Not a flag of etcd.",
    ),
];
