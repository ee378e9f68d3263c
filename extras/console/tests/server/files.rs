//! Files that are not plain exports: etcdctl reads them, however they are saved, and the console points to it.

use crate::console::{
    Outcome,
    browser::Browser,
    member::Member,
    samples::{self, Reading},
    tools::{Etcdctl, Page, Tool},
};

#[tokio::test]
#[ignore = "full tier"]
async fn etcdctl_reads_the_samples() -> Outcome {
    let member = Member::start(&["--unsafe-no-fsync"]).await?;
    let etcdctl = Etcdctl::new(&member);
    for sample in samples::foreign().into_iter().chain(samples::doubtful()) {
        let flags = if sample.base64.is_empty() { vec![] } else { vec!["--base64", sample.base64] };
        let mut readings = Vec::new();
        for file in sample.saved() {
            readings.push(etcdctl.read_with(&file, &flags).await?);
        }
        sample.judge(&readings)?;
    }
    Ok(())
}

#[tokio::test]
#[ignore = "full tier"]
async fn the_console_names_etcdctl_for_other_formats() -> Outcome {
    let Some(browser) = Browser::start().await? else { return Ok(()) };
    let member = Member::start(&[]).await?;
    let page = Page::open(browser, &member).await?;
    let files: Vec<_> = samples::foreign().into_iter().map(|sample| sample.text.into_bytes()).collect();
    for (file, Reading { pairs, message }) in files.iter().zip(page.read(&files).await?) {
        assert!(
            pairs.is_none() && message.contains("use etcdctl import"),
            "{}: {message}",
            file.escape_ascii()
        );
    }
    Ok(())
}
