//! The groups in `cargo xtask --help`. clap would list all subcommands under one heading.

use clap::Command;

/// Each heading, with the names of its tasks.
const GROUPS: [(&str, &[&str]); 7] = [
    ("Work on the code", &["verify", "fix", "tidy", "protos"]),
    ("Try it locally", &["cluster", "certs"]),
    ("Check the whole project", &["ci", "manual", "packages"]),
    ("Compare with etcd, Go and Kubernetes", &["compat", "differential", "judge", "mixed", "chains", "kube"]),
    ("Test under faults and load", &["contend", "cuts", "soak"]),
    (
        "Measure",
        &["bench", "bench-archive", "bench-engines", "bench-large", "bench-chart", "failover", "pauses"],
    ),
    ("Release", &["dist", "rig", "release"]),
];

/// Replaces the list of subcommands in the help of `command` with one in groups. The summaries stay clap's.
pub(crate) fn grouped(command: Command) -> Command {
    let width = command.get_subcommands().map(|task| task.get_name().len()).max().unwrap_or(0);
    let mut list = String::new();
    for (heading, names) in GROUPS {
        list += &format!("{heading}:\n");
        for name in names {
            let about = command.find_subcommand(name).and_then(Command::get_about);
            list += &format!("  {name:width$}  {}\n", about.map(ToString::to_string).unwrap_or_default());
        }
        list.push('\n');
    }
    list += "`cargo xtask <COMMAND> --help` shows the options of a task.";
    command.help_template("{about-with-newline}\n{usage-heading} {usage}{after-help}").after_help(list)
}
