//! Flags of TLS, of who may call, and of passwords.

use crate::flag::{Flag, Kind::*, flag};

pub(super) const SECURITY: &[Flag] = &[
    flag("cert-file", Text, "", "Certificate shown to clients.").at("client-transport-security.cert-file"),
    flag("key-file", Text, "", "Key of --cert-file.").at("client-transport-security.key-file"),
    flag("client-cert-auth", Bool, "false", "Require a certificate from clients.")
        .at("client-transport-security.client-cert-auth"),
    flag("client-cert-file", Text, "", "Certificate for this member's own calls to clients' addresses.")
        .at("client-transport-security.client-cert-file"),
    flag("client-key-file", Text, "", "Key of --client-cert-file.")
        .at("client-transport-security.client-key-file"),
    flag("client-crl-file", Text, "", "List of clients' certificates that were revoked.")
        .at("ClientTLSInfo.CRLFile"),
    flag(
        "client-cert-allowed-hostname",
        List,
        "",
        "Host names, one of which must appear in a client's certificate.",
    )
    .at("client-transport-security.allowed-hostname"),
    flag("trusted-ca-file", Text, "", "CA certificates used to verify clients.")
        .at("client-transport-security.trusted-ca-file"),
    flag("auto-tls", Bool, "false", "Generate a self-signed certificate for client connections.")
        .at("client-transport-security.auto-tls"),
    flag("peer-cert-file", Text, "", "Certificate shown to other members.")
        .at("peer-transport-security.cert-file"),
    flag("peer-key-file", Text, "", "Key of --peer-cert-file.").at("peer-transport-security.key-file"),
    flag("peer-client-cert-auth", Bool, "false", "Require a certificate from peers.")
        .at("peer-transport-security.client-cert-auth"),
    flag("peer-client-cert-file", Text, "", "Certificate for calls to other members.")
        .at("peer-transport-security.client-cert-file"),
    flag("peer-client-key-file", Text, "", "Key of --peer-client-cert-file.")
        .at("peer-transport-security.client-key-file"),
    flag("peer-trusted-ca-file", Text, "", "CA certificates used to verify peers.")
        .at("peer-transport-security.trusted-ca-file"),
    flag("peer-cert-allowed-cn", List, "", "Common names, one of which a peer certificate must have.")
        .at("peer-transport-security.allowed-cn"),
    flag("peer-cert-allowed-hostname", List, "", "Host names, one of which a peer certificate must have.")
        .at("peer-transport-security.allowed-hostname"),
    flag("peer-auto-tls", Bool, "false", "Generate a self-signed certificate for peer connections.")
        .at("peer-transport-security.auto-tls"),
    flag("self-signed-cert-validity", Uint, "1", "Validity of self-signed certificates, in years."),
    flag("peer-crl-file", Text, "", "List of members' certificates that were revoked.")
        .at("PeerTLSInfo.CRLFile"),
    flag("cipher-suites", List, "", "TLS cipher suites to offer; by default those of the library."),
    flag("cors", Origins, "*", "Origins from which browsers may call; * for any."),
    flag("host-whitelist", Set, "*", "Host names under which plain HTTP is answered; * for any."),
    flag("tls-min-version", Text, "TLS1.2", "Oldest TLS version accepted: TLS1.2 or TLS1.3."),
    flag("tls-max-version", Text, "", "Newest TLS version accepted: TLS1.2 or TLS1.3."),
];

pub(super) const AUTH: &[Flag] = &[
    flag(
        "auth-token",
        Text,
        "simple",
        "Kind of token given to users who log in: simple, or jwt with options.",
    ),
    flag("bcrypt-cost", Uint, "10", "Cost factor of bcrypt password hashes, from 4 to 31."),
    flag("auth-token-ttl", Uint, "300", "Seconds for which a simple token lives."),
];
