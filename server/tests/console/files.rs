//! The console's parser and etcdctl's read one set of files alike, however those are saved.

use crate::console::{
    Outcome,
    browser::Browser,
    member::Member,
    samples::{self, Expected, Sample},
};
use serde_json::json;
use std::process::Command;

/// The result of parsing a file.
#[derive(Debug)]
struct Reading {
    /// `KEY=VALUE` of each key, sorted, as ASCII with escapes. `None` if the file was refused.
    pairs: Option<Vec<String>>,
    /// The parser's warnings or error.
    message: String,
}

fn pair(key: &[u8], value: &[u8]) -> String {
    format!("{}={}", key.escape_ascii(), value.escape_ascii())
}

/// A text as Unix, PowerShell 7, Notepad and Windows PowerShell save it.
fn saved(text: &str) -> [Vec<u8>; 4] {
    let windows = format!("{}\r\n", text.replace('\n', "\r\n"));
    let marked = format!("\u{feff}{windows}");
    let utf16 = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
    [text.into(), windows.into(), marked.into(), utf16]
}

/// `way` is an index into [`saved`].
#[track_caller]
fn judge(Sample { text, base64, expected }: &Sample, way: usize, reading: &Reading) {
    let (pairs, words) = match *expected {
        Expected::Read(pairs) => (Some(pairs), &[][..]),
        Expected::Warned(pairs, words) => (Some(pairs), words),
        Expected::Refused(words) => (None, words),
    };
    let pairs = pairs.map(|pairs| pairs.iter().map(|(key, value)| pair(key.as_bytes(), value)).collect());
    let message = reading.message.to_lowercase();
    assert!(
        reading.pairs == pairs
            && message.is_empty() == words.is_empty()
            && words.iter().all(|word| message.contains(word)),
        "{text:.600}\nsaved in way {way}, with base64 {base64:?}, should give {pairs:?} and {words:?}, but gives {reading:?}"
    );
}

#[tokio::test]
#[ignore = "full tier"]
async fn etcdctl_reads_the_samples() -> Outcome {
    let member = Member::start(&["--unsafe-no-fsync"]).await?;
    let program = oxetcd_testkit::beside("oxetcd-cli", "etcdctl");
    let path = member.dir.path().join("file");
    for (at, sample) in samples::all().iter().enumerate() {
        for (way, file) in saved(&sample.text).iter().enumerate() {
            std::fs::write(&path, file)?;
            let prefix = format!("{at}.{way}:");
            let mut import = Command::new(&program);
            import.args(["--command-timeout=100s", "--endpoints", &member.url, "import"]).arg(&path);
            import.args(["--leases=drop", "--prefix=", "--dest-prefix", &prefix]);
            import.args((!sample.base64.is_empty()).then(|| format!("--base64={}", sample.base64)));
            let output = import.output()?;
            let stored = member.folder(&prefix).await?;
            assert!(output.status.success() || stored.is_empty(), "{}", sample.text);
            let pairs = stored.iter().map(|(key, value)| pair(key, value)).collect();
            let message = String::from_utf8(output.stderr)?;
            judge(sample, way, &Reading { pairs: output.status.success().then_some(pairs), message });
        }
    }
    Ok(())
}

#[tokio::test]
#[ignore = "full tier"]
async fn console_parses_sample_import_files() -> Outcome {
    const READ: &str = r#"
        const [json, base64, done] = arguments;
        const codes = (text) => Array.from(text, (byte) => byte.charCodeAt(0));
        const read = (bytes) => import(new URL("folders/reader.js", location))
          .then(({ readFile }) => readFile(new Uint8Array(bytes), base64, 100))
          .then(({ records, remark }) => [records.map(({ key, value }) => [codes(key), codes(value)]), remark])
          .catch((error) => [null, error.message]);
        Promise.all(JSON.parse(json).map(read)).then((readings) => done(JSON.stringify(readings)));"#;
    type Pairs = Vec<(Vec<u8>, Vec<u8>)>;
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let member = Member::start(&[]).await?;
    page.open(&member.url, "keys").await?;
    for sample in samples::all() {
        // One call, and JSON in strings: WebDriver is slow to pass long arrays.
        let files = serde_json::to_string(&saved(&sample.text))?;
        let result = page.client.execute_async(READ, vec![json!(files), json!(sample.base64)]).await?;
        let readings: [(Option<Pairs>, String); 4] =
            serde_json::from_str(result.as_str().ok_or("no string")?)?;
        for (way, (records, message)) in readings.into_iter().enumerate() {
            let pairs = records.map(|mut records| {
                records.sort();
                records.iter().map(|(key, value)| pair(key, value)).collect()
            });
            judge(&sample, way, &Reading { pairs, message });
        }
    }
    Ok(())
}

#[tokio::test]
#[ignore = "full tier"]
async fn import_dialog_asks_for_encoding_and_refuses_rounded_lease_id() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let member = Member::start(&[]).await?;
    member.put_leased("other", "", 7_587_869_785_207_165_000).await?;
    page.open(&member.url, "keys?folder=").await?;
    page.click("Import").await?;
    page.upload("File", br#"{"key":"YQ==","value":"MQ==","lease":7587869785207165000}"#).await?;
    page.submit(&[]).await?;
    page.sees("dialog .problem", "which are base64").await?;
    page.click("both").await?;
    page.sees("dialog .banner", "rounded").await?;
    page.click("Preview").await?;
    page.click("Write them without a lease").await?;
    page.submit(&[]).await?;
    page.sees(".detail", "Imported 1 key.").await?;
    assert_eq!((member.get("a").await?, member.lease_of("a").await?), (Some("1".into()), Some(0)));
    Ok(())
}
