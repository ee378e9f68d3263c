//! What a session keeps and drops: read-only mode, the previous user's content, and the token of a hidden tab.

use crate::console::{
    Outcome,
    browser::{Browser, eventually},
    member::{Member, free_url},
    proxy::Nginx,
};
use etcd_client::{Client, ConnectOptions};
use std::time::{Duration, Instant};

#[tokio::test]
#[ignore = "full tier"]
async fn read_only_mode_lasts_until_changes_are_allowed() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let url = free_url();
    let member = Member::start(&["--listen-client-urls", &url, "--advertise-client-urls", &url]).await?;
    let dir = tempfile::tempdir()?;
    let location = format!("location /etcd/ {{ proxy_pass {url}/; }}");
    let Some(nginx) = Nginx::start(dir.path(), &location).await? else { return Ok(()) };
    let proxied = format!("http://{}/etcd", nginx.address);
    for address in
        [format!("{url}/console?readonly"), format!("{url}/?readonly"), format!("{proxied}/console?readonly")]
    {
        page.client.goto(&address).await?;
        page.sees("header", "Read-only").await?;
    }
    page.click("Cluster").await?;
    page.click(&member.url).await?;
    page.holds(&format!("origin === {url:?}")).await?;
    page.sees("header", "Read-only").await?;

    page.click("Allow changes").await?;
    page.click("Live").await?;
    page.click("Switch to read-only").await?;
    page.client.back().await?;
    page.sees("main", "Members").await?;
    page.client.refresh().await?;
    page.sees("header", "Read-only").await
}

/// Checks that the page of keys has no trace of the word "secret", in visible or hidden elements or in its address.
async fn shows_nothing_secret(page: &Browser) -> Outcome {
    const EVERYTHING: &str = "[location.href, document.body.outerHTML, \
        ...Array.from(document.querySelectorAll('input, textarea'), (field) => field.value)].join()";
    page.sees(".detail", "Pick a key").await?;
    page.holds("!document.querySelector('dialog')").await?;
    let everything = page.eval(EVERYTHING).await?.to_string();
    assert!(!everything.contains("secret"), "{everything}");
    Ok(())
}

#[tokio::test]
#[ignore = "full tier"]
async fn the_first_user_gets_nothing_from_before_authentication() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let mut member = Member::start(&["--bcrypt-cost=4"]).await?;
    member.put("mine/a", "stored").await?;
    member.put("secret", "secret").await?;
    page.open(&member.url, "keys?key=secret").await?;
    page.click("Edit").await?;
    page.sees("dialog", "Edit key").await?;
    member.enable_auth().await?;
    page.log_in("anna", "p").await?;
    shows_nothing_secret(&page).await?;
    member.delete("secret").await?;

    // A time without authentication is no bridge from one user to the next, not even for a save that waits.
    page.open(&member.url, "keys?key=mine/a").await?;
    page.click("Edit").await?;
    page.fill("Value", "anna's secret").await?;
    member.client.auth_disable().await?;
    page.sees_no("header", "anna").await?;
    shows_nothing_secret(&page).await?;
    page.open(&member.url, "keys?key=mine/a").await?;
    page.click("Edit").await?;
    page.fill("Value", "anonymous secret").await?;
    page.hide().await?;
    Client::connect([&member.url], None).await?.auth_enable().await?;
    page.eval("document.querySelector('dialog .primary').click()").await?;
    page.show().await?;
    page.log_in("root", "p").await?;
    page.sees(".detail", "Pick a key").await?;
    page.open(&member.url, "keys?key=mine/a").await?;
    page.sees(".value", "stored").await?;
    page.holds("!document.querySelector('dialog')").await
}

#[tokio::test]
#[ignore = "full tier"]
async fn addresses_stay_with_their_user() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let mut member = Member::start(&["--bcrypt-cost=4"]).await?;
    member.put("secret-a", "first").await?;
    member.put("secret-b", "second").await?;
    member.enable_auth().await?;
    // A link, and a reload by the same user, lead to the key.
    page.open(&member.url, "keys?key=secret-a").await?;
    page.log_in("root", "p").await?;
    page.sees(".value", "first").await?;
    page.client.refresh().await?;
    page.log_in("root", "p").await?;
    page.sees(".value", "first").await?;
    page.click("secret-b").await?;
    page.fill("Search", "secret").await?;
    page.click("Log out").await?;
    page.sees("dialog", "Log in").await?;
    assert_eq!(page.eval("location.hash").await?, "#keys");
    page.log_in("anna", "p").await?;
    shows_nothing_secret(&page).await?;
    page.client.back().await?;
    shows_nothing_secret(&page).await?;

    // Another user logs in after a reload, and after a session has ended.
    page.fill("Search", "secret").await?;
    page.client.refresh().await?;
    page.log_in("root", "p").await?;
    page.holds("location.hash === '#keys' && document.querySelector('main input')?.value === ''").await?;
    page.open(&member.url, "live?prefix=secret").await?;
    page.sees("main", "Watching").await?;
    page.click("Keys").await?;
    member.client.user_change_password("root", "p").await?;
    page.log_in("anna", "p").await?;
    shows_nothing_secret(&page).await?;

    // The browser may keep a page that was left, with its token.
    page.client.goto(&format!("{}/version", member.url)).await?;
    page.client.back().await?;
    page.sees("dialog", "Log in").await
}

#[tokio::test]
#[ignore = "full tier"]
async fn the_next_user_gets_nothing_of_the_previous_one() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let mut member = Member::start(&["--bcrypt-cost=4"]).await?;
    member.put("mine/a", "stored-secret").await?;
    member.enable_auth().await?;
    page.open(&member.url, "keys?key=mine/a").await?;
    page.log_in("root", "p").await?;
    page.click("Edit").await?;
    page.fill("Value", "typed-secret").await?;
    // The page learns only from this click that its token was revoked, so the save waits for the login.
    page.hide().await?;
    member.client.user_change_password("root", "p").await?;
    page.eval("document.querySelector('dialog .primary').click()").await?;
    page.show().await?;
    page.sees("dialog", "Your session has ended.").await?;
    assert!(!page.text("body").await?.contains("secret"));
    page.holds("!document.querySelector('textarea').checkVisibility({visibilityProperty: true})").await?;
    page.log_in("anna", "p").await?;
    page.sees("header", "anna").await?;
    shows_nothing_secret(&page).await?;
    let mut root = Client::connect([&member.url], Some(ConnectOptions::new().with_user("root", "p"))).await?;
    assert_eq!(root.get("mine/a", None).await?.kvs()[0].value(), b"stored-secret");

    // Another client disables authentication, first while somebody is logged in, and then at the login form.
    page.click("Users").await?;
    page.sees("main", "Authentication is on").await?;
    root.auth_disable().await?;
    page.sees("main", "Authentication is off").await?;
    page.sees_no("header", "anna").await?;
    root.auth_enable().await?;
    page.sees("dialog", "Log in").await?;
    root = Client::connect([&member.url], Some(ConnectOptions::new().with_user("root", "p"))).await?;
    root.auth_disable().await?;
    page.sees_no("dialog", "Log in").await?;
    page.sees("main", "Authentication is off").await
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_hidden_tab_stays_logged_in_for_a_snapshot_without_a_quorum() -> Outcome {
    const TOKEN_TTL: Duration = Duration::from_secs(8);
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let ttl = format!("--auth-token-ttl={}", TOKEN_TTL.as_secs());
    let mut member = Member::start(&["--bcrypt-cost=4", &ttl]).await?;
    member.enable_auth().await?;
    page.open(&member.url, "cluster").await?;
    page.log_in("root", "p").await?;
    page.sees("main", "Members").await?;
    page.hide().await?;
    let hidden_at = Instant::now();
    // One of two members is no quorum.
    let mut root = Client::connect([&member.url], Some(ConnectOptions::new().with_user("root", "p"))).await?;
    root.member_add([free_url()], None).await?;
    eventually(async || {
        if hidden_at.elapsed() > TOKEN_TTL * 9 / 8 {
            Ok(())
        } else {
            Err("an unused token is still valid".into())
        }
    })
    .await?;
    page.show().await?;
    page.sees(".stale.critical", "No quorum").await?;
    page.dialog("Snapshot", &[]).await?;
    page.downloaded("snapshot.db").await.map(drop)
}
