//! The subcommands `etcd gateway` and `etcd grpc-proxy`, which have their own flags.

mod arguments;
mod gateway;
mod grpc_proxy;

use crate::{
    exit::Exit,
    flag::{Effect, Flag},
    settings::Settings,
};
use oxetcd_logging::{Level, LogOptions, Notice};

/// A subcommand of `etcd`.
#[derive(Clone, Copy, Debug)]
pub struct Subcommand {
    /// Its name, which precedes `start`.
    pub name: &'static str,
    /// Its flags.
    pub flags: &'static [Flag],
}

/// All subcommands.
pub const SUBCOMMANDS: &[Subcommand] = &[
    Subcommand { name: "gateway", flags: gateway::GATEWAY_FLAGS },
    Subcommand { name: "grpc-proxy", flags: grpc_proxy::GRPC_PROXY_FLAGS },
];

/// A parsed subcommand invocation.
#[derive(Clone, Debug)]
pub struct Run {
    /// The subcommand and its options.
    pub program: Program,
    /// Logging options.
    pub log: LogOptions,
    /// Messages to log once logging is set up.
    pub notices: Vec<Notice>,
}

/// A subcommand with its settings.
#[derive(Clone, Debug)]
pub enum Program {
    /// `etcd gateway start`
    Gateway(oxetcd_proxy::gateway::Options),
    /// `etcd grpc-proxy start`
    GrpcProxy(Box<oxetcd_proxy::grpc::Options>),
}

impl Run {
    /// Parses a command line that starts with the program name; `None` if it names no subcommand.
    ///
    /// # Errors
    /// When the program should print something and exit: help, or an error.
    pub fn load(args: &[String]) -> Option<Result<Run, Exit>> {
        let name = args.get(1)?;
        let command = SUBCOMMANDS.iter().find(|command| name == command.name)?;
        let help = || Exit { code: 0, stdout: help(command), ..Exit::default() };
        if args.iter().any(|arg| arg == "-h" || arg == "--help") {
            return Some(Err(help()));
        }
        let settings = match arguments::parse(command, &args[2..]) {
            Ok(Some(settings)) => settings,
            Ok(None) => return Some(Err(help())),
            Err(error) => return Some(Err(Exit::plain(1, &error.report(command)))),
        };
        Some(Run::of(command, &settings, args).map_err(|error| Exit::plain(1, &error.to_string())))
    }

    fn of(
        command: &Subcommand,
        settings: &Settings,
        args: &[String],
    ) -> Result<Run, grpc_proxy::OptionsError> {
        let mut log = LogOptions::default();
        let program = match command.name {
            "gateway" => Program::Gateway(gateway::options(settings)),
            _ => {
                if settings.get(&grpc_proxy::DEBUG) {
                    log.level = Level::Debug;
                }
                Program::GrpcProxy(Box::new(grpc_proxy::options(settings)?))
            }
        };
        let mut notices = vec![Notice::new(Level::Info, "Running: ").routine().with("args", args)];
        for flag in command.flags.iter().filter(|flag| settings.given(flag).is_some()) {
            if let Effect::Never(why) = flag.effect {
                let notice = Notice::new(Level::Warn, "a flag is accepted but has no effect");
                notices.push(notice.with("flag", format!("--{}", flag.name)).with("reason", why));
            }
        }
        Ok(Run { program, log, notices })
    }
}

fn help(command: &Subcommand) -> String {
    let mut out = format!("Usage:\n  etcd {} start [flags]\n\nFlags:\n", command.name);
    for flag in command.flags {
        out.push_str(&format!("  --{} '{}'\n    {}\n", flag.name, flag.default, flag.help));
    }
    out
}
