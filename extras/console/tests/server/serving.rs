//! Where the console is served, and to whom.

use crate::{
    console::{Outcome, browser::Browser, member::Member},
    support::{Server, http, http_with},
};
use oxetcd_tls::{Authority, Subject};

#[tokio::test]
#[ignore = "full tier"]
async fn console_is_served_only_with_gateway_enabled() -> Outcome {
    for (flags, status) in
        [(&[][..], 200), (&["--enable-console=false"], 404), (&["--enable-grpc-gateway=false"], 404)]
    {
        let member = Member::start(flags).await?;
        assert_eq!(http(member.server.endpoint(), "GET", "/console/", "").status, status, "{flags:?}");
        let outside = http(member.server.endpoint(), "GET", "/console/../Cargo.toml", "");
        assert_eq!((outside.status, outside.header("Location")), (307, Some("/Cargo.toml")));
        assert_eq!(http(member.server.endpoint(), "GET", "/Cargo.toml", "").status, 404);
        let root = |accept| http_with(member.server.endpoint(), "GET", "/", &[("Accept", accept)], "").status;
        assert_eq!([root("text/html,*/*;q=0.8"), root("*/*")], [if status == 200 { 307 } else { 404 }, 404]);
        let line = format!(r#""msg":"serving the console","url":"{}/console/""#, member.url);
        assert_eq!(member.server.process().log().contains(&line), status == 200, "{flags:?}");
        assert_eq!(http(member.server.peer(), "GET", "/console/", "").status, 404);
    }
    Ok(())
}

#[tokio::test]
async fn unlisted_cors_origins_cannot_write() -> Outcome {
    let member = Member::start(&["--cors=https://listed.example:443"]).await?;
    let put = |headers: &[(&str, &str)]| {
        http_with(member.server.endpoint(), "POST", "/v3/kv/put", headers, r#"{"key":"YQ=="}"#).status
    };
    assert_eq!(put(&[("Origin", "https://other.example")]), 403);
    assert_eq!(put(&[("Origin", "null"), ("Sec-Fetch-Site", "cross-site")]), 403);
    assert_eq!(member.get("a").await?, None);
    assert_eq!(put(&[]), 200);
    assert_eq!(put(&[("Origin", &member.url)]), 200);
    assert_eq!(put(&[("Origin", "https://listed.example:443")]), 200);
    assert_eq!(put(&[("Origin", "https://proxy.example"), ("Sec-Fetch-Site", "same-origin")]), 200);
    Ok(())
}

#[tokio::test]
#[ignore = "full tier"]
async fn console_works_over_tls_and_honours_client_cert_auth() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let dir = tempfile::tempdir()?;
    let authority = Authority::new("test")?;
    let subject =
        Subject { common_name: "server".into(), hosts: vec!["127.0.0.1".into()], expired: false, serial: 1 };
    let issued = authority.issue(&subject)?;
    let file = |flag: &str, pem: &str| {
        let path = dir.path().join(flag);
        std::fs::write(&path, pem).map(|()| format!("--{flag}={}", path.display()))
    };
    let cert = file("cert-file", &issued.cert)?;
    let key = file("key-file", &issued.key)?;
    let flags =
        ["--listen-client-urls=https://127.0.0.1:0", "--cors=https://listed.example:443", &cert, &key];
    let open = Server::start(&dir.path().join("open"), &flags);
    page.client.goto(&format!("https://{}/console", open.endpoint())).await?;
    page.dialog("New key", &[("Key", "a"), ("Value", "secure")]).await?;
    page.sees(".value", "secure").await?;
    page.sees(".detail", "Watching").await?;

    let trusted = file("trusted-ca-file", &authority.cert())?;
    let closed =
        Server::start(&dir.path().join("closed"), &[&flags[..], &[&trusted, "--client-cert-auth"]].concat());
    let shown = match page.open(&format!("https://{}", closed.endpoint()), "keys").await {
        Ok(()) => page.text("body").await?,
        Err(error) => error.to_string(),
    };
    assert!(shown.contains("ERR_"), "{shown}");
    Ok(())
}
