//! The `etcd` binary: reads its configuration, and runs a member, a gateway or a proxy until it receives a
//! signal.

mod entry_point;

use oxetcd_config::{self as config, Program, Run};
use oxetcd_gotext::{hint, os::causes};
use oxetcd_logging as logging;
use oxetcd_server::{
    Member,
    config::Config,
    internal::{check_config, check_move, notify_ready},
};
use oxetcd_transport::server::raise_limit;
use std::{future::Future, process::ExitCode, time::Duration};
use tokio::{
    runtime::Builder,
    signal::unix::{Signal, SignalKind, signal},
};

/// mimalloc costs less CPU than the system allocator under many threads.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// How long to wait for remaining tasks at exit.
const LEFTOVERS: Duration = Duration::from_secs(5);

/// Why the program exits with a failure.
#[derive(Debug, thiserror::Error)]
enum ProgramError {
    #[error(transparent)]
    Member(#[from] oxetcd_server::Error),
    #[error(transparent)]
    Proxy(#[from] oxetcd_proxy::StartError),
    #[error("cannot listen for signals: {0}")]
    Signals(#[source] std::io::Error),
    #[cfg(feature = "failpoints")]
    #[error("failure points: {0}")]
    Failpoints(#[source] std::io::Error),
}

impl ProgramError {
    fn is_address_in_use(&self) -> bool {
        let mut errors = causes(self).filter_map(|cause| cause.downcast_ref::<std::io::Error>());
        errors.any(|error| error.kind() == std::io::ErrorKind::AddrInUse)
    }
}

/// Turns transparent huge pages off. With them, each thread's sparse heaps would take megabytes, and the
/// process three times its memory.
///
/// This covers the whole process, so the library leaves it to the program. So would mimalloc's feature
/// `no_thp`, in every program that uses both mimalloc and this crate.
fn disable_huge_pages() {
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::disable_transparent_huge_pages(true);
    // Otherwise mimalloc would still return memory only in whole huge pages.
    mimalloc::option_set_enabled(mimalloc::sys::mi_option_allow_thp, false);
}

fn main() -> ExitCode {
    // This comes first, because each allocation before it can take a huge page.
    disable_huge_pages();
    if let Some(failure) = entry_point::exec_named_program() {
        return failure;
    }
    #[cfg(feature = "rocksdb")]
    oxetcd_storage_rocksdb::configure_malloc();
    let args: Vec<String> = std::env::args_os().map(|arg| arg.to_string_lossy().into_owned()).collect();
    oxetcd_gotext::os::overwrite_arguments(config::password_ranges);
    raise_limit();
    hint::enable_on_terminal();
    let outcome = match Run::load(&args) {
        Some(run) => run.map(|run| {
            log_and_run(
                &run.log,
                logging::LogStyle::interactive(),
                &run.notices,
                Builder::new_multi_thread(),
                proxy(run.program),
            )
        }),
        None if args.get(1).is_some_and(|arg| arg == "check-config") => {
            Err(check_config(&args[2..], &config::environment()))
        }
        None if args.get(1).is_some_and(|arg| arg == "check-move") => {
            Err(check_move(&args[2..], &config::environment()))
        }
        None => Config::load(&args, &config::environment()).map(|config| {
            let style = config.log_style;
            let log = config.log.clone();
            let notices = config.notices.clone();
            // A member brings its own worker threads.
            log_and_run(&log, style, &notices, Builder::new_current_thread(), member(config, &args))
        }),
    };
    outcome.unwrap_or_else(|exit| exit.with_commit(env!("OXETCD_GIT_SHA")).report())
}

/// Installs the logger and runs `program` to completion.
fn log_and_run(
    log: &logging::LogOptions,
    style: logging::LogStyle,
    notices: &[logging::Notice],
    mut runtime: Builder,
    program: impl Future<Output = Result<(), ProgramError>>,
) -> ExitCode {
    let logging = match logging::install(log, style) {
        Ok(logging) => logging,
        Err(error) => {
            eprintln!("cannot set up logging: {error}");
            return ExitCode::FAILURE;
        }
    };
    let build = logging::Notice::new(logging::Level::Info, "starting oxetcd")
        .with("oxetcd-version", env!("CARGO_PKG_VERSION"))
        .with("git-sha", env!("OXETCD_GIT_SHA"));
    logging::log_notices(&[build]);
    // `cargo run` uses the tests' profile, the only one of ours that has debug assertions.
    if cfg!(debug_assertions) {
        tracing::warn!(
            "this is an unoptimised build; for production and benchmarks, use `cargo build --release`"
        );
    }
    logging::log_notices(notices);
    let runtime = runtime.enable_all().build();
    let outcome = match runtime {
        Ok(runtime) => {
            let outcome = runtime.block_on(program);
            // A DNS lookup may still be running.
            runtime.shutdown_timeout(LEFTOVERS);
            outcome
        }
        Err(error) => Err(oxetcd_server::Error::Runtime(error).into()),
    };
    if let Err(error) = &outcome {
        // Not `fatal`: Bitnami's entry point deletes the data directory when it sees that level.
        tracing::error!(target: logging::EXIT, error = %error, "etcd stopped");
    }
    drop(logging);
    if hint::is_enabled() && outcome.as_ref().is_err_and(ProgramError::is_address_in_use) {
        eprintln!(
            "Hint: another etcd may be running; stop it, or choose other ports with the --listen-* flags"
        );
    }
    if outcome.is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

async fn member(mut config: Config, args: &[String]) -> Result<(), ProgramError> {
    #[cfg(feature = "failpoints")]
    oxetcd_hooks::failpoints::start_from_environment().map_err(ProgramError::Failpoints)?;
    let mut signals = Signals::new()?;
    // Without a file, SIGHUP ends the process, as it ends etcd. With a file, a SIGHUP during a launch stays
    // pending until the member serves.
    let hangups = config.can_reload().then(|| signal(SignalKind::hangup()));
    let mut hangups = hangups.transpose().map_err(ProgramError::Signals)?;
    loop {
        let member = tokio::select! {
            member = Member::launch(config.clone()) => member?,
            // Startup may wait for peers indefinitely. No client is served yet, and all writes are durable.
            () = signals.any() => return Ok(()),
        };
        notify_ready();
        let reloading = async {
            while let Some(hangups) = &mut hangups
                && hangups.recv().await.is_some()
            {
                member.reload(&mut config, args, &config::environment());
            }
            std::future::pending().await
        };
        let has_failed = tokio::select! {
            () = signals.any() => false,
            () = member.failed() => true,
            never = reloading => never,
        };
        match member.shutdown().await {
            Err(error) if Member::prepare_replacement(&config, &error) && has_failed => {}
            stopped => return Ok(stopped?),
        }
    }
}

async fn proxy(program: Program) -> Result<(), ProgramError> {
    let mut signals = Signals::new()?;
    match program {
        Program::Gateway(options) => {
            let gateway = oxetcd_proxy::gateway::Gateway::listen(options).await?;
            notify_ready();
            tokio::select! { () = signals.any() => {}, () = gateway.run() => {} }
        }
        Program::GrpcProxy(options) => {
            let proxy = oxetcd_proxy::grpc::Proxy::listen(*options).await?;
            let proxy = proxy.with_meter(oxetcd_services::ProxyMeter::default());
            notify_ready();
            proxy.run_until(signals.any()).await;
        }
    }
    Ok(())
}

/// The termination signals.
struct Signals {
    terminate: Signal,
    interrupt: Signal,
}

impl Signals {
    fn new() -> Result<Self, ProgramError> {
        let listen = |kind| signal(kind).map_err(ProgramError::Signals);
        // Go programs ignore these signals, and their tooling sends them. Installing a handler ignores them
        // here too.
        for kind in [SignalKind::user_defined1(), SignalKind::user_defined2(), SignalKind::alarm()] {
            drop(listen(kind)?);
        }
        Ok(Signals {
            terminate: listen(SignalKind::terminate())?,
            interrupt: listen(SignalKind::interrupt())?,
        })
    }

    /// Waits for a termination signal.
    async fn any(&mut self) {
        let signal = tokio::select! {
            _ = self.terminate.recv() => "terminated",
            _ = self.interrupt.recv() => "interrupt",
        };
        tracing::info!(signal, "received signal; shutting down");
    }
}
