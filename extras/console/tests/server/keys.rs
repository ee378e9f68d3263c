//! Browsing, editing, history and live changes.

use crate::console::webdriver::key;
use crate::{
    console::{
        Outcome,
        browser::{Browser, eventually},
        member::{Member, free_url},
    },
    support::{Server, http},
};
use etcd_client::{Txn, TxnOp};

#[tokio::test]
#[ignore = "full tier"]
async fn keys_are_walked_formatted_and_searched() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let member = Member::start(&[]).await?;
    member.put("/app/config", r#"{"id":18446744073709551615,"to":[{"a":"no","b":[]},"x"]}"#).await?;
    member.put("cache:user", "needle").await?;
    assert_eq!(http(member.server.endpoint(), "PUT", "/v2/keys/old/a%3Fb?value=legacy", "").status, 201);
    page.open(&member.url, "keys").await?;
    page.sees(".tree", "/app/ 1 cache:user v2 keys").await?;
    page.press(&format!("/{}{}{}", key::DOWN, key::DOWN, key::RIGHT)).await?;
    page.sees(".tree", "config").await?;
    page.press(&format!("{}{}", key::DOWN, key::ENTER)).await?;
    page.sees(".value", r#"{ "id": 18446744073709551615, "to": ["#).await?;
    page.sees("dl", "Size 56 B Version 1 Created rev 2 Modified rev 2 Lease none").await?;
    page.click("YAML").await?;
    let yaml = page.eval("document.querySelector('.value').textContent").await?;
    assert_eq!(yaml, "id: 18446744073709551615\nto:\n  - a: \"no\"\n    b: []\n  - x");
    page.click("Hex").await?;
    page.sees(".value", "00000000 7b 22 69 64").await?;
    for row in ["v2 keys", "old/", "a?b"] {
        page.click(row).await?;
    }
    page.sees(".value", "legacy").await?;
    page.fill("Separator", ":").await?;
    page.sees(".tree", "/app/config cache: 1").await?;
    page.fill("Search", "user").await?;
    page.sees(".tree", "Names that contain it: cache:user").await?;
    page.fill("Search", "eedl").await?;
    page.sees(".tree", "No keys. Search is case-sensitive.").await?;
    page.click("Value").await?;
    page.sees(".tree", "cache:user").await?;
    page.sees_no(".tree", "config").await
}

#[tokio::test]
#[ignore = "full tier"]
async fn writes_do_not_overwrite_concurrent_changes() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let member = Member::start(&[]).await?;
    page.open(&member.url, "keys").await?;
    page.dialog("New key", &[("Key", "a"), ("Value", "one")]).await?;
    page.click("Edit").await?;
    member.put("a", "theirs").await?;
    page.sees(".detail", "Updated at revision 3").await?;
    page.submit(&[("Value", "mine"), ("Lifetime in seconds", "9000")]).await?;
    page.sees("dialog", "Stored, revision 3 Yours theirs mine").await?;
    assert_eq!(member.get("a").await?, Some("theirs".into()));
    page.submit(&[]).await?;
    page.sees("dl", "min left").await?;
    page.dialog("Copy", &[("New name", "b")]).await?;
    page.click("Rename").await?;
    page.submit(&[("New name", "a")]).await?;
    page.sees("dialog", "already exists").await?;
    page.submit(&[("New name", "c")]).await?;
    page.sees(".tree", "a c").await?;
    page.sees("dl", "min left").await?;
    assert_eq!(member.get("c").await?, Some("mine".into()));
    page.click("Delete").await?;
    member.put("c", "newer").await?;
    page.submit(&[]).await?;
    page.sees("dialog", "Nothing was written").await?;
    page.click("Cancel").await?;
    page.sees(".value", "newer").await?;
    page.dialog("Delete", &[]).await?;
    assert_eq!(member.get("c").await?, None);
    page.dialog("Restore", &[]).await?;
    page.sees(".tree:not([aria-busy])", "a c").await?;
    member.put("d", "").await?;
    page.sees("aside", "Keys were added or removed").await?;
    page.click("Refresh").await?;
    page.sees(".tree", "a c d").await
}

#[tokio::test]
#[ignore = "full tier"]
async fn old_versions_are_shown_and_restored_until_compacted() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let member = Member::start(&[]).await?;
    for (key, value) in [("k", "first\nsame"), ("k", "same\nlast"), ("later", "")] {
        member.put(key, value).await?;
    }
    page.open(&member.url, "keys?key=k").await?;
    page.click("History").await?;
    page.sees("del, ins", "first last first same").await?;
    page.dialog("Restore version 1", &[]).await?;
    assert_eq!(member.get("k").await?, Some("first\nsame".into()));
    page.sees(".tree", "later").await?;
    page.fill("At revision", "3\n").await?;
    page.sees(".value", "same last").await?;
    page.sees_no(".tree", "later").await?;
    page.click("Cluster").await?;
    page.dialog("Compact", &[]).await?;
    page.open(&member.url, "keys?key=k&revision=3").await?;
    page.sees(".tree", "has been compacted").await?;
    page.click("Back to now").await?;
    page.click("History").await?;
    page.sees(".detail", "Older versions were compacted").await
}

#[tokio::test]
#[ignore = "full tier"]
async fn stored_markup_and_bytes_render_as_text() -> Outcome {
    const NAME: &str = "<img src=x onerror=window.ran=1>";
    const SCRIPT: &str = "<script>window.ran=1</script>";
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let member = Member::start(&[]).await?;
    page.open(&member.url, "live").await?;
    page.sees("main", "Watching").await?;
    let all_bytes: Vec<u8> = (0..=255).chain(*b"\\x41\r\n").collect();
    member.put(b"\xff\0", all_bytes.clone()).await?;
    member.put("large", vec![0xfe; 1 << 20]).await?;
    member.put(NAME, SCRIPT).await?;
    page.sees(".feed", SCRIPT).await?;
    page.click(NAME).await?;
    page.sees(".tree", NAME).await?;
    page.sees(".value", SCRIPT).await?;
    assert_eq!(
        page.eval("'ran' in window || !!document.querySelector('main :is(img, script)')").await?,
        false
    );
    let refusal = page.eval("document.body.innerHTML = '<b>'").await.expect_err("the policy forbids markup");
    assert!(refusal.to_string().contains("TrustedHTML"), "{refusal}");
    page.click("large").await?;
    page.click("Previous").await?;
    page.sees(".detail", "Part 64 of 64").await?;
    page.sees(".value", "000ffff0 fe").await?;
    page.click(r"\xff\x00").await?;
    page.dialog("Edit", &[]).await?;
    page.sees("dl", "Version 2").await?;
    assert_eq!(member.get(b"\xff\0").await?, Some(all_bytes));
    Ok(())
}

#[tokio::test]
#[ignore = "full tier"]
async fn live_changes_survive_a_pause_a_hidden_tab_and_a_killed_member() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let flags = ["--listen-client-urls", &free_url()];
    let member = Member::start(&flags).await?;
    page.open(&member.url, "live?prefix=in/").await?;
    page.sees("main", "Watching").await?;
    page.click("Pause").await?;
    member.put("in/1", "").await?;
    member.put("out", "").await?;
    member.put("out", "").await?;
    page.sees("header", "Revision 4").await?;
    assert_eq!(page.text(".feed").await?, "");
    member.client.kv_client().compact(4, None).await?;
    page.eval("window.paused = Date.now()").await?;
    page.holds("Date.now() > paused + 4000").await?;
    page.click("Resume").await?;
    page.sees(".feed", "in/1").await?;
    // The member's times may be two seconds late, and are rounded up.
    page.holds("new Date(document.querySelector('.feed time').title) <= paused + 3000").await?;
    // The watch was connected while the revisions that are now compacted passed, so it has missed nothing.
    page.holds("Date.now() > paused + 5000").await?;
    page.hide().await?;
    page.sees("main", "Reconnecting").await?;
    page.show().await?;
    page.sees("main", "Watching").await?;
    assert!(!page.text("main").await?.contains("missing"));
    member.server.kill();
    page.sees(".banner", "No connection").await?;
    page.sees("main", "Reconnecting").await?;
    let member = Member::of(Server::start(member.dir.path(), &flags), member.dir).await?;
    member.put("in/2", "").await?;
    page.sees(".feed", "in/2").await?;
    assert_eq!(page.text(".feed a").await?, "in/2 in/1");
    page.sees_no(".banner", "No connection").await?;
    page.hide().await?;
    page.sees("main", "Reconnecting").await?;
    member.put("in/3", "").await?;
    member.put("in/4", "").await?;
    member.client.kv_client().compact(7, None).await?;
    page.show().await?;
    page.sees("main", "Changes may be missing").await?;
    page.sees(".feed a", "in/4 in/2 in/1").await
}

#[tokio::test]
#[ignore = "full tier"]
async fn browser_back_restores_previous_view() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let member = Member::start(&[]).await?;
    for (key, value) in [("a", "first"), ("a", "second"), ("b", "other")] {
        member.put(key, value).await?;
    }
    page.open(&member.url, "keys").await?;
    page.click("a").await?;
    page.fill("At revision", "2\n").await?;
    page.click("Back to now").await?;
    page.click("b").await?;
    page.fill("Search", "b").await?;
    page.click("Cluster").await?;
    page.sees("main", "Members").await?;
    for (value, tree) in [("other", "b"), ("second", "a b"), ("first", "a"), ("second", "a b")] {
        page.client.back().await?;
        page.sees(".value", value).await?;
        eventually(async || if page.text(".tree").await? == tree { Ok(()) } else { Err(tree.into()) })
            .await?;
    }
    page.client.back().await?;
    page.sees(".detail", "Pick a key").await?;
    page.client.forward().await?;
    page.sees("[aria-selected=true]", "a").await
}

#[tokio::test]
#[ignore = "full tier"]
async fn root_leads_to_the_console_where_outer_spaces_are_visible() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let member = Member::start(&[]).await?;
    member.put(" a b  ", "padded").await?;
    page.client.goto(&member.url).await?;
    page.click(r"\x20a b\x20\x20").await?;
    page.sees(".detail h1", r"\x20a b\x20\x20").await?;
    page.sees(".value", "padded").await
}

#[tokio::test]
#[ignore = "full tier"]
async fn the_tree_shows_a_linked_key_and_notices_replaced_keys() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let mut member = Member::start(&[]).await?;
    let puts: Vec<_> = (0..120).map(|n| TxnOp::put(format!("a/{n:03}"), "", None)).collect();
    member.client.txn(Txn::new().and_then(puts)).await?;
    member.put("a/sub/deep", "").await?;
    page.open(&member.url, "keys?key=a/sub/deep").await?;
    page.sees(".tree", "099 Show more… sub/ 1 deep").await?;
    page.sees("[aria-selected=true]", "deep").await?;
    page.click("Show more…").await?;
    page.sees(".tree", "099 100").await?;
    assert_eq!(page.text("[aria-selected=true]").await?, "deep");

    page.click("Open folder a/").await?;
    page.sees(".sizes", "Keys 121").await?;
    member
        .client
        .txn(Txn::new().and_then([TxnOp::delete("a/000", None), TxnOp::put("a/new", "", None)]))
        .await?;
    page.sees("aside", "Keys were added or removed").await?;
    member.put("a/newer", "").await?;
    page.click("Refresh").await?;
    page.sees(".sizes", "Keys 122").await?;

    page.client.set_window_size(600, 800).await?;
    page.holds("!document.querySelector('aside').checkVisibility()").await?;
    page.eval("document.querySelector('.back').focus()").await?;
    page.press("/").await?;
    assert_eq!(page.eval("document.activeElement.ariaLabel").await?, "Search");
    page.client.set_window_size(1000, 800).await?;
    page.eval("document.querySelector('.settings').style.fontSize = '24px'").await?;
    page.holds("document.querySelector('.settings [type=number]').offsetWidth > 120").await
}

#[tokio::test]
#[ignore = "full tier"]
async fn live_resumes_with_its_prefix_and_the_true_times() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let member = Member::start(&[]).await?;
    page.open(&member.url, "live?prefix=in/").await?;
    page.sees("main", "Watching").await?;
    member.put("in/seen", "").await?;
    page.sees(".feed", "in/seen").await?;
    page.click("Users").await?;
    page.sees("main", "No users.").await?;
    member.put("in/missed", "").await?;
    member.put("out", "").await?;
    page.eval("window.written = Date.now()").await?;
    page.holds("Date.now() > written + 5000").await?;
    page.click("Live").await?;
    page.sees(".feed a", "in/missed in/seen").await?;
    assert_eq!(page.eval("document.querySelector('main input').value").await?, "in/");
    // The member's times may be two seconds late, and are rounded up.
    let is_late = "new Date(document.querySelector('.feed time').title) > written + 3000";
    assert_eq!(page.eval(is_late).await?, false);
    Ok(())
}
