//! The `etcdctl` program.

use oxetcd_cli::{ctl, exit, hide, log, print::Output, v2ctl};
use std::{os::unix::ffi::OsStringExt, process::ExitCode};

fn main() -> ExitCode {
    oxetcd_cli::run_if_lock_guard();
    oxetcd_cli::exit_on_signals_as_init();
    oxetcd_gotext::hint::enable_on_terminal();
    log::to_stderr(oxetcd_logging::Format::Json);
    let args = std::env::args_os().skip(1).map(OsStringExt::into_vec).collect();
    hide::passwords();
    // The command runs on this thread, and blocks it on its output. The worker meanwhile serves connections
    // and signals.
    let runtime = match tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            eprintln!("Error: cannot start: {error}");
            return ExitCode::from(1);
        }
    };
    let tasks = tokio::task::LocalSet::new();
    let out = Output::stdout();
    let code = match std::env::var("ETCDCTL_API").as_deref() {
        Ok("2") => tasks.block_on(&runtime, v2ctl::run(args, out)),
        Ok("3" | "") | Err(_) => tasks.block_on(&runtime, ctl::run(args, out)),
        Ok(other) => {
            eprintln!("unsupported API version: {other}");
            exit::ERROR
        }
    };
    // A runtime thread may be blocked on standard input; do not wait for it.
    runtime.shutdown_background();
    ExitCode::from(code)
}
