//! Development tasks, run as `cargo xtask <task>`. [`Task`] lists them.

mod bench;
mod build;
mod certs;
mod checks;
mod ci;
mod command;
mod compat;
mod dial;
mod differential;
mod dist;
mod failover;
mod judge;
mod link;
mod long_tests;
mod manual;
mod mixed;
mod official;
mod outside;
mod paced;
mod packages;
mod parallel;
mod paths;
mod protos;
mod release;
mod rig;
mod selected_tests;
mod soak;
mod target;
mod tidy;
mod venv;

use clap::{Parser, Subcommand};
use std::process::ExitCode;

#[derive(Parser)]
#[command(
    name = "cargo xtask",
    bin_name = "cargo xtask",
    about = "Development tasks of oxetcd",
    disable_version_flag = true
)]
struct Arguments {
    #[command(subcommand)]
    task: Task,
}

#[derive(Subcommand)]
enum Task {
    /// Run rustfmt's check, tidy, clippy, rustdoc and cargo-deny; changes nothing.
    Verify,
    /// Apply clippy's suggestions, and format.
    Fix,
    /// Check the rules of the architecture: dependencies, cores, import cycles, deprecations and safety
    /// rules.
    Tidy,
    /// Generate the committed code of the `.proto` files.
    Protos,

    /// Run all checks of CI beyond `cargo test --workspace`.
    Ci(ci::Options),
    /// Run the commands of the manual, and check its links.
    Manual(manual::Options),
    /// Package all crates, and run the examples and READMEs against the packages, outside the checkout.
    Packages,

    /// Run scripted commands against the official binaries and ours, and compare.
    Compat(compat::Options),
    /// Send random requests to the official server and to ours, and compare all responses.
    Differential(differential::Options),
    /// Run random well-behaved clients against both servers: what completes on etcd must complete on ours.
    Judge(judge::Options),
    /// Run members of the official etcd and ours in one cluster, under load.
    Mixed(mixed::Options),
    /// Verify random certificate chains, and compare the results with Go's crypto/x509.
    Chains {
        /// Number of chains.
        #[arg(long, default_value_t = 2000)]
        count: u64,
        /// The same seed gives the same chains.
        #[arg(long, default_value_t = 1)]
        seed: u64,
    },
    /// Check the schemas of Kubernetes' kinds against their Go sources, and decode Kubernetes' own samples.
    Kube {
        /// Regenerate the schemas first.
        #[arg(long)]
        write: bool,
    },

    /// Let fifty clients contend for a lock and an election for a minute, with random kills.
    Contend {
        /// Run the members on PostgreSQL: a temporary server, or `OXETCD_TEST_POSTGRES_URL`.
        #[arg(long)]
        postgres: bool,
        /// Duration of each of the two runs: one in which only clients fail, and one in which all do.
        #[arg(long, default_value_t = 60)]
        seconds: u64,
    },
    /// Simulate a power cut at every write of a member and of the offline commands. Needs strace.
    Cuts(long_tests::Cuts),
    /// Keep a member at full load for minutes: expects no errors, stable memory and exact counters.
    Soak(soak::Options),

    /// Benchmark servers with the same load, and print the results side by side.
    Bench(bench::Options),
    /// Measure the waits after a leader's failure, on a slow disk and between distant members, beside etcd.
    Failover(failover::Options),

    /// Build the tarball, the Debian package and the container image.
    Dist(dist::Options),
    /// Follow the manual with the packages, under real systemd, Docker and kubeadm. Needs root and cgroup v1.
    Rig(rig::Options),
    /// Run a step of a release, before or after `dist`.
    Release(release::Options),
}

/// The load generator shares the cores with the server that it measures.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let done = match Arguments::parse().task {
        Task::Ci(options) => ci::run(&options),
        Task::Verify => ci::verify(),
        Task::Fix => checks::fix(),
        Task::Tidy => tidy::run(),
        Task::Protos => protos::run(),
        Task::Chains { count, seed } => long_tests::chains(count, seed),
        Task::Kube { write } => long_tests::kube(write),
        Task::Contend { postgres, seconds } => checks::contend(postgres, seconds),
        Task::Bench(options) => bench::run(&options),
        Task::Mixed(options) => mixed::run(&options),
        Task::Dist(options) => dist::run(&options),
        Task::Release(options) => release::run(&options),
        Task::Rig(options) => rig::run(&options),
        Task::Manual(options) => manual::run(&options),
        Task::Compat(options) => compat::run(&options),
        Task::Cuts(test) => test.run(),
        Task::Differential(options) => differential::run(&options),
        Task::Failover(options) => failover::run(&options),
        Task::Judge(options) => judge::run(&options),
        Task::Packages => packages::run(),
        Task::Soak(options) => soak::run(&options),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn the_options_of_all_tasks_are_consistent() {
        Arguments::command().debug_assert();
    }
}
