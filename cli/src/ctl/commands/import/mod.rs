//! `import`: writes the keys of a file.
//!
//! There are three passes. The first parses the file into a spool. The second compares the spool with the
//! cluster, and finds every obstacle to the import. Only the third writes, in transactions that fail if a key
//! has changed since it was read.

mod batches;
mod check;
mod error;
mod input;
mod plan;
mod write;

use super::bad_args;
use crate::{
    args::{Command, Failure, Flag, Invocation, Matches},
    ctl::{KEY_VALUE, Prompt, Session},
    exit,
    print::Format,
    transfer::{Base64, Options},
};
use batches::Batches;
use plan::{Existing, Leases, Planner, Policy};

/// The limit of a value in the file, at the default of `--max-recv-bytes`.
const MAX_VALUE_BYTES: usize = 64 << 20;
/// With a larger `--max-recv-bytes`, a value in the file may be this many times that size: escapes and base64
/// make it longer.
const JSON_EXPANSION: usize = 4;

static BASE64: Flag = Flag::text(
    "base64",
    "",
    "which of the file's fields are base64: none, keys, values or both (default: by its format)",
)
.choices(&["none", "keys", "values", "both"]);
static DEST_PREFIX: Flag =
    Flag::text("dest-prefix", "", "prefix that replaces --prefix, or else the prefix of the export");
static DRY_RUN: Flag = Flag::switch("dry-run", "show the differences, and write nothing");
static LEASES: Flag =
    Flag::text("leases", "keep", "for leased keys: keep the lease, skip the key, or drop the lease")
        .choices(&["keep", "skip", "drop"]);
static LEASE_TTL: Flag =
    Flag::int("lease-ttl", "seconds for leases that have ended, or whose TTL the file lacks");
static OVERWRITE: Flag = Flag::switch("overwrite", "replace keys that exist with a different value");
static PREFIX: Flag = Flag::text("prefix", "", "import only the keys with this prefix");
static SKIP_EXISTING: Flag = Flag::switch("skip-existing", "keep keys that exist with a different value");

pub(super) static IMPORT: Command = Command {
    usage: "[options] <file>",
    long: "Writes the keys of a file from `export`, `get -w json` or `consul kv export`; the file - is standard input. \
           It checks the whole file first, deletes nothing, and can be run again after an interruption.",
    example: "  etcdctl import app.jsonl --dry-run\n  etcdctl import app.jsonl --dest-prefix /staging/app/",
    group: Some(KEY_VALUE),
    flags: &[&BASE64, &DEST_PREFIX, &DRY_RUN, &LEASES, &LEASE_TTL, &OVERWRITE, &PREFIX, &SKIP_EXISTING],
    run: Some(|invocation| Box::pin(run(invocation))),
    ..Command::new("import", "Writes the keys of an exported file")
};

async fn run(invocation: &mut Invocation) -> Result<(), Failure> {
    let [path] = &invocation.matches.args[..] else {
        return Err(bad_args("import takes one file; - is standard input"));
    };
    let path = path.clone();
    let mut session = Session::begin_anonymous(invocation)?;
    let matches = &invocation.matches;
    let is_simple = session.style.format == Format::Simple;
    if !is_simple && session.style.format != Format::Json {
        return Err(Failure::new(
            exit::BAD_FEATURE,
            "import supports only the output formats simple and json",
        ));
    }
    let policy = policy(matches)?;
    let is_dry_run = matches.bool(&DRY_RUN);
    let given = |flag| matches.is_set(flag).then(|| matches.bytes(flag).into());
    let prefixes = input::Prefixes { source: given(&PREFIX), destination: given(&DEST_PREFIX) };
    let (mut spool, contents) = input::load(&path, options(matches, &session)?, &prefixes)?;
    // Only now, so that in `export | import -` the two prompts do not compete for the terminal.
    let prompt = if input::is_stdin(&path) { Prompt::BesideInput } else { Prompt::BesideOutput };
    session.read_credentials(matches, prompt)?;

    let client = session.connect_for_batches().await?;
    let planner = Planner::new(&client, policy, contents.has_rounded_leases());
    let diff = (is_dry_run && is_simple).then_some(&session.out);
    let checked =
        check::check(&planner, &mut spool, is_dry_run, diff).await.map_err(|error| error.after(None))?;
    if is_dry_run || checked.writes() == 0 {
        return session.show(&checked);
    }
    let batches = Batches::new(&mut spool).map_err(|error| error.after(None))?;
    session.show(&write::write(&planner, batches, &checked).await?)
}

fn options(matches: &Matches, session: &Session) -> Result<Options, Failure> {
    let unknown = || Failure::new(exit::BAD_FEATURE, "--base64 must be none, keys, values or both");
    let base64 = matches.is_set(&BASE64).then(|| Base64::named(&matches.text(&BASE64)).ok_or_else(unknown));
    let max_value_bytes = session.batch_response_bytes().saturating_mul(JSON_EXPANSION).max(MAX_VALUE_BYTES);
    Ok(Options { base64: base64.transpose()?, max_value_bytes })
}

fn policy(matches: &Matches) -> Result<Policy, Failure> {
    let existing = match (matches.bool(&OVERWRITE), matches.bool(&SKIP_EXISTING)) {
        (true, true) => {
            return Err(bad_args(
                "`--overwrite` and `--skip-existing` cannot be set at the same time, choose one",
            ));
        }
        (true, false) => Existing::Overwrite,
        (false, true) => Existing::Skip,
        (false, false) => Existing::Refuse,
    };
    let leases = match matches.text(&LEASES).as_str() {
        "keep" => Leases::Keep,
        "skip" => Leases::Skip,
        "drop" => Leases::Drop,
        _ => return Err(Failure::new(exit::BAD_FEATURE, "--leases must be keep, skip or drop")),
    };
    let fallback_ttl_s = matches.is_set(&LEASE_TTL).then(|| matches.int(&LEASE_TTL));
    if fallback_ttl_s
        .is_some_and(|ttl_s| !(1..=crate::transfer::MAX_TTL_S).contains(&ttl_s) || leases != Leases::Keep)
    {
        return Err(bad_args("--lease-ttl needs a positive number of seconds, and --leases=keep"));
    }
    Ok(Policy { existing, leases, fallback_ttl_s })
}
