//! `etcd check-move`: a dry run of a member's migration from etcd. etcd has no such command.
//!
//! It checks the settings, copies the member's data into a scratch directory, has a child process open the
//! copy as startup would, and runs doctor for the cluster. Towards the member it is only a client and a
//! reader of files; see `docs/design/takeover.md`.

mod certificates;
mod copy;
mod credentials;
mod doctor;
mod endpoints;
mod error;
mod identity;
mod live;
mod opener;
mod options;
mod placement;
mod process;
mod record;
mod report;
mod resources;
mod scratch;
mod settings;

use crate::served::Served;
use crate::{Server, check_config::asks_for_help};
use copy::MemberDirs;
use error::Obstacle;
use live::LiveMember;
use opener::Opened;
use options::{Options, USAGE};
use oxetcd_config::{Config, Exit};
use oxetcd_diagnosis::Severity;
use oxetcd_machine::MemberId;
use report::{Report, progress};
use resources::Resources;
use rustix::process::Signal;
use scratch::Scratch;
use std::io;
use tokio::signal::unix::{SignalKind, signal};

/// Performs a dry run of the migration of the member given by `args` (those after `check-move`) and the
/// environment. Only the `etcd` binary may call this function, because it runs the current executable again.
pub fn run(server: Server, args: &[String], env: &[(String, String)]) -> Exit {
    if asks_for_help(args) {
        return Exit { code: 0, stdout: USAGE.to_owned(), ..Exit::default() };
    }
    survive_file_size_limit();
    if let Some(exit) = opener::run_if_child(server, args, env) {
        return exit;
    }
    let mut options = match Options::parse(server, args, env) {
        Ok(options) => options,
        Err(error) => {
            return Exit {
                code: 2,
                stderr: format!("{error}\nSee `etcd check-move --help`.\n"),
                ..Exit::default()
            };
        }
    };
    let mut report = Report::default();
    let config = match options.settings.examine(&mut report) {
        Ok(config) => config,
        Err(exit) => return exit,
    };
    match config.map(|config| until_signal(dry_run(&config, &mut options, &mut report))) {
        Some(Ok(Some(signal))) => {
            return Exit { code: 128 + signal, stderr: "interrupted\n".to_owned(), ..Exit::default() };
        }
        Some(Err(error)) => report.not_tried(&Obstacle::System(error)),
        Some(Ok(None)) | None => {}
    }
    report.into_exit(options.is_json)
}

/// Makes a write beyond `ulimit -f` fail, instead of killing the process and leaving the copy. The handler
/// outlives its runtime.
fn survive_file_size_limit() {
    if let Ok(runtime) = tokio::runtime::Builder::new_current_thread().enable_io().build() {
        let _entered = runtime.enter();
        drop(signal(SignalKind::from_raw(Signal::XFSZ.as_raw())));
    }
}

/// Runs `work`, unless a signal asks the process to end. Then `work` is dropped, which removes the copy, and
/// the signal's number is returned.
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

async fn dry_run(config: &Config, options: &mut Options, report: &mut Report) {
    if options.settings.process.is_some() {
        credentials::complete(config, options, report).await;
    }
    if config.member.force_new_cluster {
        report
            .findings
            .add(Severity::Warning, "settings", "starting with --force-new-cluster removes all other members")
            .step("Remove --force-new-cluster.");
    }
    if config.delegated.backups.is_some() {
        report
            .findings
            .add(Severity::Unknown, "archive", "--archive-url was not tried, since that writes to it")
            .step("Try the archive with `etcd check-config`.");
    }
    let source = MemberDirs::of(config, options.settings.process.as_ref());
    placement::examine(&source, config, options.settings.process.as_ref(), report);
    let mut endpoints = options.endpoints();
    match LiveMember::find(&source, config, options).await {
        Ok(live) => {
            resources::examine_member_disks(&source, live.as_ref(), config, report);
            match open_a_copy(&source, live.as_ref(), config, options, report).await {
                Ok(Opened::Served(served)) => {
                    if let Some(live) = &live {
                        compare_hashes(&served, live, options, report).await;
                    }
                    if config.listen.is_v2_requested && !served.has_v2_data {
                        advise_on_v2(live.as_ref(), options, report).await;
                    }
                    if let Ok(owner) = source.owner() {
                        record::examine(
                            config,
                            options.settings.are_in_effect(),
                            MemberId::new(owner.node_id()),
                            &served,
                            report,
                        )
                        .await;
                    }
                    warn_of_root_password(config, &served, report);
                    note_pauses(&served, report);
                    report.served = Some(served);
                }
                Ok(Opened::Failed(message)) => report.refused(&message),
                Err(obstacle) => report.not_tried(&obstacle),
            }
            if let Some(live) = &live {
                endpoints = endpoints::for_doctor(live, report.served.as_ref(), config, options).await;
            }
        }
        Err(obstacle) => report.not_tried(&obstacle),
    }
    certificates::examine(config, options, report).await;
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
        opener::open(&copy, source, &options.settings).await
    };
    let opened = tokio::select! {
        opened = work => opened,
        shortage = resources.shortage() => return Err(shortage),
    };
    progress("removing the copy");
    scratch.remove_gradually().await;
    let (opened, warnings) = opened?;
    for warning in warnings {
        report.findings.add(Severity::Ok, "takeover", format!("startup would log: {warning}"));
    }
    Ok(opened)
}

async fn compare_hashes(served: &Served, live: &LiveMember, options: &Options, report: &mut Report) {
    let hash = match live.hash_like(served, options.scans_all).await {
        Ok(hash) => hash,
        Err(obstacle) => {
            let summary = format!("the copy's hash was not compared with the member's: {obstacle}");
            match obstacle {
                // These errors also occur on healthy members. The copy had the right checksum, and doctor
                // compares the voters.
                Obstacle::Learner | Obstacle::Compacted | Obstacle::TooLarge => {
                    report.findings.add(Severity::Ok, "hash", summary)
                }
                _ => report.findings.add(Severity::Unknown, "hash", summary).step(obstacle.step()),
            };
            return;
        }
    };
    report.member_hash = Some(hash);
    if hash != served.hash {
        let summary = format!(
            "at revision {}, the member reports the hash {hash}, and oxetcd {}",
            served.revision, served.hash
        );
        report.findings
            .add(Severity::Warning, "hash", summary)
            .step("Compact, write a key, and run check-move again. Different hashes raise a CORRUPT alarm, which stops all writes.");
    }
}

/// Advises a member without v2 data, for which oxetcd would serve that API.
async fn advise_on_v2(live: Option<&LiveMember>, options: &Options, report: &mut Report) {
    let state = match live {
        Some(live) if live.serves_v2().await == Some(true) => "the v2 API is served but holds no data",
        _ => "oxetcd would serve the v2 API",
    };
    let change = options.settings.how_to_disable_v2();
    report
        .findings
        .add(
            Severity::Ok,
            "v2",
            format!("{state}, and one write to it prevents a rollback to etcd 3.6 and 3.7"),
        )
        .step(format!("Unless clients need v2, {change}."));
}

/// etcd ignores the variable, so it may be left over from Bitnami's image in a cluster whose clients never log in.
fn warn_of_root_password(config: &Config, served: &Served, report: &mut Report) {
    if config.auth.root_password.is_some() && !served.auth_enabled {
        report
            .findings
            .add(
                Severity::Warning,
                "root-password",
                "ETCD_ROOT_PASSWORD would enable authentication for the whole cluster, and a rollback leaves it enabled",
            )
            .step("Unset ETCD_ROOT_PASSWORD, or give the clients credentials and enable authentication first.");
    }
}

fn note_pauses(served: &Served, report: &mut Report) {
    if served.members.iter().filter(|member| !member.is_learner).count() <= 2 {
        report.findings.add(
            Severity::Ok,
            "quorum",
            "a cluster of one or two voters pauses at each restart of a voter",
        );
    }
}
