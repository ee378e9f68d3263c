//! Operates the console.

use super::{Target, Tool, Verdict, ZONE};
use crate::console::{
    Outcome,
    browser::{Browser, eventually},
    member::Member,
    samples::{Pair, Reading},
};
use serde_json::json;

pub(crate) struct Page {
    browser: Browser,
    url: String,
}

impl Page {
    pub(crate) async fn open(browser: Browser, member: &Member) -> Outcome<Page> {
        browser.devtools("Emulation.setTimezoneOverride", json!({ "timezoneId": ZONE })).await?;
        browser.open(&member.url, "keys").await?;
        Ok(Page { browser, url: member.url.clone() })
    }

    /// Opens a folder afresh, without the report of an earlier action. Revision 0 is now.
    async fn open_folder(&self, prefix: &str, revision: i64) -> Outcome {
        self.browser.open(&self.url, "keys").await?;
        self.browser.sees(".detail", "Pick a key").await?;
        self.browser.open(&self.url, &format!("keys?folder={prefix}&revision={revision}")).await?;
        self.browser.sees(".detail", "Export").await
    }

    /// Submits the open dialog, and waits until `success` matches or the dialog refuses. That cancels it.
    async fn submit(&self, success: &str) -> Outcome<Verdict> {
        self.browser.submit(&[]).await?;
        self.browser.holds(&format!("!!document.querySelector('{success}, dialog .problem')")).await?;
        let refusal = self.browser.text("dialog .problem").await?;
        if refusal.is_empty() {
            return Ok(Ok(()));
        }
        self.browser.click("Cancel").await?;
        Ok(Err(refusal))
    }
}

/// Matches once a preview has been read.
const PREVIEW: &str = "dialog.wide dl";
/// Matches once an action on a folder has succeeded.
const REPORT: &str = ".detail .banner.good";

impl Tool for Page {
    const HAS_DATE_PICKER: bool = true;

    /// Calls the dialog's parser directly, because hundreds of dialogs would take minutes.
    async fn read(&self, files: &[Vec<u8>]) -> Outcome<Vec<Reading>> {
        const READ: &str = r#"
            const [json, done] = arguments;
            const codes = (text) => Array.from(text, (byte) => byte.charCodeAt(0));
            const read = (bytes) => import(new URL("folders/reader.js", location))
              .then(({ readFile }) => readFile(new Uint8Array(bytes), 100))
              .then(({ records, remark }) => [records.map(({ key, value }) => [codes(key), codes(value)]), remark])
              .catch((error) => [null, error.message]);
            Promise.all(JSON.parse(json).map(read)).then((readings) => done(JSON.stringify(readings)));"#;
        // One call, and JSON in strings: WebDriver is slow to pass long arrays.
        let result =
            self.browser.client.execute_async(READ, vec![json!(serde_json::to_string(files)?)]).await?;
        let readings: Vec<(Option<Vec<Pair>>, String)> =
            serde_json::from_str(result.as_str().ok_or("no string")?)?;
        Ok(readings.into_iter().map(|(pairs, message)| Reading { pairs, message }).collect())
    }

    async fn export(&self, prefix: &str) -> Outcome<String> {
        self.open_folder(prefix, 0).await?;
        self.browser.dialog("Export", &[]).await?;
        // The file's name depends on the prefix and the revision, so this takes the only export that there is.
        eventually(async || {
            let mut paths = std::fs::read_dir(self.browser.dir.path())?.flatten().map(|entry| entry.path());
            let path =
                paths.find(|path| path.extension().is_some_and(|its| its == "jsonl")).ok_or("no file")?;
            let file = std::fs::read_to_string(&path)?;
            if file.is_empty() {
                return Err("the browser has only reserved the name".into());
            }
            std::fs::remove_file(path)?;
            Ok(file)
        })
        .await
    }

    async fn import(&self, file: &str, folder: &str, overwrites: bool) -> Outcome<Verdict> {
        self.open_folder(folder, 0).await?;
        self.browser.click("Import").await?;
        self.browser.upload("File", file.as_bytes()).await?;
        self.browser.sees("dialog", "The file has").await?;
        if let Err(refusal) = self.submit(PREVIEW).await? {
            return Ok(Err(refusal));
        }
        if overwrites && self.browser.text("dialog").await?.contains("stored with another value") {
            self.browser.click("Replace them").await?;
        }
        self.submit(REPORT).await
    }

    async fn roll_back(&self, prefix: &str, target: Target<'_>) -> Outcome<Verdict> {
        match target {
            Target::Revision(revision) => {
                self.open_folder(prefix, revision).await?;
                if !self.browser.text(".detail button").await?.contains("Restore") {
                    return Ok(Err("no button is offered".to_owned()));
                }
                self.browser.click("Restore").await?;
            }
            Target::Time(time) => {
                self.open_folder(prefix, 0).await?;
                self.browser.click("History").await?;
                self.browser.click("Restore to a time").await?;
                self.browser
                    .eval(&format!("document.querySelector('dialog input').value = {time:?}"))
                    .await?;
                if self.browser.eval("document.querySelector('dialog input').validity.valid").await? == false
                {
                    self.browser.click("Cancel").await?;
                    return Ok(Err("the field takes no such time".to_owned()));
                }
                if let Err(refusal) = self.submit(PREVIEW).await? {
                    return Ok(Err(refusal));
                }
            }
        }
        self.submit(REPORT).await
    }

    async fn shown_time(&self, prefix: &str, revision: i64) -> Outcome<Option<String>> {
        self.open_folder(prefix, 0).await?;
        self.browser.click("History").await?;
        self.browser.sees(".changes tr:first-child [data-label=Revision]", &revision.to_string()).await?;
        let time = self.browser.text(".changes tr:first-child time").await?;
        Ok((time != "unknown").then_some(time))
    }

    async fn log_in(&mut self) -> Outcome {
        self.browser.log_in("root", "p").await?;
        self.browser.click("Clients").await
    }

    async fn ranking(&self) -> Outcome<Vec<String>> {
        let names = self.browser.text("tr:has([data-label='Requests/s']) [data-label=User]").await?;
        Ok(names.split(' ').map(str::to_owned).collect())
    }
}
