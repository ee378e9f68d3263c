//! The protocol under random faults, and single scenarios.
//!
//! No member may stop unless an acknowledged write was lost, and then all must. Members that reach each other
//! and the database must make progress, if they are more than the others that reach it.

mod cluster;
mod database;
mod history;
mod member;
mod scenarios;
mod trace;

use cluster::Cluster;
use database::{Database, Sabotage, Server, Tables};
use history::Verdict;
use member::{Member, TIMEOUT_MS};
use oxetcd_testkit::{env_number, seeds};

const SEEDS: u64 = 10_000;
/// Leaders that have given way in vain take longer each time.
const PARTITION_TIMEOUTS: u64 = 60;
const RECOVERY_TIMEOUTS: u64 = 7;

fn inject_fault(cluster: &mut Cluster) {
    let any = cluster.rng.usize(..cluster.size);
    let at = cluster.leader().filter(|_| cluster.rng.bool()).unwrap_or(any);
    let member = &mut cluster.members[at];
    let database = &mut cluster.database;
    let stale = [Server::Replaced, Server::Replaying, Server::Frozen][cluster.rng.usize(..3)];
    match cluster.rng.u8(..17) {
        0 => cluster.restart(at),
        1 => member.paused_until_ms = cluster.now_ms + cluster.rng.u64(..3 * TIMEOUT_MS),
        2 => member.cut_from_peers(!member.is_mute),
        3 => (member.is_mute, member.is_deaf) = (cluster.rng.bool(), cluster.rng.bool()),
        4 => member.is_cut_from_database ^= true,
        5 => member.replica.transfer(any as u64 + 1),
        6 => database.is_down ^= true,
        7 => {
            database.promote_standby();
            for member in &mut cluster.members {
                // Members that could not reach the old primary connect to the new one.
                if !std::mem::take(&mut member.is_cut_from_database) && cluster.rng.bool() {
                    member.server = Server::Replaced;
                }
            }
        }
        8 => database.replaying = database.standby.clone(),
        9 => member.server = stale,
        10 => cluster.pooler = if cluster.pooler == Server::Primary { stale } else { Server::Primary },
        11 => {
            let id = if cluster.rng.bool() { at } else { cluster.size };
            cluster.start_on_copy(id as u64 + 1);
        }
        12 => {
            // In the middle of a batch too.
            cluster.flushed = cluster.rng.u64(cluster.flushed..=cluster.history.log.len() as u64);
            let delivered = cluster.members[..cluster.size].iter().map(|member| member.delivered);
            cluster.database.trim(delivered.fold(cluster.flushed, u64::min));
        }
        13 => member.is_cut_from_records ^= true,
        14 => cluster.sync_ms = if cluster.sync_ms == 0 { cluster.rng.u64(..TIMEOUT_MS) } else { 0 },
        _ => heal(cluster),
    }
}

/// Restores the network and the database. A member that is connected to a useless server must leave that by
/// itself.
fn heal(cluster: &mut Cluster) {
    (cluster.database.is_down, cluster.pooler) = (false, Server::Primary);
    for member in &mut cluster.members {
        member.cut_from_peers(false);
        (member.is_cut_from_database, member.is_cut_from_records) = (false, false);
    }
}

/// Lets time pass, in which no write is lost.
fn advance(cluster: &mut Cluster, ms: u64) -> Verdict {
    cluster.run_for(ms)?;
    if let Some(reason) = &cluster.database.primary.head.halted {
        return Err(format!("a false halt: {reason}"));
    }
    match cluster.members.iter().find_map(|member| member.stop.as_ref()) {
        Some(stop) => Err(format!("a false stop: {stop}")),
        None => Ok(()),
    }
}

/// Whether, within so many election timeouts, `count` of the members `among` write, read and deliver at the
/// same time.
fn serve(cluster: &mut Cluster, among: &[usize], count: usize, timeouts: u64) -> Result<bool, String> {
    for _ in 0..2 * timeouts {
        let begin = |at: &usize| {
            cluster.read(*at);
            (*at, cluster.propose(*at, None), cluster.members[*at].reads)
        };
        let begun: Vec<_> = among.iter().map(begin).collect();
        advance(cluster, TIMEOUT_MS / 2)?;
        let has_served = |(at, id, reads): &&(usize, u64, u64)| {
            let history = cluster.copy.as_ref().filter(|_| *at == cluster.size);
            let member = &cluster.members[*at];
            let log = &history.map_or(&cluster.history, |copy| &copy.1).log;
            member.reads > *reads && log[..member.delivered as usize].iter().any(|entry| entry.1 == *id)
        };
        if begun.iter().filter(has_served).count() >= count {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The database works again, but some members still lack the records. None of them may lead if another member
/// can.
fn outlast_detachment(cluster: &mut Cluster) -> Verdict {
    (cluster.database.is_down, cluster.pooler, cluster.fault_percent) = (false, Server::Primary, 0);
    cluster.sync_ms = 0;
    let members = &cluster.members[..cluster.size];
    let can_lead = |member: &Member| {
        member.server == Server::Primary && !member.is_cut_from_database && !member.is_cut_from_records
    };
    // A leader cannot learn of the last member, which is in no list, without reading its registration.
    if !members.iter().any(|member| member.is_cut_from_records) || !members.iter().rev().skip(1).any(can_lead)
    {
        return Ok(());
    }
    for _ in 0..PARTITION_TIMEOUTS {
        advance(cluster, TIMEOUT_MS)?;
        if cluster.leader().is_some_and(|at| can_lead(&cluster.members[at])) {
            return Ok(());
        }
    }
    Err("no member that reaches the records leads".into())
}

/// The records are back too, but the members' other links stay as they are.
fn outlast_partition(cluster: &mut Cluster) -> Verdict {
    for member in &mut cluster.members {
        member.is_cut_from_records = false;
    }
    let mut connected = Vec::new();
    let mut apart = Vec::new();
    for (at, member) in cluster.members[..cluster.size].iter().enumerate() {
        if !member.is_cut_from_database {
            if member.is_mute || member.is_deaf { &mut apart } else { &mut connected }.push(at);
        }
    }
    let (among, count) = match connected.len() {
        count if count > apart.len() => (connected, count),
        _ => ([connected, apart].concat(), 1),
    };
    let serves = among.is_empty() || serve(cluster, &among, count, PARTITION_TIMEOUTS)?;
    if serves { Ok(()) } else { Err(format!("no progress of {count} of the members {among:?}")) }
}

/// Every sync takes up to a little more than an election timeout. Once the members have noticed, one of them
/// must keep its term, and all must serve.
fn outlast_slow_syncs(cluster: &mut Cluster) -> Verdict {
    cluster.sync_ms = cluster.rng.u64(TIMEOUT_MS / 4..=TIMEOUT_MS * 6 / 5);
    advance(cluster, 40 * cluster.sync_ms)?;
    let term = cluster.database.primary.head.term;
    for at in 0..cluster.size {
        let id = cluster.propose(at, None);
        let reads = cluster.members[at].reads;
        cluster.read(at);
        advance(cluster, 7 * TIMEOUT_MS)?;
        let has_served = cluster.history.committed.contains(&id) && cluster.members[at].reads > reads;
        if !has_served || cluster.database.primary.head.term != term {
            return Err(format!("no steady service with syncs of {} ms", cluster.sync_ms));
        }
    }
    Ok(())
}

/// Puts `backup` in the database's place, as an asynchronous failover does.
fn lose_writes(cluster: &mut Cluster, backup: &Tables) -> Verdict {
    let readers = cluster.database.primary.readers.clone();
    cluster.database = Database::restored(&Tables { readers, ..backup.clone() });
    cluster.run_for(RECOVERY_TIMEOUTS * TIMEOUT_MS)?;
    let have_stopped = cluster.members[..cluster.size].iter().all(|member| member.stop.is_some());
    let is_halted = cluster.database.standby.head.halted.is_some();
    if have_stopped && is_halted { Ok(()) } else { Err("a loss goes unnoticed".into()) }
}

/// Returns the number of committed proposals, and of terms.
fn run(seed: u64, sabotage: Option<Sabotage>) -> Result<(u64, u64), String> {
    let mut cluster = Cluster::new(seed, 1 + seed as usize % 4);
    (cluster.sabotage, cluster.fault_percent) = (sabotage, [0, 2, 10][seed as usize % 3]);
    for _ in 0..120 {
        let at = cluster.rng.usize(..cluster.members.len());
        match cluster.rng.u8(..15) {
            0..=1 => inject_fault(&mut cluster),
            2 => _ = cluster.propose(at, Some(cluster.members[at].leader.1)),
            3..=8 => _ = cluster.propose(at, None),
            _ => cluster.read(at),
        }
        let pause_ms = if cluster.rng.bool() { cluster.rng.u64(..5) } else { cluster.rng.u64(..250) };
        advance(&mut cluster, pause_ms)?;
    }
    outlast_detachment(&mut cluster)?;
    outlast_partition(&mut cluster)?;
    heal(&mut cluster);
    let backup = cluster.database.standby.clone();
    let all = Vec::from_iter(0..cluster.members.len());
    // After a long partition the searches for a server are far apart.
    if !serve(&mut cluster, &all, all.len(), 2 * RECOVERY_TIMEOUTS)? {
        return Err("no progress after the faults".into());
    }
    let work = (cluster.history.committed.len() as u64, cluster.database.primary.head.term);
    if seed.is_multiple_of(5) {
        lose_writes(&mut cluster, &backup)?;
    } else if seed % 25 == 1 {
        outlast_slow_syncs(&mut cluster)?;
    }
    Ok(work)
}

#[test]
fn ten_thousand_clusters_agree_and_recover() {
    let mut entries = 0;
    let mut terms = 0;
    let first = env_number("SIM_FIRST").unwrap_or(0);
    for work in seeds::map(first..first + SEEDS, |seed| run(seed, None).unwrap()) {
        (entries, terms) = (entries + work.0, terms + work.1);
    }
    assert!(
        entries > 20 * SEEDS && terms > 2 * SEEDS,
        "{entries} entries in {terms} terms are too few to judge"
    );
}

#[track_caller]
fn assert_caught(sabotage: Sabotage, violation: &str) {
    let mut violations = (0..SEEDS).filter_map(|seed| run(seed, Some(sabotage)).err());
    assert!(violations.any(|found| found.contains(violation)));
}

#[test]
fn an_append_without_its_fence_is_caught() {
    assert_caught(Sabotage::AppendIsUnconditional, "is both");
}

#[test]
fn a_stop_without_a_committed_mark_is_caught() {
    assert_caught(Sabotage::DoubtIsProof, "a false stop");
}

#[test]
fn ignoring_session_ids_is_caught() {
    assert_caught(Sabotage::SessionsAreIgnored, "is both");
}

#[test]
fn failure_to_reconnect_is_caught() {
    assert_caught(Sabotage::NoReconnect, "no progress");
}

#[test]
fn a_cut_off_leader_that_keeps_its_term_is_caught() {
    assert_caught(Sabotage::NobodyIsStranded, "no progress of");
}

#[test]
fn detects_leader_that_cannot_reach_record_store() {
    assert_caught(Sabotage::NobodyIsDetached, "no member that reaches the records leads");
}

#[test]
fn taking_a_slow_database_for_an_outage_is_caught() {
    assert_caught(Sabotage::PaceIsIgnored, "no steady service");
}
