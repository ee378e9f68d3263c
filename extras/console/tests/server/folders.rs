//! Folders: sizes, export and import, copy, rename, delete, and undoing a deletion.

use crate::console::{Outcome, browser::Browser, member::Member};

/// Opens the preview of a file.
async fn preview_import(page: &Browser, file: &[u8]) -> Outcome {
    page.click("Import").await?;
    page.upload("File", file).await?;
    page.sees("dialog", "The file has").await?;
    page.click("Preview").await?;
    page.sees("dialog", "Unchanged").await
}

#[tokio::test]
#[ignore = "full tier"]
async fn an_export_is_imported_byte_for_byte() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let mut member = Member::start(&[]).await?;
    member.put("a/text", "\u{feff}é\"\\\r\n\t").await?;
    member.put(b"a/\xff", b"\0\x01").await?;
    member.put("a/sub/empty", "").await?;
    member.put_leased("a/lock", "held", 0x7fff_ffff_ffff_fff1).await?;
    member.put("a0", "outside").await?;
    page.open(&member.url, "keys").await?;
    page.click("Open folder a/").await?;
    page.sees(".sizes", "Keys 4 Keys and values 42 B").await?;
    page.sees(".sizes", "Keys in no subfolder 3 31 B sub/ 1 11 B Largest keys Key Size text 16 B").await?;
    page.dialog("Export", &[]).await?;
    let file = String::from_utf8(page.downloaded("a-6.jsonl").await?)?;
    let (start, rest) = file.split_once(r#""ttl":"#).ok_or("no ttl")?;
    let (ttl, end) = rest.split_once("}\n").ok_or("no line end")?;
    assert!((1..=9000).contains(&ttl.parse::<i64>()?));
    let first = r#"{"format":"oxetcd-export","version":1,"revision":6,"prefix":"a/"}"#;
    assert_eq!(
        start,
        format!("{first}\n{}", r#"{"key":"a/lock","value":"held","lease":"7ffffffffffffff1","#)
    );
    let others = [
        r#"{"key":"a/sub/empty","value":""}"#,
        "{\"key\":\"a/text\",\"value\":\"\u{feff}é\\\"\\\\\\r\\n\\t\"}",
        r#"{"key_base64":"YS//","value_base64":"AAE="}"#,
        "{\"end\":true,\"count\":4}\n",
    ];
    assert_eq!(end, others.join("\n"));

    let original = member.folder("a/").await?;
    member.put("b/text", "theirs").await?;
    page.open(&member.url, "keys?folder=b/").await?;
    page.sees("h1", "b/").await?;
    let windows = format!("\u{feff}{}", file.replace('\n', "\r\n"));
    let windows: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    preview_import(&page, &windows).await?;
    page.sees("dialog", "New 3 Different 1 Unchanged 0").await?;
    page.submit(&[]).await?;
    page.sees(".detail", "Imported 3 keys. Left out 1 key.").await?;
    assert_eq!(member.get("b/text").await?, Some("theirs".into()));
    assert_eq!(member.lease_of("b/lock").await?, Some(0x7fff_ffff_ffff_fff1));

    member.client.lease_revoke(0x7fff_ffff_ffff_fff1).await?;
    preview_import(&page, file.as_bytes()).await?;
    page.sees("dialog", "1 key whose lease does not exist").await?;
    page.click("Replace them").await?;
    page.submit(&[]).await?;
    page.sees(".detail", "Imported 2 keys.").await?;
    assert_eq!(member.folder("b/").await?, original);
    assert_eq!(member.lease_of("b/lock").await?, Some(0x7fff_ffff_ffff_fff1));
    Ok(())
}

#[tokio::test]
#[ignore = "full tier"]
async fn bad_files_change_nothing() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let member = Member::start(&["--max-request-bytes=1000"]).await?;
    page.open(&member.url, "keys?folder=").await?;
    page.click("Import").await?;
    let good = r#"{"key":"a","value":"1"}"#;
    for (second, error) in [
        (&br#"{"key":"b","value":"#[..], "Line 2: "),
        (br#"{"key":"b","vaule":""}"#, r#"Line 2: the field "vaule" is unknown"#),
        (br#"{"key":"b","value":"\ud800"}"#, r#"Line 2: "value" is not a string of valid text"#),
        (b"{\"key\":\"b\",\"value\":\"\xe9\"}", "Line 2: the text is not valid UTF-8"),
        (good.as_bytes(), "Line 2: the key a is in the file twice"),
        (br#"{"header":{},"kvs":[{"key":"ZQ=="}]}"#, "For other files, use etcdctl import."),
    ] {
        page.upload("File", &[good.as_bytes(), second].join(&b'\n')).await?;
        page.submit(&[]).await?;
        page.sees("dialog .problem", error).await?;
    }
    page.upload("File", format!("{{\"format\":\"oxetcd-export\",\"version\":1}}\n{good}\n").as_bytes())
        .await?;
    page.submit(&[]).await?;
    page.sees("dialog .problem", "Line 2: the file is cut off").await?;
    page.upload("File", b"\r\n").await?;
    page.submit(&[]).await?;
    page.sees("dialog .problem", "The file is empty").await?;
    page.click("Cancel").await?;
    preview_import(&page, format!("{good}\n{{\"key\":\"z\",\"value\":\"{:2000}\"}}", "").as_bytes()).await?;
    page.submit(&[]).await?;
    page.sees("dialog .problem", "Stopped before z, with 0 of 2 keys done").await?;
    page.click("Cancel").await?;
    assert_eq!(member.folder("").await?, []);
    Ok(())
}

#[tokio::test]
#[ignore = "full tier"]
async fn import_detects_lease_only_differences() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let member = Member::start(&[]).await?;
    member.put_leased("config", "v", 7).await?;
    member.put("lock", "v").await?;
    member.put_leased("moved", "v", 8).await?;
    page.open(&member.url, "keys?folder=").await?;
    let leased = |key| serde_json::json!({"key": key, "value": "v", "lease": "7", "ttl": 9000});
    // Ended as by `copy` on Windows.
    let file =
        format!("{{\"key\":\"config\",\"value\":\"v\"}}\n{}\n{}\n\x1a", leased("lock"), leased("moved"));
    preview_import(&page, file.as_bytes()).await?;
    page.sees("dialog", "New 0 Different 2 Unchanged 1").await?;
    page.sees("dialog", "Only the lease differs").await?;
    page.click("Replace them").await?;
    page.sees("dialog", "1 key with a lease will become permanent").await?;
    page.submit(&[]).await?;
    page.sees(".detail", "Imported 2 keys.").await?;
    for (key, lease) in [("config", 0), ("lock", 7), ("moved", 8)] {
        assert_eq!(member.lease_of(key).await?, Some(lease), "{key}");
    }
    Ok(())
}

#[tokio::test]
#[ignore = "full tier"]
async fn folders_move_in_batches_and_lose_no_concurrent_write() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let member = Member::start(&["--max-txn-ops=10"]).await?;
    member.put_leased("a/00", "old", 7).await?;
    for n in 1..40 {
        member.put(format!("a/{n:02}"), "old").await?;
    }
    page.open(&member.url, "keys?folder=a/").await?;
    page.click("Rename").await?;
    page.submit(&[("New prefix", "b/")]).await?;
    page.sees("dialog", "New 40").await?;
    member.put("a/22", "new").await?;
    let all = member.folder("a/").await?;
    page.submit(&[]).await?;
    page.sees("dialog .problem", "since the preview. Stopped before b/20, with 20 of 40 keys done.").await?;
    assert_eq!([member.folder("b/").await?, member.folder("a/").await?].concat(), all);
    page.click("Preview again").await?;
    page.sees("dialog", "New 20").await?;
    member.put("a/late", "").await?;
    page.submit(&[]).await?;
    page.sees(".detail", "Renamed 20 keys. a/ still has 1 key.").await?;
    assert_eq!(member.folder("b/").await?, all);

    page.click("Copy").await?;
    page.submit(&[("New prefix", "c/")]).await?;
    page.sees("dialog", "New 40").await?;
    member.put("c/00", "theirs").await?;
    page.submit(&[]).await?;
    page.click("Preview again").await?;
    page.sees("dialog", "New 39 Different 1").await?;
    page.click("Replace them").await?;
    page.submit(&[]).await?;
    page.sees(".detail", "Copied 40 keys.").await?;
    assert_eq!((member.folder("c/").await?, member.lease_of("c/00").await?), (all, Some(7)));
    Ok(())
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_deleted_folder_is_found_and_restored() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let member = Member::start(&[]).await?;
    member.put("a/gone", "compacted").await?;
    member.client.kv_client().delete("a/gone", None).await?;
    member.put_leased("a/lock", "held", 7).await?;
    member.put("a0", "outside").await?;
    member.client.kv_client().compact(5, None).await?;
    page.open(&member.url, "keys?folder=a/").await?;
    page.click("Delete").await?;
    page.sees("dialog", "Keys 1").await?;
    member.put("a/unseen", "new").await?;
    let all = member.folder("a").await?;
    page.submit(&[]).await?;
    page.sees("dialog .problem", "Nothing was deleted").await?;
    page.click("Preview again").await?;
    page.sees("dialog", "a/unseen").await?;
    page.submit(&[]).await?;
    page.sees(".detail", "Deleted 2 keys at revision 7.").await?;
    assert_eq!(member.folder("a").await?.len(), 1);
    page.click("Recently deleted").await?;
    page.sees(".detail", "Older history was compacted").await?;
    page.sees(".changes", "7 deleted a/lock deleted a/unseen").await?;
    page.dialog("Restore 2 keys", &[]).await?;
    assert_eq!((member.folder("a").await?, member.lease_of("a/lock").await?), (all, Some(7)));
    Ok(())
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_folders_name_keeps_its_separator_and_its_script() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let member = Member::start(&[]).await?;
    member.put("/store/a", "1").await?;
    page.open(&member.url, "keys?folder=/store/").await?;
    page.click("Rename").await?;
    page.submit(&[("New prefix", "/市场")]).await?;
    page.sees("dialog", "New 1").await?;
    page.submit(&[]).await?;
    page.sees(".detail", "Renamed 1 key.").await?;
    assert_eq!(member.folder("").await?, [("/市场/a".into(), "1".into())]);
    page.dialog("Export", &[]).await?;
    page.downloaded("市场-3.jsonl").await.map(drop)
}

#[tokio::test]
#[ignore = "full tier"]
async fn an_import_asks_for_a_prefix_that_it_cannot_tell() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let member = Member::start(&[]).await?;
    let line = r#"{"key":"/c2/a","value":"1"}"#;
    let export = |prefix| {
        format!(
            "{{\"format\":\"oxetcd-export\",\"version\":1,\"prefix\":\"{prefix}\"}}\n{line}\n{{\"end\":true}}"
        )
    };
    page.open(&member.url, "keys?folder=/c1/").await?;
    // With each of these files, the key would otherwise become `/c1//c2/a` or `/c1//a`.
    for file in [export(""), export("/c2"), line.to_owned()] {
        page.click("Import").await?;
        page.upload("File", file.as_bytes()).await?;
        page.sees("dialog", "The file has 1 key.").await?;
        page.submit(&[]).await?;
        page.sees("dialog .problem", "Enter the prefix to replace").await?;
        assert_eq!(page.text("dialog").await?.contains("read as text"), file == line);
        page.submit(&[("Replace the prefix", "/c2/")]).await?;
        page.sees("dialog .sample", "Value /c1/a new").await?;
        page.click("Cancel").await?;
    }
    Ok(())
}

#[tokio::test]
#[ignore = "full tier"]
async fn actions_on_no_keys_report_no_success() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let member = Member::start(&[]).await?;
    page.open(&member.url, "keys?folder=a/").await?;
    page.click("Rename").await?;
    page.submit(&[("New prefix", "b/")]).await?;
    page.sees("dialog .problem", "There are no keys to write.").await?;
    page.click("Cancel").await?;
    page.click("Delete").await?;
    page.sees("dialog .problem", "The folder has no keys to delete.").await?;

    member.put("a/only", "").await?;
    page.submit(&[]).await?;
    page.sees("dialog", "This is a new preview.").await?;
    member.delete("a/only").await?;
    page.submit(&[]).await?;
    page.sees("dialog .problem", "Another client has deleted the keys").await?;
    page.click("Cancel").await?;

    page.click("Recently deleted").await?;
    page.click("Undo revision 3").await?;
    page.sees("dialog", "Restore the value of revision 2? a/only").await
}
