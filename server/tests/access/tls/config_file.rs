//! Certificate settings in a configuration file or in deprecated flags are enforced.

use crate::{
    access::{
        pki::{Pki, data_dir, strs},
        talk::{get, refusal},
    },
    support::Server,
};

#[tokio::test]
async fn merged_keys_and_allowed_names_keep_clients_out() {
    let pki = Pki::new();
    let [data, cert, key, ca] = ["data", "server.crt", "server.key", "ca.crt"].map(|name| pki.text(name));
    let file = format!(
        "data-dir: {data}
listen-client-urls: https://127.0.0.1:0
listen-peer-urls: http://127.0.0.1:0
x-tls: &tls
  trusted-ca-file: {ca}
  client-cert-auth: true
client-transport-security:
  <<: *tls
  cert-file: {cert}
  key-file: {key}
  allowed-cn: [alice]
"
    );
    pki.write("etcd.yml", &file);
    let server = Server::start(&data_dir(&pki), &["--config-file", &pki.text("etcd.yml")]);
    let to = server.endpoint();
    assert_eq!(get(to, &pki.caller("client"), "/health").await.expect("let in").0, 200);
    assert_eq!(refusal(to, &pki.stranger()).await, "remote error: tls: certificate required");
    assert_eq!(refusal(to, &pki.caller("server")).await, "remote error: tls: bad certificate");
}

#[tokio::test]
async fn legacy_env_var_skips_peer_san_verification() {
    let pki = Pki::new();
    let variable = "export ETCD_EXPERIMENTAL_PEER_SKIP_CLIENT_SAN_VERIFICATION=true";
    let server = Server::start_after(variable, &data_dir(&pki), &strs(&pki.peer_flags()));
    assert_eq!(get(server.peer(), &pki.caller("elsewhere"), "/version").await.expect("let in").0, 200);
}
