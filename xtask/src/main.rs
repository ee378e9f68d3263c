//! Development tasks, run as `cargo xtask <task>`. [`Task`] lists them.

mod bench;
mod build;
mod certs;
mod chains;
mod checks;
mod ci;
mod cluster;
mod command;
mod compat;
mod cuts;
mod dial;
mod differential;
mod dist;
mod failover;
mod help;
mod judge;
mod kube;
mod life;
mod manual;
mod mixed;
mod official;
mod paced;
mod packages;
mod paths;
mod pauses;
mod postgres;
mod protos;
mod relay;
mod release;
mod rig;
mod secured;
mod selected_tests;
mod soak;
mod target;
mod tidy;
mod venv;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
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
    /// Run all checks of CI beyond `cargo test --workspace`.
    Ci(ci::Options),
    /// Run rustfmt's check, tidy, clippy, rustdoc and cargo-deny; changes nothing.
    Verify,
    /// Apply clippy's suggestions, and format.
    Fix,
    /// Check the project's rules: dependencies, import cycles, error types, deprecations, headers and sizes.
    Tidy,
    /// Generate the committed code of the `.proto` files.
    Protos,
    /// Verify random certificate chains, and compare the results with Go's crypto/x509.
    Chains(chains::Options),
    /// Check the schemas of Kubernetes' kinds against their Go sources, and decode Kubernetes' own samples.
    Kube(kube::Options),
    /// Let fifty clients contend for a lock and an election for a minute, with random kills.
    Contend {
        /// Run the members on PostgreSQL: a temporary server, or `OXETCD_TEST_POSTGRES_URL`.
        #[arg(long)]
        postgres: bool,
        /// Duration of each of the two runs: one in which only clients fail, and one in which all do.
        #[arg(long, default_value_t = 60)]
        seconds: u64,
    },
    /// Run a local cluster until Ctrl-C, and print its events.
    Cluster(cluster::Options),
    /// Benchmark servers with the same load, and print the results side by side.
    Bench(bench::Options),
    /// Measure what archiving costs, and the speed and memory of a replay.
    BenchArchive(bench::archive::Options),
    /// Compare the storage engines and etcd on Kubernetes objects, and write the figures into docs/engines.md.
    BenchEngines(bench::engines::Options),
    /// Time starts, a compaction and a new member on a large store, beside the official etcd.
    BenchLarge(bench::large::Options),
    /// Draw the charts of docs/performance.md and docs/engines.md from their tables.
    BenchChart,
    /// Run members of the official etcd and ours in one cluster, under load.
    Mixed(mixed::Options),
    /// Generate valid and invalid certificates for testing TLS.
    Certs(certs::Options),
    /// Build the tarball, the Debian package and the container image.
    Dist(dist::Options),
    /// Run a step of a release, before or after `dist`.
    Release(release::Options),
    /// Follow the manual with the packages, under real systemd, Docker and kubeadm. Needs root and cgroup v1.
    Rig(rig::Options),
    /// Run the commands of the manual, and check its links.
    Manual(manual::Options),
    /// Run scripted commands against the official programs and ours, and compare.
    Compat(compat::Options),
    /// Simulate a power cut at every write of a member and of the offline commands. Needs strace.
    Cuts(cuts::Options),
    /// Send random requests to the official server and to ours, and compare all responses.
    Differential(differential::Options),
    /// Measure the waits after a leader's failure, on a slow disk and between far members, beside the official etcd.
    Failover(failover::Options),
    /// Run random well-behaved clients against the official server and ours: what completes there must complete here.
    Judge(judge::Options),
    /// Package all crates, and run the examples and READMEs against the packages, outside the checkout.
    Packages(packages::Options),
    /// Measure request latency during a defragmentation, or during full scans by another client.
    Pauses(pauses::Options),
    /// Keep a member at full load for minutes, with TLS and users: expects no errors, stable memory and exact counters.
    Soak(soak::Options),
}

/// The load generator shares the cores with the server that it measures.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let matches = help::grouped(Arguments::command()).get_matches();
    let arguments = Arguments::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    let done = match arguments.task {
        Task::Ci(options) => ci::run(&options),
        Task::Verify => ci::verify(),
        Task::Fix => checks::fix(),
        Task::Tidy => tidy::run(),
        Task::Protos => protos::run(),
        Task::Chains(options) => chains::run(&options),
        Task::Kube(options) => kube::run(&options),
        Task::Contend { postgres, seconds } => checks::contend(postgres, seconds),
        Task::Cluster(options) => cluster::run(&options),
        Task::Bench(options) => bench::run(&options),
        Task::BenchArchive(options) => bench::archive::run(&options),
        Task::BenchEngines(options) => bench::engines::run(&options),
        Task::BenchLarge(options) => bench::large::run(&options),
        Task::BenchChart => bench::chart::run(),
        Task::Mixed(options) => mixed::run(&options),
        Task::Certs(options) => certs::run(&options),
        Task::Dist(options) => dist::run(&options),
        Task::Release(options) => release::run(&options),
        Task::Rig(options) => rig::run(&options),
        Task::Manual(options) => manual::run(&options),
        Task::Compat(options) => compat::run(&options),
        Task::Cuts(options) => cuts::run(&options),
        Task::Differential(options) => differential::run(&options),
        Task::Failover(options) => failover::run(&options),
        Task::Judge(options) => judge::run(&options),
        Task::Packages(options) => packages::run(&options),
        Task::Pauses(options) => pauses::run(&options),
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

    #[test]
    fn help_lists_every_task_once() {
        let command = Arguments::command();
        let mut tasks: Vec<&str> = command.get_subcommands().map(|task| task.get_name()).collect();
        let text = help::grouped(Arguments::command()).term_width(0).render_help().to_string();
        let mut listed: Vec<&str> =
            text.lines().filter_map(|line| line.strip_prefix("  ")?.split(' ').next()).collect();
        tasks.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, tasks, "each task belongs to one of the groups in help.rs");
    }
}
