//! Many keys: what the page asks for, and what that costs other clients.

use crate::{
    console::{
        Outcome,
        browser::Browser,
        member::{Member, free_url},
    },
    support::Server,
};
use etcd_client::{Txn, TxnOp};
use futures::{StreamExt, TryStreamExt, stream};
use rustix::process::setpriority_pgrp;
use std::{
    process::Command,
    time::{Duration, Instant},
};

/// Puts half of the keys into `/flat/`, and the others into 40 folders below `/nested/`.
async fn load(member: &Member, keys: usize) -> Outcome {
    let name =
        |n: usize| if n < keys / 2 { format!("/flat/{n:06}") } else { format!("/nested/{:02}/{n}", n % 40) };
    let batches = (0..keys).step_by(125).map(async |first| {
        let puts: Vec<_> =
            (first..keys.min(first + 125)).map(|n| TxnOp::put(name(n), "value", None)).collect();
        member.client.kv_client().txn(Txn::new().and_then(puts)).await.map(drop)
    });
    Ok(stream::iter(batches).buffer_unordered(8).try_collect().await?)
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_hundred_thousand_keys_are_loaded_in_pages() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let member = Member::start(&[]).await?;
    load(&member, 100_000).await?;
    page.open(&member.url, "keys").await?;
    page.sees(".tree", "/flat/ 50,000 /nested/ 50,000").await?;
    page.click("/nested/").await?;
    page.click("Show more…").await?;
    let folders: Vec<_> = (0..40).map(|n| format!("{n:02}/ 1,250")).collect();
    page.sees(".tree", &folders.join(" ")).await?;
    page.click("/flat/").await?;
    page.click("Show more…").await?;
    let keys: Vec<_> = (0..200).map(|n| format!("{n:06}")).collect();
    page.sees(".tree", &format!("{} Show more…", keys.join(" "))).await?;
    let bytes = page.eval("performance.getEntriesByName(`${origin}/v3/kv/range`).reduce((sum, e) => sum + e.decodedBodySize, 0)").await?;
    assert!(bytes.as_u64().is_some_and(|bytes| (1..200_000).contains(&bytes)), "{bytes}");
    page.fill("Search", "/flat/04999").await?;
    page.sees(".tree", "/flat/049998 /flat/049999").await?;
    page.fill("Search", "at/002").await?;
    page.sees(".tree", "Names that contain it").await?;
    page.click("Name").await?;
    page.sees_no(".tree", "Names that contain it").await?;
    page.sees(".tree", "/flat/002999 Searched").await
}

/// The p99 of 1,000 puts a second for five seconds, in milliseconds.
async fn put_p99_ms(member: &Member) -> Outcome<f64> {
    let mut ticks = tokio::time::interval(Duration::from_millis(1));
    let puts = stream::poll_fn(|cx| ticks.poll_tick(cx).map(Some)).take(5000).map(async |_| {
        let began = Instant::now();
        member.put("/load", [b'x'; 256]).await.map(|()| began.elapsed().as_secs_f64() * 1000.0)
    });
    Ok(percentile(puts.buffer_unordered(200).try_collect().await?, 99))
}

fn percentile(mut values: Vec<f64>, percent: usize) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() * percent / 100]
}

#[tokio::test]
#[ignore = "a measurement for a quiet machine; see docs/design/tools.md"]
async fn a_million_keys_external() -> Outcome {
    let page = Browser::start().await?.ok_or("no browser")?;
    let dir = tempfile::tempdir()?;
    let mut command = Command::new(oxetcd_testkit::server_program());
    let url = free_url();
    command.arg("--data-dir").arg(dir.path()).args(["--listen-peer-urls", &free_url()]);
    command.args(["--listen-client-urls", &url, "--advertise-client-urls", &url]);
    let member = Member::of(Server::launch(command).map_err(|refusal| refusal.output)?, dir).await?;
    load(&member, 1_000_000).await?;
    // A user's browser does not share the member's cores.
    setpriority_pgrp(Some(page.driver.group()), 19)?;
    let mut trees = Vec::new();
    let mut alone = Vec::new();
    let mut beside = Vec::new();
    for _ in 0..7 {
        page.client.goto("about:blank").await?;
        alone.push(put_p99_ms(&member).await?);
        let open = async {
            let began = Instant::now();
            page.open(&url, "keys").await?;
            page.sees(".tree", "/nested/").await.map(|()| began.elapsed().as_secs_f64() * 1000.0)
        };
        let (tree, p99) = tokio::try_join!(open, put_p99_ms(&member))?;
        trees.push(tree);
        beside.push(p99);
    }
    println!(
        "ms by round: tree {trees:.0?}\nput p99 alone {alone:.2?}\nput p99 beside the console {beside:.2?}"
    );
    let [tree, alone, beside] = [trees, alone, beside].map(|rounds| percentile(rounds, 50));
    println!("medians: tree {tree:.0} ms, put p99 {alone:.2} -> {beside:.2} ms ({:.2}x)", beside / alone);
    Ok(())
}
