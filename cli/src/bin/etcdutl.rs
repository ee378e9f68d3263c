//! The `etcdutl` program.

use oxetcd_cli::{args, hide, log, print::Output, utl};
use std::{os::unix::ffi::OsStringExt, process::ExitCode};

fn main() -> ExitCode {
    oxetcd_cli::exit_on_signals_as_init();
    oxetcd_gotext::hint::enable_on_terminal();
    log::to_stderr(oxetcd_logging::Format::Console);
    let args = std::env::args_os().skip(1).map(OsStringExt::into_vec).collect();
    hide::passwords();
    // Most commands only do file I/O.
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            eprintln!("Error: cannot start: {error}");
            return ExitCode::from(1);
        }
    };
    ExitCode::from(runtime.block_on(args::run(&utl::ETCDUTL, args, Output::stdout())))
}
