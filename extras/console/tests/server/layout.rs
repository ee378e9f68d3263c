//! Where text breaks: at the end of a line, and between the parts of a long value.

use crate::console::{Outcome, browser::Browser, member::Member};
use etcd_client::Permission;
use serde_json::json;

/// Checks that the text of each element that matches `css` is on one line, and inside the window.
async fn is_unbroken(page: &Browser, css: &str) -> Outcome {
    let broken = format!(
        "Array.from(document.querySelectorAll({css:?})).filter((element) => {{
          const range = document.createRange();
          range.selectNodeContents(element);
          return range.getClientRects().length > 1 || range.getBoundingClientRect().right > innerWidth;
        }}).map((element) => element.textContent)"
    );
    assert_eq!(page.eval(&broken).await?, json!([]));
    Ok(())
}

#[tokio::test]
#[ignore = "full tier"]
async fn words_and_characters_are_not_split() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let mut member = Member::start(&[]).await?;
    member.client.role_add("deployments").await?;
    member.client.role_grant_permission("deployments", Permission::read("/long".repeat(60))).await?;
    page.open(&member.url, "users").await?;
    page.sees("table", "deployments read on key /long").await?;
    for width in [412, 320, 1280] {
        let screen = json!({ "width": width, "height": 800, "deviceScaleFactor": 1, "mobile": false });
        page.devtools("Emulation.setDeviceMetricsOverride", screen).await?;
        page.holds(&format!("innerWidth === {width}")).await?;
        is_unbroken(&page, "nav a, .account").await?;
    }

    // A part has 16,384 UTF-16 units of text, or as many bytes of a binary value.
    for (key, first, character) in [("text", "x", "😀"), ("accent", "x", "e\u{301}"), ("binary", "\0", "é")]
    {
        member.put(key, format!("{first}{}{character}!", "x".repeat(16_382))).await?;
        page.open(&member.url, &format!("keys?key={key}")).await?;
        page.sees("h1", key).await?;
        page.click("Text").await?;
        page.sees(".detail", "Part 1 of 2").await?;
        assert_eq!(page.eval("document.querySelector('.value').textContent.slice(-2)").await?, "xx");
        page.click("Next").await?;
        assert_eq!(page.text(".value").await?, format!("{character}!"));
    }
    Ok(())
}
