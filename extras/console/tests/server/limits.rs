//! What the page does at a limit, and how it shows the load of users.

use crate::console::{Outcome, browser::Browser, member::Member};

#[tokio::test]
#[ignore = "full tier"]
async fn a_limit_is_explained_and_only_slows_a_copy() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let mut member = Member::start(&["--bcrypt-cost=4", "--max-txn-ops=2"]).await?;
    for key in ["mine/a/1", "mine/a/2", "mine/a/3"] {
        member.put(key, vec![b'x'; 2000]).await?;
    }
    member.enable_auth().await?;
    page.open(&member.url, "keys").await?;
    page.log_in("anna", "p").await?;
    page.sees(".tree", "mine/").await?;
    member.put("/oxetcd/limits/requests/anna", "0").await?;
    page.sees(".banner", r#"The user "anna" is suspended. An administrator can"#).await?;
    page.open(&member.url, "keys?key=mine/a/1").await?;
    page.sees(".detail .problem", "is suspended").await?;
    member.delete("/oxetcd/limits/requests/anna").await?;
    page.sees(".value", "xxx").await?;
    page.sees_no("body", "suspended").await?;

    // The first transaction takes four seconds' worth, so the member refuses the second one for a while.
    member.put("/oxetcd/limits/write-bytes/anna", "1000").await?;
    page.open(&member.url, "keys?folder=mine/a/").await?;
    page.sees(".sizes", "Keys 3").await?;
    page.click("Copy").await?;
    page.submit(&[("New prefix", "mine/b/")]).await?;
    page.sees("dialog", "New 3").await?;
    page.submit(&[]).await?;
    page.sees(".detail", "Copied 3 keys.").await?;

    member.delete("/oxetcd/limits/write-bytes/anna").await?;
    member.put("/oxetcd/limits/leases/anna", "0").await?;
    page.click("Leases").await?;
    page.click("New lease").await?;
    page.submit(&[("Lifetime in seconds", "9000")]).await?;
    page.sees("dialog .problem", r#"The user "anna" has reached its limit of 0 leases."#).await
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_tenant_renames_within_a_full_prefix_and_imports_only_what_fits() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let mut member = Member::start(&["--bcrypt-cost=4"]).await?;
    member.put("mine/a/1", "").await?;
    member.enable_auth().await?;
    member.put("/oxetcd/limits/keys/mine/", "1").await?;
    member.put("/oxetcd/limits/leases/anna", "0").await?;
    page.open(&member.url, "keys?folder=mine/a/").await?;
    page.log_in("anna", "p").await?;
    page.click("Rename").await?;
    page.submit(&[("New prefix", "mine/b/")]).await?;
    page.sees("dialog", "New 1").await?;
    page.submit(&[]).await?;
    page.sees(".detail", "Renamed 1 key.").await?;

    page.click("Import").await?;
    page.upload("File", br#"{"key":"mine/b/1","value":"new","lease":"7","ttl":9000}"#).await?;
    page.submit(&[]).await?;
    page.click("Replace them").await?;
    page.submit(&[]).await?;
    page.sees("dialog .problem", r#"The user "anna" has a limit of 0 leases, but the plan needs 1."#).await?;
    assert_eq!(member.get("mine/b/1").await?, Some(Vec::new()));
    Ok(())
}

#[tokio::test]
#[ignore = "full tier"]
async fn clients_shows_no_rate_before_it_has_measured_one() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let member = Member::start(&[]).await?;
    let record = "window.first ??= document.querySelector('main').innerText.match(/Limits[^]*/)?.[0]";
    page.open(&member.url, "live").await?;
    page.sees("main", "Watching").await?;
    page.eval(&format!("void new MutationObserver(() => ({record})).observe(document.body, {{childList: true, subtree: true}})")).await?;
    page.click("Clients").await?;
    page.sees("main", "Requests/s").await?;
    page.holds("first.includes('Measuring the rates')").await?;
    page.sees("main", "This page shows the member default.").await
}
