//! Global flags. Each can also be given in the environment: `--dial-timeout` as `ETCDCTL_DIAL_TIMEOUT`.

use crate::args::{Flag, Kind};

pub(super) static ENDPOINTS: Flag =
    Flag::new("endpoints", Kind::List, "127.0.0.1:2379", "comma-separated endpoints");
pub(super) static CONTEXT: Flag =
    Flag::text("context", "", "name of the connection settings to use from ~/.config/etcdctl/contexts.yaml");
pub(super) static DEBUG: Flag =
    Flag::switch("debug", "enable client debug logging, and print the effective settings");
pub(super) static WRITE_OUT: Flag =
    Flag::text("write-out", "simple", "output format (fields, json, protobuf, simple, table)")
        .short('w')
        .choices(&["fields", "json", "protobuf", "simple", "table"]);
pub(super) static HEX: Flag = Flag::switch("hex", "show byte strings and ids in hexadecimal");
pub(super) static DIAL_TIMEOUT: Flag =
    Flag::new("dial-timeout", Kind::Duration, "2s", "timeout for connecting");
pub(super) static COMMAND_TIMEOUT: Flag = Flag::new(
    "command-timeout",
    Kind::Duration,
    "5s",
    "timeout for short commands, excluding the time to connect",
);
pub(super) static KEEPALIVE_TIME: Flag =
    Flag::new("keepalive-time", Kind::Duration, "2s", "interval of keepalive pings on an idle connection");
pub(super) static KEEPALIVE_TIMEOUT: Flag =
    Flag::new("keepalive-timeout", Kind::Duration, "6s", "timeout for the response to a keepalive ping");
pub(super) static MAX_REQUEST_BYTES: Flag =
    Flag::int("max-request-bytes", "maximum request size in bytes (0 means 2 MiB)");
pub(super) static MAX_RECV_BYTES: Flag =
    Flag::int("max-recv-bytes", "maximum response size in bytes (0 means gRPC's limit)");
pub(super) static INSECURE_TRANSPORT: Flag = Flag::new(
    "insecure-transport",
    Kind::Bool,
    "true",
    "connect without TLS unless an endpoint's scheme requires it",
);
pub(super) static INSECURE_DISCOVERY: Flag =
    Flag::new("insecure-discovery", Kind::Bool, "true", "accept discovered endpoints that do not use TLS");
pub(super) static INSECURE_SKIP_TLS_VERIFY: Flag = Flag::switch(
    "insecure-skip-tls-verify",
    "trust any server certificate (for tests only: traffic can be intercepted)",
);
pub(super) static CERT: Flag = Flag::text("cert", "", "client certificate file");
pub(super) static KEY: Flag = Flag::text("key", "", "client key file");
pub(super) static CACERT: Flag = Flag::text("cacert", "", "CA bundle that verifies server certificates");
pub(super) static AUTH_JWT_TOKEN: Flag =
    Flag::text("auth-jwt-token", "", "JWT to authenticate with, instead of --user and --password");
pub(super) static USER: Flag =
    Flag::text("user", "", "user[:password] to authenticate as (prompts for a missing password)");
pub(super) static PASSWORD: Flag =
    Flag::text("password", "", "password to authenticate with; --user is then only the user name");
pub(super) static DISCOVERY_SRV: Flag =
    Flag::text("discovery-srv", "", "domain whose SRV records list the endpoints").short('d');
pub(super) static DISCOVERY_SRV_NAME: Flag =
    Flag::text("discovery-srv-name", "", "suffix of the SRV service name");

pub(super) static ALL: &[&Flag] = &[
    &AUTH_JWT_TOKEN,
    &CACERT,
    &CERT,
    &COMMAND_TIMEOUT,
    &CONTEXT,
    &DEBUG,
    &DIAL_TIMEOUT,
    &DISCOVERY_SRV,
    &DISCOVERY_SRV_NAME,
    &ENDPOINTS,
    &HEX,
    &INSECURE_DISCOVERY,
    &INSECURE_SKIP_TLS_VERIFY,
    &INSECURE_TRANSPORT,
    &KEEPALIVE_TIME,
    &KEEPALIVE_TIMEOUT,
    &KEY,
    &MAX_RECV_BYTES,
    &MAX_REQUEST_BYTES,
    &PASSWORD,
    &USER,
    &WRITE_OUT,
];
