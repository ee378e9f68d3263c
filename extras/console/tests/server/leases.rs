//! Finding, granting and renewing leases, and the leases of edited keys.

use crate::console::{
    Outcome,
    browser::{Browser, eventually},
    member::Member,
};
use etcd_client::{LeaseGrantOptions, PutOptions};

/// Checks that `action` renews a lease.
async fn renews(member: &Member, action: impl AsyncFnOnce() -> Outcome) -> Outcome {
    let renewals = || member.server.scrape().get("etcd_debugging_lease_renewed_total");
    let before = renewals();
    action().await?;
    eventually(async || if renewals() > before { Ok(()) } else { Err("nothing was renewed".into()) }).await
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_lease_is_granted_shared_and_renewed() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let mut member = Member::start(&[]).await?;
    page.open(&member.url, "leases").await?;
    page.dialog("New lease", &[("Lifetime in seconds", "9000")]).await?;
    let id = member.client.leases().await?.leases()[0].id();
    page.sees("table", &format!("{id:x}")).await?;
    renews(&member, async || page.click("Renew").await).await?;

    member.client.put("other", "", Some(PutOptions::new().with_lease(id))).await?;
    page.click("Keys").await?;
    page.click("New key").await?;
    page.submit(&[("Key", "a"), ("Value", "1"), ("Or an existing lease", "abc")]).await?;
    page.sees("dialog .problem", "No lease has the ID abc.").await?;
    page.submit(&[("Or an existing lease", &format!("{id:x}"))]).await?;
    page.sees(".value", "1").await?;
    assert_eq!(member.lease_of("a").await?, Some(id));

    renews(&member, async || page.dialog("Edit", &[("Value", "2"), ("Lifetime in seconds", "9000")]).await)
        .await?;
    assert_eq!((member.get("a").await?, member.lease_of("a").await?), (Some("2".into()), Some(id)));
    page.sees(".value", "2").await?;
    page.click("Edit").await?;
    page.submit(&[("Lifetime in seconds", "8000")]).await?;
    page.sees("dialog .problem", "Other keys share the lease").await?;
    assert_eq!(member.client.leases().await?.leases().len(), 1);
    page.click("Move it to a new lease").await?;
    page.sees("dl", "Version 3").await?;
    let moved = member.lease_of("a").await?.ok_or("no key")?;
    assert_eq!(member.client.lease_time_to_live(moved, None).await?.granted_ttl(), 8000);
    assert_eq!(member.lease_of("other").await?, Some(id));
    Ok(())
}

#[tokio::test]
#[ignore = "full tier"]
async fn leases_and_locks_are_found_among_many() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let mut member = Member::start(&["--unsafe-no-fsync"]).await?;
    let ids = 100..130;
    for id in ids.clone() {
        member.client.lease_grant(9000, Some(LeaseGrantOptions::new().with_id(id))).await?;
    }
    member.put_leased("job/3de", "", 0x3de).await?;
    page.open(&member.url, "leases").await?;
    page.sees("table", "job 3de empty").await?;
    page.sees("main", "25 of 31").await?;
    page.click("Next").await?;
    page.sees("main", "6 of 31").await?;
    for id in ids.skip(1) {
        member.client.lease_revoke(id).await?;
    }
    page.sees("main", "2 of 2").await?;
    for query in [" 3de ", "3DE", "0x3de", "990"] {
        page.fill("Find", "nothing\n").await?;
        page.sees("main", "No lease has this ID.").await?;
        page.fill("Find", &format!("{query}\n")).await?;
        page.sees("table", "job/3de").await?;
    }
    page.dialog("Revoke", &[]).await?;
    assert!(!page.text("main").await?.contains("Revoke"));
    Ok(())
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_user_who_may_not_list_leases_finds_its_own() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let mut member = Member::start(&["--bcrypt-cost=4"]).await?;
    member.put_leased("mine/job/a1", "", 0xa1).await?;
    member.put_leased("theirs/job/b2", "", 0xb2).await?;
    member.enable_auth().await?;
    page.open(&member.url, "leases").await?;
    page.log_in("anna", "p").await?;
    page.sees("table", "mine/job a1 empty").await?;
    page.sees("main", "This page shows those of the keys that you may read.").await?;
    assert!(!page.text("main").await?.contains("b2"));

    // A key links to its lease.
    page.click("mine/job/a1").await?;
    page.sees("dl", "Lease a1").await?;
    page.eval("document.querySelector('dl a').click()").await?;
    page.sees("table", "mine/job/a1 Renew Revoke").await
}
