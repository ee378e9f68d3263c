//! What a real browser may do for other pages, under default flags. Every name below `.test` leads to loopback.

use crate::console::{Outcome, browser::Browser, member::Member, proxy::Nginx};
use oxetcd_tls::{Authority, Subject};
use serde_json::json;

/// Tries to overwrite the key `a` by a POST and by a WebSocket, and returns what it can read of the v2 keys.
async fn attack(page: &Browser, target: &str) -> Outcome<String> {
    let script = r#"
        const [target, done] = arguments, put = '{"key":"YQ==","value":"eA=="}';
        const post = fetch(`http://${target}/v3/kv/put`, { method: 'POST', mode: 'no-cors', body: put });
        const socket = new WebSocket(`ws://${target}/v3/kv/put`);
        socket.onopen = () => socket.send(put);
        const sent = new Promise(end => socket.onmessage = socket.onclose = end);
        const read = fetch(`http://${target}/v2/keys`).then(response => response.text());
        Promise.allSettled([read, post, sent]).then(([{ value }]) => done(value ?? ''));"#;
    Ok(page.client.execute_async(script, vec![json!(target)]).await?.to_string())
}

#[tokio::test]
#[ignore = "full tier"]
async fn other_sites_and_rebound_names_neither_read_nor_write() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let dir = tempfile::tempdir()?;
    let Some(site) = Nginx::start(dir.path(), "default_type text/html; return 200 news;").await? else {
        return Ok(());
    };
    for (flags, is_open) in [(&[][..], false), (&["--cors=*", "--host-whitelist=*"], true)] {
        let member = Member::start(flags).await?;
        let direct = member.server.endpoint();
        let rebound = direct.replace("127.0.0.1", "rebound.test");
        // Whatever the member answers at the rebound name, a script then runs with that origin.
        for (origin, target) in
            [(site.address.replace("127.0.0.1", "news.test"), direct), (rebound.clone(), &rebound)]
        {
            member.put("a", "mine").await?;
            page.client.goto(&format!("http://{origin}/version")).await?;
            let read = attack(&page, target).await?;
            assert_eq!(read.contains("node"), is_open, "{origin}: {read}");
            assert_eq!(member.get("a").await? != Some(b"mine".into()), is_open, "{origin}");
        }
    }
    Ok(())
}

#[tokio::test]
#[ignore = "full tier"]
async fn the_console_works_at_its_own_names_and_behind_tls() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let member = Member::start(&["--advertise-client-urls=http://member.test:2379"]).await?;
    let dir = tempfile::tempdir()?;
    let issued =
        Authority::new("test")?.issue(&Subject { hosts: vec!["ops.test".into()], ..Subject::default() })?;
    std::fs::write(dir.path().join("pair.pem"), issued.cert + &issued.key)?;
    let secure = oxetcd_testkit::free_port();
    let settings = format!(
        "listen 127.0.0.1:{secure} ssl; ssl_certificate pair.pem; ssl_certificate_key pair.pem;
        location / {{ proxy_pass {}; proxy_set_header Host $http_host; }}",
        member.url
    );
    let Some(forwarded) = Nginx::start(dir.path(), &settings).await? else { return Ok(()) };
    let advertised = member.url.replace("127.0.0.1", "member.test");
    for (key, url) in [
        ("a", advertised),
        ("b", format!("http://{}", forwarded.address)),
        ("c", format!("https://ops.test:{secure}")),
    ] {
        page.open(&url, "").await?;
        page.dialog("New key", &[("Key", key), ("Value", &url)]).await?;
        page.sees(".value", &url).await?;
        assert_eq!(member.get(key).await?, Some(url.into()));
    }
    Ok(())
}
