//! `etcd check-move`: rehearses a member's move from etcd. Not a command of etcd's.
//!
//! It checks the settings, copies the member's data into a scratch directory, has a child process open the copy as a start would,
//! and runs doctor for the cluster. Towards the member it is only a client and a reader of files; see `docs/design/takeover.md`.

mod certificates;
mod copy;
mod doctor;
mod error;
mod live;
mod opener;
mod options;
mod report;
mod resources;
mod scratch;

use crate::check_config::{Findings, asks_for_help, command_line};
use copy::MemberDirs;
use error::{Obstacle, mentions};
use live::LiveMember;
use opener::Opened;
use options::{Options, USAGE};
use oxetcd_config::{Config, Exit};
use oxetcd_node::Served;
use report::{Kind, Report, progress};
use resources::Resources;
use rustix::{io::Errno, process::Signal};
use scratch::Scratch;
use std::io;
use tokio::signal::unix::{SignalKind, signal};

/// Rehearses the move of the member given by `args` (those after `check-move`) and the environment. Only the `etcd` program may call
/// it, since it runs the calling program again.
pub fn run(args: &[String], env: &[(String, String)]) -> Exit {
    if asks_for_help(args) {
        return Exit { code: 0, stdout: USAGE.to_owned(), stderr: String::new() };
    }
    survive_file_size_limit();
    if let Some(exit) = opener::run_if_child(args, env) {
        return exit;
    }
    let options = match Options::parse(args, env) {
        Ok(options) => options,
        Err(error) => return Exit { code: 2, stdout: String::new(), stderr: format!("{error}\n{USAGE}") },
    };
    let (config, findings) = match Findings::of_settings(&command_line(&options.member_args), env, false) {
        Ok(checked) => checked,
        Err(exit) => return exit,
    };
    let mut report = Report::default();
    judge_settings(findings, &mut report);
    match config.map(|config| until_signal(rehearse(&config, &options, &mut report))) {
        Some(Ok(Some(signal))) => {
            return Exit { code: 128 + signal, stdout: String::new(), stderr: "interrupted\n".to_owned() };
        }
        Some(Err(error)) => report.not_tried(&Obstacle::System(error)),
        Some(Ok(None)) | None => {}
    }
    report.into_exit(options.is_json)
}

/// Makes a write beyond `ulimit -f` fail, instead of killing the process and leaving the copy. The handler outlives its runtime.
fn survive_file_size_limit() {
    if let Ok(runtime) = tokio::runtime::Builder::new_current_thread().enable_io().build() {
        let _entered = runtime.enter();
        drop(signal(SignalKind::from_raw(Signal::XFSZ.as_raw())));
    }
}

/// Runs `work`, unless a signal asks the process to end. Then `work` is dropped, which removes the copy, and the signal's number is returned.
fn until_signal(work: impl Future<Output = ()>) -> io::Result<Option<u8>> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let outcome = runtime.block_on(async {
        let mut signals = Vec::new();
        for kind in
            [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup(), SignalKind::quit()]
        {
            let mut stream = signal(kind)?;
            signals.push(Box::pin(async move { stream.recv().await.map(|()| kind.as_raw_value() as u8) }));
        }
        tokio::select! {
            biased;
            (number, ..) = futures::future::select_all(signals) => Ok(number),
            () = work => Ok(None),
        }
    });
    runtime.shutdown_background();
    outcome
}

fn judge_settings(findings: Findings, report: &mut Report) {
    for error in findings.errors.into_iter().chain(findings.denied) {
        if mentions(&error, &[Errno::ACCESS, Errno::ROFS]) {
            // The rehearsal may run as another user, or on a read-only mount.
            report
                .add(Kind::Unchecked, "settings", error)
                .step("Run `etcd check-config` as the member's user, with its mounts.");
        } else {
            report
                .add(Kind::Refusal, "settings", error)
                .step("Correct the settings until `etcd check-config` passes.");
        }
    }
    for key in findings.unknown_keys {
        report
            .add(Kind::Risk, "settings", key)
            .step("Correct or remove the unknown keys, which a start ignores.");
    }
    for warning in findings.warnings {
        report.add(Kind::Note, "settings", warning);
    }
}

async fn rehearse(config: &Config, options: &Options, report: &mut Report) {
    if config.member.force_new_cluster {
        report
            .add(Kind::Risk, "settings", "a start with --force-new-cluster removes all other members")
            .step("Remove --force-new-cluster.");
    }
    if config.features.archive().is_some() {
        report
            .add(Kind::Unchecked, "archive", "--archive-url was not tried, since that writes to it")
            .step("Try the archive with `etcd check-config`.");
    }
    let source = MemberDirs::of(config);
    let mut endpoints = options.endpoints();
    match LiveMember::find(&source, config, options).await {
        Ok(live) => {
            if let Some(live) = &live {
                endpoints = vec![live.endpoint.clone()];
            }
            resources::examine_member_disks(&source, live.as_ref(), config, report);
            match open_a_copy(&source, live.as_ref(), config, options, report).await {
                Ok(Opened::Served(served)) => {
                    if let Some(live) = &live {
                        compare_hashes(&served, live, report).await;
                    }
                    if config.listen.v2 && !served.has_v2_data {
                        advise_on_v2(live.as_ref(), options, report).await;
                    }
                    note_pauses(&served, report);
                    report.served = Some(served);
                }
                Ok(Opened::Failed(message)) => report.refused(&message),
                Err(obstacle) => report.not_tried(&obstacle),
            }
        }
        Err(obstacle) => report.not_tried(&obstacle),
    }
    certificates::examine(config, report).await;
    doctor::examine(&endpoints, options, report).await;
}

async fn open_a_copy(
    source: &MemberDirs,
    live: Option<&LiveMember>,
    config: &Config,
    options: &Options,
    report: &mut Report,
) -> Result<Opened, Obstacle> {
    if let Err(error) = oxetcd_datadir::ensure_complete(&source.data_dir) {
        return Ok(Opened::Failed(error.to_string()));
    }
    let scratch = Scratch::create(&options.scratch_dir, source)?;
    let resources = Resources::of(scratch.path(), source);
    resources.check(source, live, config)?;
    let copy = MemberDirs::at(scratch.path());
    let work = async {
        match live {
            Some(live) => source.copy_running(live, &scratch).await?,
            None => source.copy_stopped(&scratch).await?,
        }
        progress("opening the copy");
        opener::open(&copy, source, &options.member_args).await
    };
    let opened = tokio::select! {
        opened = work => opened,
        shortage = resources.shortage() => return Err(shortage),
    };
    progress("removing the copy");
    scratch.remove_gradually().await;
    let (opened, warnings) = opened?;
    for warning in warnings {
        report.add(Kind::Note, "takeover", format!("a start would log: {warning}"));
    }
    Ok(opened)
}

async fn compare_hashes(served: &Served, live: &LiveMember, report: &mut Report) {
    progress("comparing the copy's hash with the member's");
    let hash = match live.hash_like(served).await {
        Ok(hash) => hash,
        Err(obstacle) => {
            let summary = format!("the copy's hash was not compared with the member's: {obstacle}");
            return report.add(Kind::Unchecked, "hash", summary).step(obstacle.step());
        }
    };
    report.member_hash = Some(hash);
    if hash != served.hash {
        let summary = format!(
            "at revision {}, the member reports the hash {hash}, and oxetcd {}",
            served.revision, served.hash
        );
        report
            .add(Kind::Risk, "hash", summary)
            .step("Compact, write a key, and rehearse again. Different hashes raise a CORRUPT alarm, which stops all writes.");
    }
}

/// Advises a member without v2 data, for which oxetcd would serve that API.
async fn advise_on_v2(live: Option<&LiveMember>, options: &Options, report: &mut Report) {
    let state = match live {
        Some(live) if live.serves_v2().await == Some(true) => "the v2 API is served but holds no data",
        _ => "oxetcd would serve the v2 API",
    };
    // With a file, flags are ignored.
    let change = match &options.config_file {
        Some(file) => format!("add `enable-v2: false` to {file} on all members"),
        None => {
            "give oxetcd --enable-v2=false on all members, and drop that flag if you move back".to_owned()
        }
    };
    report
        .add(
            Kind::Note,
            "v2",
            format!("{state}, and one write to it closes the way back to etcd 3.6 and 3.7"),
        )
        .step(&format!("Unless clients need v2, {change}."));
}

fn note_pauses(served: &Served, report: &mut Report) {
    if served.members.iter().filter(|member| !member.is_learner).count() <= 2 {
        report.add(Kind::Note, "quorum", "a cluster of one or two voters pauses at each restart of a voter");
    }
}
