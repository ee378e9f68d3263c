//! Kubernetes objects in the value, history and live views.

use crate::console::{Outcome, browser::Browser, member::Member};

/// A length-delimited field of protobuf, of less than 128 bytes.
fn field(number: u8, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    [vec![number << 3 | 2, content.len() as u8], content].concat()
}

/// A ConfigMap or Secret named `db` with one entry, as the API server stores it.
fn object(kind: &str, word: &str) -> Vec<u8> {
    let kind = field(1, &[&field(1, &[b"v1"]), &field(2, &[kind.as_bytes()])]);
    let entry = field(2, &[&field(1, &[b"word"]), &field(2, &[word.as_bytes()])]);
    [b"k8s\0".to_vec(), kind, field(2, &[&field(1, &[&field(1, &[b"db"])]), &entry])].concat()
}

#[tokio::test]
#[ignore = "full tier"]
async fn objects_are_yaml_and_secrets_are_hidden_until_asked() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let member = Member::start(&[]).await?;
    let hides_the_secret = async || {
        let shown = page.eval("document.body.textContent").await?.to_string();
        assert!(!shown.contains("hunter") && !shown.contains("aHVudGVy"), "{shown}");
        Outcome::Ok(())
    };
    page.open(&member.url, "live").await?;
    page.sees("main", "Watching").await?;
    member.put("map", object("ConfigMap", "before")).await?;
    member.put("map", object("ConfigMap", "after")).await?;
    member.put("sealed", b"k8s:enc:aescbc:v1:key1:\x80\x81").await?;
    member.put("json", r#"{"kind":"Secret","apiVersion":"v1","data":{"word":"aHVudGVyMg=="}}"#).await?;
    member.put("secret", object("Secret", "hunter1")).await?;
    member.put("secret", object("Secret", "hunter2")).await?;
    page.sees(".feed", "rev 7").await?;
    page.click("Secret, 43 B").await?;
    page.sees(".feed .value", "name: db").await?;
    hides_the_secret().await?;

    page.click("secret").await?;
    page.sees(".detail .value", "kind: Secret").await?;
    assert_eq!(page.text(".segments").await?, "YAML");
    hides_the_secret().await?;
    page.click("Show the data").await?;
    page.sees(".value", "word: aHVudGVyMg==").await?;
    page.click("History").await?;
    page.sees(".detail", "Version 1").await?;
    page.sees("ins", "kind: Secret").await?;
    hides_the_secret().await?;
    page.click("Show the data").await?;
    page.sees("ins", "word: aHVudGVy").await?;
    page.click("json").await?;
    page.sees(".detail", "Show the data").await?;
    hides_the_secret().await?;

    page.click("sealed").await?;
    page.sees(".detail .banner", "ncrypted").await?;
    page.click("map").await?;
    page.sees(".value", "word: after").await?;
    page.click("Download").await?;
    assert!(page.downloaded("value.yaml").await?.starts_with(b"apiVersion: v1\ndata:\n  word: after\n"));
    page.click("Hex").await?;
    page.click("Download").await?;
    assert_eq!(page.downloaded("value").await?, object("ConfigMap", "after"));
    page.click("History").await?;
    page.sees("del, ins", "word: before word: after").await?;
    page.click("Edit").await?;
    page.sees("dialog", "Use kubectl edit").await?;
    assert_eq!(page.eval("document.querySelectorAll('textarea').length").await?, 0);
    Ok(())
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_custom_resource_in_json_is_an_object_too() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let member = Member::start(&[]).await?;
    page.open(&member.url, "live").await?;
    page.sees("main", "Watching").await?;
    for size in [1, 2] {
        let thing = format!(r#"{{"apiVersion":"a/v1","kind":"Thing","metadata":{{}},"size":{size}}}"#);
        member.put("thing", thing).await?;
    }
    page.sees(".feed", "rev 3").await?;
    page.click("Thing, 59 B").await?;
    page.sees(".feed .value", "size: 2").await?;
    page.click("thing").await?;
    page.sees(".detail .value", "kind: Thing").await?;
    page.click("History").await?;
    page.sees("del, ins", "size: 1 size: 2").await?;
    page.click("Rename").await?;
    page.sees("dialog", "hold their own name").await?;
    page.click("Cancel").await?;
    page.click("Edit").await?;
    page.sees("dialog", "Use kubectl edit").await
}
