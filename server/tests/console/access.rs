//! Users and roles, login, and refusal.

use crate::console::{Outcome, browser::Browser, member::Member};
use etcd_client::{Client, ConnectOptions, Permission};

#[tokio::test]
#[ignore = "full tier"]
async fn users_are_managed_and_see_only_what_they_may() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let mut member = Member::start(&["--bcrypt-cost=4"]).await?;
    for key in ["app/a", "secret", "zone"] {
        member.put(key, "old").await?;
    }
    member.client.user_add("root", "r", None).await?;
    member.client.user_grant_role("root", "root").await?;
    page.open(&member.url, "users").await?;
    page.dialog("Turn on", &[]).await?;
    page.submit(&[("User", "root"), ("Password", "wrong")]).await?;
    page.sees("dialog", "authentication failed").await?;
    page.submit(&[("Password", "r")]).await?;
    page.dialog("New user", &[("Name", "anna"), ("Password", "a")]).await?;
    page.dialog("New role", &[("Name", "dev")]).await?;
    page.dialog("Grant role", &[]).await?;
    for prefix in ["app/", "secret"] {
        page.dialog("Grant permission", &[("Key", prefix)]).await?;
    }
    page.dialog("Revoke read on prefix secret", &[]).await?;
    page.fill("On key", "app/a\n").await?;
    page.sees("form", "may read Role dev grants read on prefix app/. may not write").await?;
    assert_eq!(page.eval("localStorage.length + sessionStorage.length + document.cookie.length").await?, 0);

    let mut root = Client::connect([&member.url], Some(ConnectOptions::new().with_user("root", "r"))).await?;
    root.role_grant_permission("dev", Permission::read_write("zone")).await?;
    page.click("Log out").await?;
    page.submit(&[("User", "anna"), ("Password", "a")]).await?;
    page.sees("table", "anna dev Role").await?;
    page.open(&member.url, "keys?key=secret").await?;
    page.sees(".detail", "permission denied").await?;
    page.sees(".tree", "app/ zone").await?;

    // A new password ends the session; the edit must outlive the login.
    page.click("zone").await?;
    page.click("Edit").await?;
    page.fill("Value", "new").await?;
    root.user_change_password("anna", "b").await?;
    page.submit(&[("Password", "b")]).await?;
    page.click("Save").await?;
    page.sees(".value", "new").await
}

#[tokio::test]
#[ignore = "full tier"]
async fn forbidden_actions_have_no_buttons() -> Outcome {
    const BUTTONS: &str = "main button:not([hidden])";
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let mut member = Member::start(&["--bcrypt-cost=4"]).await?;
    member.put("mine/a", "1").await?;
    member.put_leased("theirs/a", "2", 7).await?;
    let offers_none = async |labels: &[&str]| {
        let shown = page.text(BUTTONS).await?;
        assert!(!labels.iter().any(|label| shown.contains(label)), "{shown}");
        Outcome::Ok(())
    };
    let pages = [
        ("keys?key=theirs/a", "Watching", &["Edit", "Rename", "Delete"][..]),
        ("keys?folder=theirs/", "Largest keys", &["Import", "Rename", "Delete"]),
        ("cluster", "Members", &["Defragment", "Compact"]),
        ("leases", "theirs/a", &["Revoke"]),
        ("users", "No users", &["New user", "Turn on"]),
    ];
    page.open(&member.url, "live").await?;
    page.click("Switch to read-only").await?;
    page.client.refresh().await?;
    for (address, content, labels) in pages {
        page.eval(&format!("location.hash = {address:?}")).await?;
        page.sees("main", content).await?;
        offers_none(labels).await?;
        offers_none(&["New key", "Copy"]).await?;
    }
    page.click("Allow changes").await?;
    page.sees(BUTTONS, "New user").await?;

    member.client.role_add("dev").await?;
    member.client.role_grant_permission("dev", Permission::read_write("mine/").with_prefix()).await?;
    member.client.role_grant_permission("dev", Permission::read("theirs/").with_prefix()).await?;
    for (user, role) in [("root", "root"), ("anna", "dev")] {
        member.client.user_add(user, "p", None).await?;
        member.client.user_grant_role(user, role).await?;
    }
    member.client.auth_enable().await?;
    page.submit(&[("User", "anna"), ("Password", "p")]).await?;
    page.sees("header", "anna").await?;
    for (address, content, labels) in &pages[..4] {
        page.open(&member.url, address).await?;
        page.sees("main", content).await?;
        offers_none(labels).await?;
        offers_none(&["Snapshot"]).await?;
    }
    page.open(&member.url, "keys?folder=mine/").await?;
    page.sees(BUTTONS, "Export Import Copy Rename Delete").await
}
