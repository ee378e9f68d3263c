//! Checks the console and etcdctl against [one table](cases) of the rules that both implement.

mod cases;

use crate::console::{
    Outcome,
    browser::{Browser, eventually},
    member::Member,
    tools::{Etcdctl, Page, Target, Tool, Verdict},
};
use cases::{Case, Effect, Load, NUMBERS, Readers, State};
use etcd_client::{Client, ConnectOptions, DeleteOptions, GetOptions, LeaseGrantOptions, PutOptions};
use serde_json::Value;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

#[tokio::test]
#[ignore = "full tier"]
async fn etcdctl_follows_the_shared_rules() -> Outcome {
    let member = start_member().await?;
    check_all(Etcdctl::new(&member), member).await
}

#[tokio::test]
#[ignore = "full tier"]
async fn the_console_follows_the_shared_rules() -> Outcome {
    let Some(browser) = Browser::start().await? else { return Ok(()) };
    let member = start_member().await?;
    check_all(Page::open(browser, &member).await?, member).await
}

async fn start_member() -> Outcome<Member> {
    let mut member = Member::start(&["--unsafe-no-fsync", "--bcrypt-cost=4"]).await?;
    for id in cases::LIVE_LEASES {
        member.client.lease_grant(9000, Some(LeaseGrantOptions::new().with_id(id))).await?;
    }
    Ok(member)
}

/// Runs every case, and then fails with all rules that were broken.
async fn check_all(mut tool: impl Tool, mut member: Member) -> Outcome {
    let mut broken = Vec::new();
    for (rule, case) in cases::all() {
        if let Err(error) = check(&mut tool, &mut member, case).await {
            broken.push(format!("{rule}: {error}"));
        }
    }
    assert!(broken.is_empty(), "{}", broken.join("\n\n"));
    Ok(())
}

async fn check(tool: &mut impl Tool, member: &mut Member, case: Case) -> Outcome {
    match case {
        Case::Read(sample) => sample.judge(&tool.read(&sample.saved()).await?),
        Case::Export { stored, prefix, exported } => {
            store(member, stored).await?;
            expect_state(&state_in(&tool.export(prefix).await?)?, exported)
        }
        Case::Import { stored, file, folder, overwrites, effect } => {
            store(member, stored).await?;
            let verdict = tool.import(&file, folder, overwrites).await?;
            expect_effect(member, verdict, stored, effect).await
        }
        Case::Rollback { then, now, prefix, effect } => {
            let revision = store(member, then).await?;
            store(member, now).await?;
            let verdict = tool.roll_back(prefix, Target::Revision(revision)).await?;
            expect_effect(member, verdict, now, effect).await
        }
        Case::RefusedTime { time, words } => {
            store(member, "/a/x=1").await?;
            let verdict = tool.roll_back("/a/", Target::Time(time)).await?;
            expect_effect(member, verdict, "/a/x=1", Effect::Refused(words)).await
        }
        Case::Spelling { time, readers } => check_spelling(tool, member, time, readers).await,
        Case::RollbackToShownTime => roll_back_to_shown_time(tool, member).await,
        Case::Ranking(users) => rank(tool, member, users).await,
    }
}

/// The words of `state`, one for each key.
fn words_of(state: State) -> Vec<String> {
    let mut words = Vec::new();
    for word in state.split_whitespace() {
        if word.contains('#') {
            words.extend(NUMBERS.map(|number| word.replace('#', &number.to_string())));
        } else {
            words.push(word.to_owned());
        }
    }
    words
}

/// Replaces all keys with `state`, and returns the revision.
async fn store(member: &Member, state: State) -> Outcome<i64> {
    let mut keys = member.client.kv_client();
    keys.delete("", Some(DeleteOptions::new().with_all_keys())).await?;
    for word in words_of(state) {
        let (key, rest) = word.split_once('=').ok_or("a key has no value")?;
        let (value, lease) = rest.split_once('@').unwrap_or((rest, "0"));
        keys.put(key, value, Some(PutOptions::new().with_lease(lease.parse()?))).await?;
    }
    member.revision().await
}

/// One key of a [`State`].
fn word(key: &str, value: &str, lease: i64) -> String {
    if lease == 0 { format!("{key}={value}") } else { format!("{key}={value}@{lease}") }
}

/// The keys of an export, whose last line must count them.
fn state_in(file: &str) -> Outcome<Vec<String>> {
    let lines: Vec<Value> = file.lines().map(serde_json::from_str).collect::<Result<_, _>>()?;
    let [_, keys @ .., last] = &lines[..] else { return Err("the first or last line is missing".into()) };
    if last["count"] != keys.len() {
        return Err(format!("the count is wrong in {file}").into());
    }
    let word_of = |line: &Value| {
        let text = |field: &str| line[field].as_str().unwrap_or("0");
        Ok(word(text("key"), text("value"), i64::from_str_radix(text("lease"), 16)?))
    };
    keys.iter().map(word_of).collect()
}

fn expect_state(found: &[String], expected: State) -> Outcome {
    if found == words_of(expected).as_slice() {
        return Ok(());
    }
    Err(format!("expected {expected}, but found {}", found.join(" ")).into())
}

/// Checks a tool's verdict, and what the action has left of the keys `before`.
async fn expect_effect(member: &Member, verdict: Verdict, before: State, effect: Effect) -> Outcome {
    let expected = match (verdict, effect) {
        (Ok(()), Effect::Leaves(state)) => state,
        (Err(message), Effect::Refused(words)) if message.contains(words) => before,
        (verdict, _) => return Err(format!("expected {effect:?}, but the verdict is {verdict:?}").into()),
    };
    let mut found = Vec::new();
    for kv in member.client.kv_client().get("", Some(GetOptions::new().with_all_keys())).await?.kvs() {
        found.push(word(kv.key_str()?, kv.value_str()?, kv.lease()));
    }
    expect_state(&found, expected)
}

async fn check_spelling<T: Tool>(tool: &T, member: &Member, time: &str, readers: Readers) -> Outcome {
    store(member, "/a/x=1").await?;
    let Err(message) = tool.roll_back("/a/", Target::Time(time)).await? else {
        return Err(format!("the rollback to {time:?} has succeeded").into());
    };
    let is_read = message.contains("times begin later");
    let should_be_read = readers == Readers::Both || (readers == Readers::Etcdctl && !T::HAS_DATE_PICKER);
    if is_read == should_be_read {
        return Ok(());
    }
    Err(format!("{time:?} is for {readers:?}, but the message is {message:?}").into())
}

async fn roll_back_to_shown_time(tool: &impl Tool, member: &Member) -> Outcome {
    // A stalled member does not know the time of a change, so that change is made again.
    let time = eventually(async || {
        store(member, "/a/kept=1").await?;
        // Any earlier sample of the member's timeline lacks this key.
        member.put("/a/shown", "1").await?;
        Ok(tool.shown_time("/a/", member.revision().await?).await?.ok_or("the time is unknown")?)
    })
    .await?;
    // The time was rounded up, so it may lie up to a second ahead.
    let shown_at = Instant::now();
    let has_passed = || shown_at.elapsed() > Duration::from_secs(1);
    eventually(async || if has_passed() { Ok(()) } else { Err("the time has not passed".into()) }).await?;
    member.put("/a/later", "1").await?;
    let verdict = tool.roll_back("/a/", Target::Time(&time)).await?;
    expect_effect(member, verdict, "", Effect::Leaves("/a/kept=1 /a/shown=1")).await
}

async fn rank(tool: &mut impl Tool, member: &mut Member, users: &[(&'static str, Load)]) -> Outcome {
    member.enable_auth().await?;
    let mut loads = JoinSet::new();
    for &(name, load) in users {
        member.client.user_add(name, "p", None).await?;
        member.client.user_grant_role(name, "dev").await?;
        let mut client =
            Client::connect([&member.url], Some(ConnectOptions::new().with_user(name, "p"))).await?;
        if load.is_suspended {
            member.put(format!("/oxetcd/limits/requests/{name}"), "0").await?;
        }
        for _ in 0..load.leases {
            client.lease_grant(9000, None).await?;
        }
        loads.spawn(async move {
            let mut ticks = tokio::time::interval(load.read_every);
            ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
            loop {
                ticks.tick().await;
                // A suspended user's reads fail.
                let _ = client.get("mine/a", None).await;
            }
        });
    }
    tool.log_in().await?;
    let expected: Vec<_> = users.iter().map(|(name, _)| *name).collect();
    eventually(async || {
        let mut ranking = tool.ranking().await?;
        ranking.retain(|name| expected.contains(&name.as_str()));
        if ranking == expected { Ok(()) } else { Err(format!("the ranking is {ranking:?}").into()) }
    })
    .await
}
