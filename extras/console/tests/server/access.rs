//! Users and roles, login, and refusal.

use crate::console::{Outcome, browser::Browser, member::Member};
use etcd_client::{Client, ConnectOptions, Permission, UserAddOptions};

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
    page.sees("dialog", "The user name or the password is wrong.").await?;
    assert_eq!(page.eval("document.activeElement.ariaLabel").await?, "Password");
    page.submit(&[("Password", "r")]).await?;
    page.dialog("New user", &[("Name", "anna"), ("Password", "a"), ("Repeat the password", "a")]).await?;
    page.dialog("New role", &[("Name", "dev")]).await?;
    page.click("Grant role").await?;
    page.click("dev").await?;
    page.submit(&[]).await?;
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
    page.sees(".detail", "Your roles do not permit this.").await?;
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
        ("keys?folder=theirs/", "Largest keys", &["Restore", "Import", "Rename", "Delete"]),
        ("cluster", "Members", &["Defragment", "Compact"]),
        ("leases", "theirs/a", &["Renew", "Revoke"]),
        ("users", "No users", &["New user", "Turn on"]),
    ];
    page.open(&member.url, "live").await?;
    page.click("Switch to read-only").await?;
    page.client.refresh().await?;
    for (address, content, labels) in pages {
        page.eval(&format!("location.hash = {address:?}")).await?;
        page.sees("main", content).await?;
        offers_none(labels).await?;
        offers_none(&["New key", "New lease", "Copy"]).await?;
    }
    page.click("Allow changes").await?;
    page.sees(BUTTONS, "New user").await?;

    member.enable_auth().await?;
    member.client.role_grant_permission("dev", Permission::read("theirs/").with_prefix()).await?;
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

#[tokio::test]
#[ignore = "full tier"]
async fn forms_for_users_neither_lock_out_nor_take_rights_away() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let mut member = Member::start(&["--bcrypt-cost=4"]).await?;
    member.client.user_add("root", "r", None).await?;
    page.open(&member.url, "users").await?;
    page.click("Grant role").await?;
    page.holds("document.querySelector('dialog select')?.matches(':invalid') ?? false").await?;
    page.click("root").await?;
    page.submit(&[]).await?;
    page.dialog("New role", &[("Name", "dev")]).await?;
    page.dialog("Grant permission", &[("Key", "app/")]).await?;
    page.sees("table", "read on prefix app/").await?;
    page.click("Grant permission").await?;
    page.click("write").await?;
    page.submit(&[("Key", "app/")]).await?;
    page.sees("table", "readwrite on prefix app/").await?;

    page.dialog("Turn on", &[]).await?;
    page.log_in("root", "r").await?;
    page.click("Password").await?;
    page.submit(&[("Password", "new"), ("Repeat the password", "nwe")]).await?;
    page.sees("dialog", "The two passwords differ.").await?;
    page.click("Cancel").await?;
    page.click("Revoke root").await?;
    page.submit(&[]).await?;
    page.sees("dialog .problem", "root must keep that role").await?;
    page.click("Cancel").await?;

    // The old password still works, and the page follows what another client does.
    let mut root = Client::connect([&member.url], Some(ConnectOptions::new().with_user("root", "r"))).await?;
    for name in ["root ".to_owned(), "x".repeat(400)] {
        root.user_add(name, "p", None).await?;
    }
    page.sees("table", r"root\x20").await?;
    page.sees("table", "xxxx").await?;
    page.holds("[...document.querySelectorAll('td button')].every(e => e.getBoundingClientRect().right < innerWidth)").await
}

#[tokio::test]
#[ignore = "full tier"]
async fn forbidden_keys_are_not_shown_as_absent() -> Outcome {
    const FORBIDDEN: &str = "You may not read any key with this prefix.";
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let mut member = Member::start(&["--bcrypt-cost=4"]).await?;
    member.put_leased("mine/a", "1", 0xa1).await?;
    member.put_leased("theirs/a", "needle", 0xb2).await?;
    member.enable_auth().await?;
    page.open(&member.url, "keys?folder=theirs/").await?;
    page.log_in("anna", "p").await?;
    page.sees(".detail", FORBIDDEN).await?;
    page.fill("Search", "theirs/").await?;
    page.sees(".tree", FORBIDDEN).await?;
    page.fill("Search", "needle").await?;
    page.click("Value").await?;
    page.sees(".tree", "No keys among those that you may read.").await?;
    page.click("Overview").await?;
    page.sees(".detail", "This shows only the keys that you may read.").await?;

    page.click("Leases").await?;
    page.sees("main", "You may not list the leases.").await?;
    page.fill("Find", "a1\n").await?;
    page.sees("table", "2 h 30 min mine/a Renew Revoke").await?;
    page.fill("Find", "b2\n").await?;
    page.sees("table", "2 h 30 min You may not read them all.").await?;

    // A watch that loses its permission says so in a sentence.
    page.click("Live").await?;
    page.sees("main", "Watching").await?;
    page.eval("void new MutationObserver(() => (window.seen += document.body.innerText)).observe(document.body, {childList: true, subtree: true})").await?;
    member.client.user_revoke_role("anna", "dev").await?;
    page.sees("main", FORBIDDEN).await?;
    page.holds("!window.seen.includes('rpc error')").await
}

#[tokio::test]
#[ignore = "full tier"]
async fn forms_for_users_say_what_has_happened() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let mut member = Member::start(&["--bcrypt-cost=4"]).await?;
    member.client.user_add("batch", "", Some(UserAddOptions::new().with_no_pwd())).await?;
    member.enable_auth().await?;
    page.open(&member.url, "users").await?;
    page.log_in("root", "p").await?;
    page.sees("table", "anna dev× Grant role Password Delete batch certificate only Grant role Delete")
        .await?;
    page.dialog("Password", &[("Password", "new"), ("Repeat the password", "new")]).await?;
    page.sees(".toast", "The password of anna was changed.").await?;
    page.click("Grant permission").await?;
    page.click("range").await?;
    page.submit(&[("Key", "/z"), ("End of the range, excluded", "/a")]).await?;
    page.sees("dialog .problem", "The end of the range must come after its first key.").await
}
