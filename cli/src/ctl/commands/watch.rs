//! `watch`: shows the changes of keys as they happen, and runs a command for each.

use super::{
    bad_args,
    exec::{describe, describe_spawn_error},
    get::DECODE,
    watch_args::{FLAGS, INTERACTIVE, InteractiveLine, KeysFromEnvironment, WatchLine, parse_interactive},
};
use crate::{
    args::{Command, Failure, Invocation},
    ctl::KEY_VALUE,
    ctl::Session,
    exit,
    go::quote::quote,
    print::{Decoder, Output, Style, WatchShown, show},
    waiting,
};
use futures::FutureExt as _;
use oxetcd_api::mvccpb::{Event, event::EventType};
use oxetcd_client::{Watch, WatchUpdate};
use std::{
    io::{self},
    os::unix::ffi::OsStringExt as _,
    rc::Rc,
};
use tokio::sync::mpsc;

pub(super) static WATCH: Command = Command {
    usage: "[options] [key or prefix] [range_end] [--] [exec-command arg1 arg2 ...]",
    example: "  etcdctl watch /app/ --prefix\n  etcdctl watch /app/name -- sh -c 'echo $ETCD_WATCH_VALUE'",
    group: Some(KEY_VALUE),
    flags: FLAGS,
    run: Some(|invocation| Box::pin(run(invocation))),
    ..Command::new("watch", "Watches a key or a range for changes")
};

async fn run(invocation: &mut Invocation) -> Result<(), Failure> {
    let variable = |name: &str| std::env::var_os(name).unwrap_or_default().into_vec();
    let environment = KeysFromEnvironment {
        key: variable("ETCDCTL_WATCH_KEY"),
        range_end: variable("ETCDCTL_WATCH_RANGE_END"),
    };
    if environment.key.is_empty() && !environment.range_end.is_empty() {
        let end = quote(&environment.range_end);
        return Err(bad_args(format!("ETCDCTL_WATCH_KEY is empty but got ETCDCTL_WATCH_RANGE_END={end}")));
    }
    if invocation.matches.bool(&INTERACTIVE) {
        return interactive(invocation, environment).await;
    }
    let line = WatchLine::new(&invocation.matches, &environment).map_err(bad_args)?;
    let session = super::get::begin(invocation)?;
    let client = session.connect().await?;
    let request = line.request().map_err(bad_args)?;
    let watch = client.require_leader().watch(request);
    show_changes(watch, line, &session, false).await?;
    Err(Failure::new(exit::INTERRUPTED, "watch is canceled by the server"))
}

/// Starts watches from lines of standard input. They share one stream, so a progress request covers all of
/// them.
async fn interactive(invocation: &mut Invocation, environment: KeysFromEnvironment) -> Result<(), Failure> {
    let session = Rc::new(super::get::begin(invocation)?);
    let watcher = session.connect().await?.require_leader().watcher();
    waiting::for_input("type a line such as `watch KEY` for each watch, or `progress`");
    let mut lines = read_lines();
    loop {
        let line = lines.recv().await.unwrap_or(Err(InputError::Eof)).map_err(|problem| {
            Failure::new(exit::INVALID_INPUT, format!("error reading watch request line: {problem}"))
        })?;
        match parse_interactive(&line, &environment).map_err(bad_args)? {
            InteractiveLine::Progress => watcher.request_progress(),
            InteractiveLine::Invalid(message) => errln!("{message}"),
            InteractiveLine::Watch(mut line) => {
                line.decode |= invocation.matches.bool(&DECODE);
                let watch = watcher.watch(line.request().map_err(bad_args)?);
                let session = session.clone();
                tokio::task::spawn_local(async move {
                    if let Err(failure) = show_changes(watch, line, &session, true).await {
                        session.out.flush();
                        if let Some(message) = failure.message {
                            errln!("Error: {message}");
                        }
                        std::process::exit(failure.code.into());
                    }
                });
            }
        }
    }
}

#[derive(Debug, thiserror::Error)]
enum InputError {
    #[error("EOF")]
    Eof,
    #[error(transparent)]
    Read(io::Error),
}

/// Reads lines of standard input, without line endings, on a thread because reading blocks.
fn read_lines() -> mpsc::Receiver<Result<Vec<u8>, InputError>> {
    let (sender, lines) = mpsc::channel(1);
    std::thread::spawn(move || {
        let mut input = crate::input::TextInput::stdin();
        loop {
            let line = input.read_line(oxetcd_gotext::input::Limit::Settings).map_err(InputError::Read);
            let line = line
                .and_then(|mut line| line.pop_if(|end| *end == b'\n').map(|_| line).ok_or(InputError::Eof));
            let last = line.is_err();
            if sender.blocking_send(line).is_err() || last {
                return;
            }
        }
    });
    lines
}

/// Prints a watch's updates until it ends.
async fn show_changes(
    mut watch: Watch,
    WatchLine { exec, decode, .. }: WatchLine,
    session: &Session,
    is_interactive: bool,
) -> Result<(), Failure> {
    let out = session.out.clone();
    let style = session.style;
    let mut decoder = decode.then(|| Decoder::new(&out, style)).transpose()?;
    let first = next_update(&mut watch, &out);
    // A notice would break into the next line that is being typed.
    let mut next = if is_interactive {
        first.await
    } else {
        waiting::explain("changes; Ctrl+C ends the watch", first).await
    };
    while let Some(update) = next {
        show_update(&update, &out, style, decoder.as_mut())?;
        if !exec.is_empty() {
            out.flush();
            let revision = update.response.header.map_or(0, |header| header.revision);
            for event in &update.response.events {
                run_command(session, &exec, revision, event).await?;
            }
        }
        next = next_update(&mut watch, &out).await;
    }
    out.flush();
    Ok(())
}

/// The next update. Flushes before it waits, so that a burst of updates is flushed once.
async fn next_update(watch: &mut Watch, out: &Output) -> Option<WatchUpdate> {
    if let Some(ready) = watch.next().now_or_never() {
        return ready;
    }
    out.flush();
    watch.next().await
}

fn show_update(
    update: &WatchUpdate,
    out: &Output,
    style: Style,
    decoder: Option<&mut Decoder>,
) -> Result<(), Failure> {
    if update.response.canceled {
        out.flush();
        let why = update.error.as_ref().map_or("<nil>".to_owned(), ToString::to_string);
        errln!("watch was canceled ({why})");
    }
    if update.is_progress() {
        let revision = update.response.header.map_or(0, |header| header.revision);
        out.line(format_args!("progress notify: {revision}"));
    }
    let Some(decoder) = decoder else { return show(out, style, &WatchShown(&update.response)) };
    for event in &update.response.events {
        decoder.event(event);
    }
    Ok(())
}

/// Runs the command with the event in its environment.
async fn run_command(
    session: &Session,
    exec: &[Vec<u8>],
    revision: i64,
    event: &Event,
) -> Result<(), Failure> {
    let kind = if event.r#type() == EventType::Put { "PUT" } else { "DELETE" };
    let kv = event.kv.clone().unwrap_or_default();
    let status = session
        .child_command(exec)
        .env("ETCD_WATCH_REVISION", revision.to_string())
        .env("ETCD_WATCH_EVENT_TYPE", quote(kind))
        .env("ETCD_WATCH_KEY", quote(&kv.key))
        .env("ETCD_WATCH_VALUE", quote(&kv.value))
        .status()
        .await;
    let problem = match status {
        Ok(status) if status.success() => return Ok(()),
        Ok(status) => describe(status),
        Err(error) => describe_spawn_error(&exec[0], &error),
    };
    let command: Vec<_> = exec.iter().map(quote).collect();
    errln!("command [{}] error ({problem})", command.join(" "));
    Err(Failure::silent(exit::ERROR))
}
