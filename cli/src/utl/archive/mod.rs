//! `archive`: lists, verifies and restores the continuous backups of `etcd --archive-url`.

mod report;

use super::{failed, require, style, usage};
use crate::{
    args::{Command, Failure, Flag, Invocation, Kind},
    exit,
    interrupt::Interrupt,
    print::{Format, Style, show},
    progress, time,
};
use oxetcd_archive::{Archive, Error, Identities, Store, Target};
use oxetcd_datadir::bump::{clock, safe_revision};
use std::{path::PathBuf, time::SystemTime};

static HISTORY: Flag = Flag::text("history", "", "use only the history whose name starts with this");
static IDENTITY: Flag = Flag::new(
    "identity",
    Kind::List,
    "",
    "file with an age secret key, for an encrypted archive; may be repeated",
);
static OUTPUT: Flag = Flag::text("output", "", "snapshot file to write (required)");
static TO_REVISION: Flag = Flag::int("to-revision", "stop at this revision");
static TO_TIME: Flag = Flag::text(
    "to-time",
    "",
    "stop at this time: 2030-01-31T09:14:00Z, \"2030-01-31 09:14\" in the local zone, or \"10m ago\"",
);

pub(super) static ARCHIVE: Command = Command {
    usage: "<subcommand>",
    long: "Works on what members upload with `etcd --archive-url`. The store's credentials come from the same environment \
           variables as theirs. The official etcdutl has no such command.",
    commands: &[&LIST, &RESTORE, &VERIFY],
    ..Command::new("archive", "Lists, verifies and restores continuous backups")
};

static LIST: Command = Command {
    usage: "<url>",
    example: "  etcdutl archive list file:///backup/etcd",
    flags: &[&HISTORY],
    run: Some(|invocation| Box::pin(list(invocation))),
    ..Command::new("list", "Shows the revisions and times that can be restored")
};

static VERIFY: Command = Command {
    usage: "<url>",
    example: "  etcdutl archive verify file:///backup/etcd",
    flags: &[&HISTORY, &IDENTITY],
    run: Some(|invocation| Box::pin(verify(invocation))),
    ..Command::new("verify", "Downloads all objects, and names those that are missing or damaged")
};

static RESTORE: Command = Command {
    usage: "<url>",
    example: "  etcdutl archive restore s3://bucket/prod --to-time 2030-01-31T09:14:00Z --output before.db\n  \
              etcdutl snapshot restore before.db --data-dir restored",
    flags: &[&HISTORY, &IDENTITY, &OUTPUT, &TO_REVISION, &TO_TIME],
    run: Some(|invocation| Box::pin(restore(invocation))),
    ..Command::new("restore", "Writes a snapshot file of a revision or a time, by default the newest")
};

async fn list(invocation: &mut Invocation) -> Result<(), Failure> {
    let style = supported_style(invocation, &[Format::Simple, Format::Json, Format::Table])?;
    let histories = with_archive(invocation, None, |archive, _| Ok(archive.histories())).await?;
    show(&invocation.out, style, &report::Listing(&histories))
}

async fn verify(invocation: &mut Invocation) -> Result<(), Failure> {
    let style = supported_style(invocation, &[Format::Simple, Format::Json])?;
    let verified = with_archive(invocation, None, |archive, progress| archive.verify(progress)).await?;
    show(&invocation.out, style, &report::Verdict(&verified))?;
    match verified.iter().map(|history| history.problems.len()).sum() {
        0 => Ok(()),
        1 => Err(failed("1 object is missing or damaged")),
        count => Err(failed(format!("{count} objects are missing or damaged"))),
    }
}

async fn restore(invocation: &mut Invocation) -> Result<(), Failure> {
    require(invocation, &[&OUTPUT])?;
    let style = supported_style(invocation, &[Format::Simple, Format::Json])?;
    let output = invocation.matches.path(&OUTPUT).ok_or_else(|| usage(invocation, "--output is empty"))?;
    let target = target(invocation)?;
    let path = output.clone();
    let restore = move |archive: &Archive, progress: &mut dyn FnMut(u64, u64)| {
        Ok((archive.restore(target, &path, progress)?, archive.histories().len()))
    };
    let (restored, histories) = with_archive(invocation, Some(target), restore).await?;
    crate::compression::pack_in_place(&output).map_err(|error| {
        failed(format!("{} is restored, but could not be compressed: {error}", output.display()))
    })?;
    for damage in &restored.bypassed {
        errln!("Warning: {damage}; restored without it");
    }
    if restored.log_ends_early {
        errln!(
            "Warning: the archived log stops before that time, at revision {}; unless the cluster was idle or stopped, changes are missing",
            restored.reached.revision
        );
    }
    if let Some((first, last)) = restored.between {
        let last = last.map_or("the end of the log or later".to_owned(), |last| last.to_string());
        errln!(
            "Warning: that time lies between revisions {first} and {last}; the archive cannot tell where, because clocks \
             disagreed or the uploading member was behind. Check the result, or use --to-revision"
        );
    }
    if histories > 1 {
        let id = &restored.history;
        errln!(
            "Warning: the archive has {histories} histories, and {id} was used; see `etcdutl archive list` and --history"
        );
    }
    let bump = safe_revision(restored.highest_revision, clock(SystemTime::now())) - restored.reached.revision;
    show(&invocation.out, style, &report::Reached { restored: &restored, output: &output, bump })
}

fn target(invocation: &Invocation) -> Result<Target, Failure> {
    let matches = &invocation.matches;
    match (matches.is_set(&TO_REVISION), matches.is_set(&TO_TIME)) {
        (true, true) => Err(usage(invocation, "--to-revision and --to-time exclude each other")),
        (true, _) if matches.int(&TO_REVISION) < 1 => {
            Err(usage(invocation, "--to-revision must be at least 1"))
        }
        (true, _) => Ok(Target::Revision(matches.int(&TO_REVISION))),
        (_, true) => {
            let time = time::parse_flag(&TO_TIME, &matches.text(&TO_TIME))?;
            errln!("Restoring up to {time}");
            Ok(Target::Time(time.as_microsecond()))
        }
        _ => Ok(Target::Newest),
    }
}

/// Checks `--write-out` before the work, which may be long.
fn supported_style(invocation: &Invocation, formats: &[Format]) -> Result<Style, Failure> {
    let style = style(invocation)?;
    let unsupported = || {
        Failure::new(exit::BAD_FEATURE, format!("{} not supported as output format", style.format.name()))
            .with_hint("try --write-out=json")
    };
    formats.contains(&style.format).then_some(style).ok_or_else(unsupported)
}

/// Opens the archive, and runs `work` with a progress bar. ^C cancels it, so that it removes its files.
async fn with_archive<T: Send + 'static>(
    invocation: &Invocation,
    target: Option<Target>,
    work: impl FnOnce(&Archive, &mut dyn FnMut(u64, u64)) -> Result<T, Error> + Send + 'static,
) -> Result<T, Failure> {
    let matches = &invocation.matches;
    if matches.args.len() != 1 {
        return Err(usage(invocation, &format!("accepts 1 arg(s), received {}", matches.args.len())));
    }
    let files: Vec<_> =
        matches.list(&IDENTITY).into_iter().filter(|file| !file.is_empty()).map(PathBuf::from).collect();
    let identities = Identities::load(&files).map_err(failed)?;
    let store = Store::open(&matches.arg(0)).map_err(failed)?;
    let mut interrupt = Interrupt::listen()?;
    let history = matches.text(&HISTORY);
    let cancelled = store.clone();
    let mut running = tokio::task::spawn_blocking(move || {
        let mut bar = progress::clock("listing");
        let archive = Archive::open(store, identities, &history, target);
        let done = archive.and_then(|archive| {
            work(&archive, &mut |done, total| {
                if done == total || bar.length() != Some(total) {
                    bar.finish_and_clear();
                    bar = if done == total {
                        progress::clock("finishing")
                    } else {
                        progress::known_bytes(total)
                    };
                }
                bar.set_position(done);
            })
        });
        bar.finish_and_clear();
        done
    });
    loop {
        tokio::select! {
            _ = interrupt.received() => cancelled.cancel(),
            done = &mut running => return done.map_err(failed)?.map_err(failed),
        }
    }
}
