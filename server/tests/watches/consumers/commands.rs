//! The consumers that are commands of etcdctl. Their standard output is a pipe, which fills while it is not
//! read.

use super::{Feed, Item, Target, sockets};
use futures::{StreamExt, stream};
use oxetcd_testkit::beside;
use std::process::Stdio;
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    process::{Child, Command},
};

/// A command that prints its change in one short line.
const REPORT: [&str; 4] = ["--", "sh", "-c", r#"echo "ran $ETCD_WATCH_KEY ${#ETCD_WATCH_VALUE}""#];

/// Starts etcdctl with the words of `line`, and then those of `command`.
fn spawn(api: &str, target: &Target, line: &str, command: &[&str]) -> Child {
    let mut etcdctl = Command::new(beside("oxetcd-cli", "etcdctl"));
    etcdctl.env("ETCDCTL_API", api).arg(format!("--endpoints=http://{}", target.member));
    let patience = if api == "2" { "--timeout=60s" } else { "--dial-timeout=60s --keepalive-timeout=600s" };
    etcdctl.args(patience.split(' ')).args(line.split(' ')).args(command);
    etcdctl.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    etcdctl.kill_on_drop(true).spawn().expect("etcdctl starts")
}

/// The items that `parse` finds in the lines of output. An error is an exit code other than 0 with a message.
fn feed(mut child: Child, mut parse: impl FnMut(&str) -> Option<Item> + Send + 'static) -> Feed {
    let lines = BufReader::new(child.stdout.take().expect("a pipe")).lines();
    let lines =
        stream::unfold(lines, async |mut lines| Some((lines.next_line().await.expect("text")?, lines)));
    let error = stream::iter([child]).filter_map(async |child| {
        let output = child.wait_with_output().await.expect("an exit");
        let has_failed = output.status.code().is_some_and(|code| code != 0) && !output.stderr.is_empty();
        has_failed.then(|| Item::Error(String::from_utf8_lossy(&output.stderr).into()))
    });
    lines.filter_map(move |line| std::future::ready(parse(&line))).chain(error).boxed()
}

/// Parses changes that are printed as a line that ends with the key, and a line with the value.
fn printed_changes() -> impl FnMut(&str) -> Option<Item> {
    let mut key = None;
    move |line| {
        if let Some(key) = key.take() {
            return Some(Item::Change((key, line.len())));
        }
        key = line.find('/').map(|at| line[at..].to_owned());
        Some(Item::Progress(line.strip_prefix("progress notify: ")?.parse().ok()?))
    }
}

/// Parses a line of [`REPORT`]. v3 quotes keys and values.
fn reported_change(line: &str) -> Option<Item> {
    let (quoted, length) = line.strip_prefix("ran ")?.split_once(' ')?;
    let key = quoted.trim_matches('"');
    Some(Item::Change((key.to_owned(), length.parse::<usize>().ok()? - (quoted.len() - key.len()))))
}

fn watch_line(target: &Target) -> String {
    format!("watch --prefix --rev={} {}", target.revision + 1, target.dir)
}

pub(super) fn watch(target: &Target) -> Feed {
    feed(spawn("3", target, &watch_line(target), &[]), printed_changes())
}

pub(super) fn interactive_watch(mut target: Target) -> Feed {
    let mut child = spawn("3", &target, "watch -i", &[]);
    let mut input = child.stdin.take().expect("a pipe");
    // The end of its input would end the command, so the task's result keeps the pipe open.
    let typist = tokio::spawn(async move {
        input.write_all((watch_line(&target) + "\n").as_bytes()).await.expect("written");
        while target.progress.changed().await.is_ok() && input.write_all(b"progress\n").await.is_ok() {}
        input
    });
    feed(child, printed_changes()).inspect(move |_| _ = &typist).boxed()
}

pub(super) fn watch_with_command(target: &Target) -> Feed {
    feed(spawn("3", target, &watch_line(target), &REPORT), reported_change)
}

/// The changes at the mirror's destination.
pub(super) async fn make_mirror(target: Target) -> Feed {
    let line = format!("make-mirror --prefix={} --rev={} {}", target.dir, target.revision + 1, target.mirror);
    let command = feed(spawn("3", &target, &line, &[]), |_| None);
    // The destination has its own revisions.
    let mirrored = sockets::client(target.mirror, 0, target).await;
    stream::select(command, mirrored.filter(|item| std::future::ready(!matches!(item, Item::Progress(_)))))
        .boxed()
}

pub(super) fn v2_watch(target: &Target) -> Feed {
    let line = format!("watch --forever --recursive --after-index={} {}", target.index, target.dir);
    feed(spawn("2", target, &line, &[]), printed_changes())
}

pub(super) fn v2_exec_watch(target: &Target) -> Feed {
    let line = format!("exec-watch --recursive --after-index={} {}", target.index, target.dir);
    feed(spawn("2", target, &line, &REPORT), reported_change)
}
