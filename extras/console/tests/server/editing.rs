//! The console never spoils data: leases, binary values, line ends, and slips of the finger.

use crate::console::webdriver::key;
use crate::console::{Outcome, browser::Browser, member::Member};

#[tokio::test]
#[ignore = "full tier"]
async fn a_leased_key_never_becomes_permanent_by_itself() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let mut member = Member::start(&[]).await?;
    member.put_leased("lock", "held", 7).await?;
    page.open(&member.url, "keys?key=lock").await?;
    page.dialog("Delete", &[]).await?;
    page.dialog("Restore", &[]).await?;
    assert_eq!(member.lease_of("lock").await?, Some(7));

    page.click("Edit").await?;
    page.fill("Value", "mine").await?;
    member.client.lease_revoke(7).await?;
    page.click("Save").await?;
    page.click("Create it again").await?;
    page.sees("dialog .problem", "lease has ended").await?;
    assert_eq!(member.get("lock").await?, None);
    page.click("Cancel").await?;

    page.click("Restore").await?;
    page.submit(&[]).await?;
    page.sees("dialog .problem", "lease has ended").await?;
    assert_eq!(member.get("lock").await?, None);
    page.submit(&[("Lifetime in seconds", "0")]).await?;
    page.sees("dl", "Lease none").await
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_refused_save_leaves_no_lease() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let mut member = Member::start(&["--max-request-bytes=1000"]).await?;
    page.open(&member.url, "keys").await?;
    page.click("New key").await?;
    page.upload("Value from a file", &[b'x'; 2000]).await?;
    page.submit(&[("Key", "a"), ("Lifetime in seconds", "9000")]).await?;
    page.sees("dialog .problem", "too large").await?;
    assert_eq!(member.client.leases().await?.leases().len(), 0);
    Ok(())
}

#[tokio::test]
#[ignore = "full tier"]
async fn values_keep_the_bytes_that_were_not_edited() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let member = Member::start(&[]).await?;
    let cases: [(&[u8], &str, &[u8]); 3] = [
        (b"a\r\nb\r\n", "C:\\x86\\bin\n", b"a\r\nb\r\nC:\\x86\\bin\r\n"),
        (b"a\nb\r\nc\rd\r\n", "e\n", b"a\nb\r\nc\rd\r\ne\r\n"),
        (b"\xef\xbb\xbfa\n", "\\x41", b"\xef\xbb\xbfa\n\\x41"),
    ];
    let append =
        async |text: &str| page.press(&format!("{}{}{}{text}", key::CONTROL, key::END, key::RELEASE)).await;
    for (at, (stored, typed, wanted)) in cases.into_iter().enumerate() {
        member.put(format!("k{at}"), stored).await?;
        page.open(&member.url, &format!("keys?key=k{at}")).await?;
        page.sees("h1", &format!("k{at}")).await?;
        page.click("Edit").await?;
        append(typed).await?;
        page.submit(&[]).await?;
        page.sees_no("dialog", "Edit key").await?;
        assert_eq!(member.get(format!("k{at}")).await?.as_deref(), Some(wanted));
    }
    member.put("proto", "\n\x05hello").await?;
    page.open(&member.url, "keys?key=proto").await?;
    page.sees("h1", "proto").await?;
    page.click("Edit").await?;
    page.sees("dialog", "This value is binary").await?;
    assert_eq!(page.eval("document.querySelectorAll('textarea').length").await?, 0);
    page.click("Edit the bytes anyway").await?;
    append("\\x00").await?;
    page.submit(&[]).await?;
    page.sees("dl", "Version 2").await?;
    assert_eq!(member.get("proto").await?, Some("\n\x05hello\0".into()));
    Ok(())
}

#[tokio::test]
#[ignore = "full tier"]
async fn enter_and_escape_keep_dialog_open() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let member = Member::start(&[]).await?;
    let save = format!("{}{}{}", key::CONTROL, key::ENTER, key::RELEASE);
    member.put("a", "{}").await?;
    page.open(&member.url, "keys?key=a").await?;
    page.click("Edit").await?;
    page.fill("Value", "{mine").await?;
    for _ in 0..3 {
        page.press(key::ESCAPE).await?;
        page.sees("dialog[open]", "Discard your changes?").await?;
    }
    page.click("Keep editing").await?;
    member.put("a", "theirs").await?;
    page.fill("Value", &format!("{{mine{save}")).await?;
    for question in ["Save anyway", "Replace it"] {
        page.sees("dialog .primary", question).await?;
        page.eval("document.querySelector('textarea').focus()").await?;
        page.press(&save.repeat(3)).await?;
        page.eval("document.querySelector('dialog [type=number]').focus()").await?;
        page.press(key::ENTER).await?;
        assert_eq!(page.text("dialog .primary").await?, question);
        assert_eq!(member.get("a").await?, Some("theirs".into()));
        page.click(question).await?;
    }
    page.sees(".value", "{mine").await?;
    page.click("Edit").await?;
    page.fill("Value", &format!("dropped{}", key::ESCAPE)).await?;
    page.click("Discard").await?;
    page.sees_no("dialog", "Edit key").await?;
    assert_eq!(member.get("a").await?, Some("{mine".into()));
    Ok(())
}

#[tokio::test]
#[ignore = "full tier"]
async fn delete_from_history_view_fails_if_key_changed() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let member = Member::start(&[]).await?;
    member.put("a", "seen").await?;
    page.open(&member.url, "keys?key=a").await?;
    page.click("History").await?;
    page.sees("ins", "seen").await?;
    member.put("a", "newer").await?;
    page.sees(".detail", "Updated at revision 3").await?;
    page.click("Delete").await?;
    page.submit(&[]).await?;
    page.sees("dialog", "Nothing was written").await?;
    page.click("Cancel").await?;
    page.click("Show it").await?;
    page.sees("ins", "newer").await?;
    page.dialog("Delete", &[]).await?;
    assert_eq!(member.get("a").await?, None);
    Ok(())
}

#[tokio::test]
#[ignore = "full tier"]
async fn the_focus_stays_with_the_key_after_the_shortcut() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let member = Member::start(&[]).await?;
    let save = format!("{}{}{}", key::CONTROL, key::ENTER, key::RELEASE);
    member.put("a", "1").await?;
    page.open(&member.url, "keys?key=a").await?;
    page.click("Edit").await?;
    page.fill("Value", &format!("2{save}")).await?;
    page.sees_no("dialog", "Edit key").await?;
    page.sees(".detail:focus-within", "Version 2").await?;
    page.click("Delete").await?;
    page.sees("dialog", "Delete this key?").await?;
    page.press(&save).await?;
    page.sees(".detail:focus-within", "This key does not exist").await
}

#[tokio::test]
#[ignore = "full tier"]
async fn dialogs_open_once_and_recover_from_a_refusal() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let member = Member::start(&[]).await?;
    let save = format!("{}{}{}", key::CONTROL, key::ENTER, key::RELEASE);
    member.put("taken", "theirs").await?;
    page.open(&member.url, "keys").await?;
    page.click("New key").await?;
    page.submit(&[("Key", "taken"), ("Value", "mine")]).await?;
    page.sees("dialog", "The key already exists.").await?;
    page.fill("Key", "free").await?;
    assert_eq!(page.text("dialog :is(.problem, .diff, .primary)").await?, "Save");
    // The answer to a withdrawn question is not taken for granted.
    page.fill("Key", &format!("taken{save}")).await?;
    page.sees("dialog", "The key already exists.").await?;
    page.fill("Key", &format!("free{save}")).await?;
    page.sees(".value", "mine").await?;
    assert_eq!(member.get("taken").await?, Some("theirs".into()));

    page.click("Edit").await?;
    page.upload("Value from a file", &vec![b'x'; 3 << 20]).await?;
    page.submit(&[]).await?;
    page.sees("dialog .problem", "The request is too large for the member's --max-request-bytes.").await?;
    page.click("Cancel").await?;

    page.click("Cluster").await?;
    page.sees("main", "Members").await?;
    page.eval("[...document.querySelectorAll('button')].filter(e => e.innerText === 'Compact').map(e => [e.click(), e.click()])").await?;
    page.submit(&[]).await?;
    page.sees(".toast", "Compacted.").await?;
    assert_eq!(page.text("dialog").await?, "");
    Ok(())
}
