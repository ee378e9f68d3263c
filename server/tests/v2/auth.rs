//! `/v2/auth`: users, roles and rights.

use crate::{
    support::Server,
    v2::ask::{Answer, ask_as},
};
use serde_json::{Value, json};

const ROOT: &str = "Authorization: Basic cm9vdDpzZWNyZXQ=";
const ANN: &str = "Authorization: Basic YW5uOnB3";

/// Sends a request with a JSON body, as `who`.
fn ask(server: &Server, who: &str, method: &str, path: &str, body: &Value) -> Answer {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let kind =
        if who.is_empty() { "application/json".to_owned() } else { format!("application/json\r\n{who}") };
    ask_as(server, method, path, &kind, &body)
}

fn status(server: &Server, who: &str, method: &str, path: &str, body: &Value) -> u16 {
    ask(server, who, method, path, body).status
}

#[test]
fn users_and_roles_are_stored_and_enforced() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::start(dir.path(), &["--bcrypt-cost", "4"]);
    let none = Value::Null;
    let (code, enabled) = ask(&server, "", "GET", "/v2/auth/enable", &none).json();
    assert_eq!((code, enabled), (200, json!({"enabled": false})));
    let refused = ask(&server, "", "PUT", "/v2/auth/enable", &none).json();
    let text = "auth: No root user available, please create one";
    assert_eq!(refused, (409, json!({"message": text})));
    let root = json!({"user": "root", "password": "secret"});
    let (code, made) = ask(&server, "", "PUT", "/v2/auth/users/root", &root).json();
    assert_eq!((code, made), (201, json!({"user": "root", "roles": ["root"]})));
    let role = json!({"role": "reader", "permissions": {"kv": {"read": ["/pub/*"], "write": []}}});
    assert_eq!(status(&server, "", "PUT", "/v2/auth/roles/reader", &role), 201);
    let ann = json!({"user": "ann", "password": "pw", "roles": ["reader"]});
    assert_eq!(status(&server, "", "PUT", "/v2/auth/users/ann", &ann), 200);
    assert_eq!(status(&server, "", "PUT", "/v2/auth/enable", &none), 200);

    // A guest may do what it is granted with keys, and nothing with users.
    assert_eq!(status(&server, "", "PUT", "/v2/keys/pub/a?value=1", &none), 401);
    let grant = json!({"role": "guest", "grant": {"kv": {"read": ["/*"], "write": ["/*"]}}});
    assert_eq!(status(&server, ROOT, "PUT", "/v2/auth/roles/guest", &grant), 200);
    assert_eq!(status(&server, "", "PUT", "/v2/keys/pub/a?value=1", &none), 201);
    assert_eq!(status(&server, "", "GET", "/v2/auth/users", &none), 401);
    let guest = json!({"role": "guest", "revoke": {"kv": {"read": ["/*"], "write": ["/*"]}}});
    assert_eq!(status(&server, ANN, "PUT", "/v2/auth/roles/guest", &guest), 401);
    let (code, left) = ask(&server, ROOT, "PUT", "/v2/auth/roles/guest", &guest).json();
    assert_eq!((code, &left["permissions"]["kv"]["read"]), (200, &json!([])));
    let (code, refused) = ask(&server, "", "GET", "/v2/keys/pub/a", &none).json();
    assert_eq!(
        (code, &refused["errorCode"], &refused["cause"]),
        (401, &json!(110), &json!("Insufficient credentials"))
    );
    assert_eq!(status(&server, ANN, "GET", "/v2/keys/pub/a", &none), 200);
    assert_eq!(status(&server, ANN, "PUT", "/v2/keys/pub/a?value=2", &none), 401);
    assert_eq!(status(&server, ANN, "GET", "/v2/keys/other", &none), 401);
    assert_eq!(status(&server, ANN, "GET", "/v2/keys/pub/?recursive=true", &none), 200);
    let wrong = "Authorization: Basic YW5uOnB4";
    assert_eq!(status(&server, wrong, "GET", "/v2/keys/pub/a", &none), 401);
    assert_eq!(status(&server, "", "POST", "/v2/members", &json!({"peerURLs": ["http://127.0.0.1:1"]})), 401);

    // Users and roles survive a kill, because they are in the WAL.
    server.kill();
    let server = Server::start(dir.path(), &["--bcrypt-cost", "4"]);
    let (_, users) = ask(&server, ROOT, "GET", "/v2/auth/users", &none).json();
    assert_eq!(users["users"][0]["user"], "ann");
    assert_eq!(users["users"][0]["roles"][0]["permissions"]["kv"]["read"], json!(["/pub/*"]));
    assert_eq!(status(&server, ROOT, "DELETE", "/v2/auth/users/root", &none), 403);
    assert_eq!(status(&server, ROOT, "DELETE", "/v2/auth/enable", &none), 200);
    assert_eq!(status(&server, "", "GET", "/v2/keys/other", &none), 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn v2_api_does_not_bypass_v3_auth() -> Result<(), etcd_client::Error> {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::start(dir.path(), &["--bcrypt-cost", "4"]);
    let none = Value::Null;
    assert_eq!(status(&server, "", "PUT", "/v2/keys/a?value=1", &none), 201);
    let mut client = etcd_client::Client::connect([server.url()], None).await?;
    client.user_add("root", "secret", None).await?;
    client.role_add("root").await?;
    client.user_grant_role("root", "root").await?;
    client.auth_enable().await?;
    for (method, path) in [("GET", "/v2/keys/a"), ("PUT", "/v2/keys/a?value=2"), ("GET", "/v2/members")] {
        assert_eq!(status(&server, "", method, path, &none), 401, "{path}");
        // These are also the name and password of the v3 root.
        assert_eq!(status(&server, ROOT, method, path, &none), 200, "{path}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_needs_the_password_and_the_permission_of_each_api() -> Result<(), etcd_client::Error> {
    const WRONG_ANN: &str = "Authorization: Basic YW5uOnB4";
    const WRONG_ROOT: &str = "Authorization: Basic cm9vdDpwdw==";
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::start(dir.path(), &["--bcrypt-cost", "4"]);
    let keys = ["/dir", "/v2", "/both"];
    for (path, body) in [
        ("keys/dir/secret", Value::Null),
        ("auth/users/root", json!({"user": "root", "password": "secret"})),
        ("auth/roles/some", json!({"role": "some", "permissions": {"kv": {"read": keys, "write": keys}}})),
        ("auth/roles/guest", json!({"role": "guest", "permissions": {"kv": {"read": ["/*"], "write": []}}})),
        ("auth/users/ann", json!({"user": "ann", "password": "pw", "roles": ["some"]})),
        ("auth/enable", Value::Null),
    ] {
        assert!(status(&server, "", "PUT", &format!("/v2/{path}"), &body) < 300, "{path}");
    }
    let check = |who, method, path, expected| {
        let found = status(&server, who, method, &format!("/v2/{path}"), &Value::Null);
        assert_eq!(found, expected, "{who}: {method} {path}");
    };
    check("", "GET", "keys/dir", 200);
    check(WRONG_ANN, "GET", "keys/dir", 401);
    check(ANN, "GET", "keys/dir", 200);
    for method in ["GET", "HEAD", "DELETE"] {
        check(ANN, method, "keys/dir?recursive=true", 401);
    }
    check(ANN, "GET", "keys/other?wait=true", 401);
    for who in ["", ANN, WRONG_ROOT] {
        check(who, "DELETE", "auth/enable", 401);
        check(who, "DELETE", "members/1", 401);
    }

    let mut client = etcd_client::Client::connect([server.url()], None).await?;
    for (name, password) in [("root", "secret"), ("ann", "pw")] {
        client.user_add(name, password, None).await?;
        client.role_add(name).await?;
        client.user_grant_role(name, name).await?;
    }
    client.role_grant_permission("ann", etcd_client::Permission::read("/v2")).await?;
    for key in ["/v3", "/both"] {
        client.role_grant_permission("ann", etcd_client::Permission::write(key)).await?;
    }
    client.auth_enable().await?;
    check(ANN, "PUT", "keys/both", 201);
    check(ANN, "PUT", "keys/v2", 401);
    check(ANN, "PUT", "keys/v3", 401);
    check(WRONG_ROOT, "PUT", "keys/both", 401);
    Ok(())
}

#[test]
fn a_key_never_counts_as_a_user_or_a_role() {
    use base64::{Engine, engine::general_purpose::STANDARD};
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::start(dir.path(), &["--bcrypt-cost", "4"]);
    let none = Value::Null;
    // The password is "example".
    let hash = "$2a$04$abcdefghijklmnopqrstuuw84ri8rZhg76MlXdEfW3l8WxMZx6diS";
    let user = json!({"user": "note", "password": hash, "roles": ["root"]});
    let role = json!({"role": "note", "permissions": {"kv": {"read": ["/*"], "write": ["/*"]}}});
    for (key, record) in [("user", user), ("role", role)] {
        let value: String = record.to_string().bytes().map(|byte| format!("%{byte:02X}")).collect();
        assert_eq!(status(&server, "", "PUT", &format!("/v2/keys/{key}?value={value}"), &none), 201);
    }
    let root = json!({"user": "root", "password": "secret"});
    assert_eq!(status(&server, "", "PUT", "/v2/auth/users/root", &root), 201);
    let ann = json!({"user": "ann", "password": "pw", "roles": ["../../1/role"]});
    assert_eq!(status(&server, "", "PUT", "/v2/auth/users/ann", &ann), 200);
    assert_eq!(status(&server, "", "PUT", "/v2/auth/roles/guest", &json!({"role": "guest"})), 201);
    assert_eq!(status(&server, "", "PUT", "/v2/auth/enable", &none), 200);

    assert_eq!(status(&server, ROOT, "GET", "/v2/keys/user", &none), 200);
    assert_eq!(status(&server, ANN, "GET", "/v2/keys/user", &none), 401);
    for login in
        ["../../1/user:example", "ann/../../../1/user:example", "./root:secret", "root/:secret", ":", "..:"]
    {
        let who = format!("Authorization: Basic {}", STANDARD.encode(login));
        for path in ["/v2/keys/user", "/v2/auth/users"] {
            assert_eq!(status(&server, &who, "GET", path, &none), 401, "{login} {path}");
        }
    }
}
