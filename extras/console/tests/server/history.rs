//! The history of folders and keys, and restoring a folder.

use crate::console::{
    Outcome,
    browser::{Browser, eventually},
    member::Member,
    proxy::Nginx,
};
use futures::{StreamExt, TryStreamExt, stream};

#[tokio::test]
#[ignore = "full tier"]
async fn a_restore_makes_the_folder_as_it_was() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let mut member = Member::start(&["--unsafe-no-fsync"]).await?;
    for key in ["/a/changed", "/a/deleted", "/a/same", "/a0", "/oxetcd/limits/x"] {
        member.put(key, "old").await?;
    }
    let good = member.folder("/a/").await?;
    member.put_leased("/a/was-leased", "", 7).await?;
    let revision = member.revision().await?;
    member.client.lease_revoke(7).await?;
    for key in ["/a/changed", "/a/added", "/a0", "/oxetcd/limits/x"] {
        member.put(key, "new").await?;
    }
    member.delete("/a/deleted").await?;
    member.put_leased("/a/leased", "", 8).await?;
    page.open(&member.url, "keys?folder=/a/").await?;
    page.click("Restore…").await?;
    page.sees(".changes", "13 deleted /a/deleted").await?;
    page.sees(".changes", "10 created /a/added").await?;
    page.click(&format!("Restore the folder to revision {revision}")).await?;
    page.sees("dialog", "Delete 1 Overwrite 1 Restore 1 Skip 2").await?;
    page.sees("dialog", "/a/added delete new").await?;

    // A key of the plan changes, and nothing is written.
    member.put("/a/added", "newer").await?;
    let before = member.folder("/a/").await?;
    page.submit(&[]).await?;
    page.sees("dialog .problem", "Another client has changed a key since the preview.").await?;
    assert_eq!(member.folder("/a/").await?, before);
    // A key outside the plan appears. It stays, and the result is not reported as a success.
    page.click("Preview again").await?;
    page.sees("dialog", "/a/added delete newer").await?;
    member.put("/a/late", "").await?;
    page.submit(&[]).await?;
    page.sees("dialog .problem", "1 key still differs: /a/late.").await?;
    assert_eq!(member.revision().await?, 17, "three keys change in one transaction");
    page.click("Preview again").await?;
    page.sees("dialog", "Delete 1 Overwrite 0 Restore 0").await?;
    page.submit(&[]).await?;
    page.sees(".banner.good", "Skipped 2 keys. To undo this, restore revision 15.").await?;
    assert_eq!(member.lease_of("/a/leased").await?, Some(8));
    member.delete("/a/leased").await?;
    assert_eq!((member.folder("/a/").await?, member.get("/a0").await?), (good, Some("new".into())));

    for (folder, limit) in [("/", "new"), ("/oxetcd/limits/", "old")] {
        page.open(&member.url, &format!("keys?folder={folder}&revision={revision}")).await?;
        page.holds(&format!("document.querySelector('h1')?.textContent === {folder:?}")).await?;
        page.dialog("Restore", &[]).await?;
        assert_eq!(member.get("/oxetcd/limits/x").await?, Some(limit.into()));
    }
    // `/a` would include `/a0`.
    page.open(&member.url, &format!("keys?folder=/a&revision={revision}")).await?;
    page.sees(".sizes", "Keys 5").await?;
    page.sees_no(".detail", "Restore").await
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_restore_announces_several_transactions_and_an_empty_result() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let member = Member::start(&["--unsafe-no-fsync", "--max-txn-ops=4"]).await?;
    for n in 0..10 {
        member.put(format!("a/{n}"), "").await?;
    }
    page.open(&member.url, "keys?folder=a/&revision=1").await?;
    page.click("Restore").await?;
    page.submit(&[]).await?;
    page.sees("dialog .problem", "This empties it.").await?;
    page.click("Empty the folder").await?;
    page.sees("dialog .problem", "too large for one transaction").await?;
    assert_eq!(member.folder("a/").await?.len(), 10);
    page.click("Preview again").await?;
    page.sees("dialog", "This takes several transactions").await?;
    page.submit(&[]).await?;
    page.click("Empty the folder").await?;
    page.sees(".banner.good", "which changed 10 keys").await?;
    assert_eq!(member.folder("a/").await?, []);
    Ok(())
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_folder_is_restored_to_a_time_behind_a_proxy() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let mut member = Member::start(&["--bcrypt-cost=4"]).await?;
    member.put("mine/a", "good").await?;
    member.enable_auth().await?;
    let dir = tempfile::tempdir()?;
    std::fs::write(dir.path().join("users"), "operator:{PLAIN}door\n")?;
    let locations = format!(
        "auth_basic etcd; auth_basic_user_file users;
        location /etcd/ {{ proxy_pass {0}/; }}
        location /old/ {{ proxy_pass {0}/; }}
        location /old/timeline {{ return 404; }}",
        member.url
    );
    let Some(nginx) = Nginx::start(dir.path(), &locations).await? else { return Ok(()) };
    let enter_time = async |expression: &str| {
        page.click("Restore to a time").await?;
        page.eval(&format!("document.querySelector('dialog input').value = {expression}")).await?;
        page.submit(&[]).await
    };
    page.open(&format!("http://operator:door@{}/etcd", nginx.address), "keys?folder=mine/").await?;
    page.log_in("anna", "p").await?;
    page.click("History").await?;
    page.holds(
        "Math.abs(new Date(document.querySelector('.changes time')?.innerText) - Date.now()) < 120_000",
    )
    .await?;
    // The form has whole seconds, and the member's timeline may be two seconds early.
    page.eval("window.good = new Date(document.querySelector('.changes time').innerText).getTime() + 4000")
        .await?;
    page.holds("Date.now() > good + 1000").await?;
    member.put("mine/a", "bad").await?;
    member.put("mine/b", "bad").await?;
    enter_time("'2001-01-01T00:00'").await?;
    page.sees("dialog .problem", "does not know the revision at that time").await?;
    page.click("Cancel").await?;
    enter_time("new Date(good).toLocaleString('sv')").await?;
    page.sees("dialog", "Restore mine/ to revision 2").await?;
    page.submit(&[]).await?;
    page.sees(".banner.good", "To undo this, restore revision 4.").await?;
    assert_eq!(member.folder("mine/").await?, [("a".into(), "good".into())]);

    page.open(&format!("http://operator:door@{}/old", nginx.address), "keys?folder=mine/").await?;
    page.log_in("anna", "p").await?;
    page.click("History").await?;
    page.sees(".changes", "unknown 2 created mine/a").await
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_long_history_is_read_in_pages() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let member = Member::start(&["--unsafe-no-fsync"]).await?;
    let puts = stream::iter(0..4999).map(|_| member.put("a/hot", ""));
    puts.buffer_unordered(50).try_collect::<()>().await?;
    page.open(&member.url, "keys?folder=a/").await?;
    page.click("History").await?;
    page.sees(".detail", "Since revision 4,901, newest first.").await?;
    page.sees(".changes", "5,000 updated a/hot").await?;
    page.click("Older changes").await?;
    page.sees(".detail", "Revisions 4,801 to 4,900").await?;
    member.client.kv_client().compact(4990, None).await?;
    page.click("Newest changes").await?;
    page.sees(".detail", "Since revision 4,990, newest first. Older history was compacted.").await?;
    // The state before the oldest change is gone.
    page.holds("document.querySelectorAll('.changes button').length === 10").await
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_keys_history_crosses_deletions_and_shows_what_differs() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let member = Member::start(&[]).await?;
    member.put("k", "first life").await?;
    member.delete("k").await?;
    page.open(&member.url, "keys?key=k").await?;
    page.click("History").await?;
    page.sees(".detail", "Deleted at revision 3").await?;
    page.dialog("Restore version 1", &[]).await?;
    page.sees(".value", "first life").await?;
    page.click("History").await?;
    page.sees("ins", "first life first life").await?;

    let valid = "{\n    \"a\": 1,\n    \"b\": 2\n}";
    for (key, old, new, differences) in [
        ("json", valid, &*valid.replace(',', ""), r#""a": 1, "a": 1"#),
        ("ends", "one\r\ntwo", "one\ntwo", r"one\x0d one"),
    ] {
        member.put(key, old).await?;
        member.put(key, new).await?;
        page.open(&member.url, &format!("keys?key={key}")).await?;
        page.sees("h1", key).await?;
        page.click("History").await?;
        let newest = "[...document.querySelector('.diff').querySelectorAll('del, ins')].map(e => e.innerText.trim()).join(' ')";
        assert_eq!(eventually(async || page.eval(newest).await).await?, differences);
    }

    page.open(&member.url, "keys?revision=99").await?;
    page.sees(".keys > .banner", "Revision 99. That revision does not exist yet.").await
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_folder_that_has_gone_quiet_lists_its_last_changes_and_keeps_the_focus() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let member = Member::start(&["--unsafe-no-fsync"]).await?;
    // The list stops replaying after 2,000 changes. By then, the folder has none in the later half of the history.
    for (key, count) in [("a/hot", 2100), ("elsewhere", 2400)] {
        stream::iter(0..count).map(|_| member.put(key, "")).buffer_unordered(50).try_collect::<()>().await?;
    }
    page.open(&member.url, "keys?folder=a/").await?;
    page.click("History").await?;
    page.sees(".changes", "2,101 updated a/hot").await?;
    page.sees(".detail", "Since revision 2,002, newest first.").await?;

    let title = "Restore the folder to revision 2099";
    page.eval(&format!("document.querySelector('[title={title:?}]').focus()")).await?;
    member.put("a/new", "").await?;
    page.sees(".changes", "created a/new").await?;
    assert_eq!(page.eval("document.activeElement.title").await?, title);
    Ok(())
}

#[tokio::test]
#[ignore = "full tier"]
async fn history_shows_authors_as_text() -> Outcome {
    const NAME: &str = "<i>eve</i>";
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let mut member = Member::start(&["--bcrypt-cost=4"]).await?;
    member.put("mine/a", "before authentication").await?;
    member.enable_auth().await?;
    member.client.user_add(NAME, "p", None).await?;
    member.client.user_grant_role(NAME, "dev").await?;
    let login = etcd_client::ConnectOptions::new().with_user(NAME, "p");
    etcd_client::Client::connect([&member.url], Some(login)).await?.put("mine/a", "new", None).await?;
    member.put_leased("mine/b", "", 7).await?;
    member.client.lease_revoke(7).await?;

    page.open(&member.url, "keys?folder=mine/").await?;
    page.log_in("anna", "p").await?;
    page.click("History").await?;
    page.sees(".changes", "2 created mine/a unknown").await?;
    page.sees(".changes", "3 updated mine/a by <i>eve</i>").await?;
    page.sees(".changes", "4 created mine/b by root").await?;
    page.sees(".changes", "5 deleted mine/b lease ended").await?;
    page.eval("[...document.querySelectorAll('.changes a')].find((a) => a.innerText === 'mine/a').click()")
        .await?;
    page.sees_no(".detail", "mine/b").await?;
    page.click("History").await?;
    page.sees(".detail", ", by <i>eve</i>").await
}
