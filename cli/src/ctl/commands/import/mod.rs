//! `import`: writes the keys of a file or a directory.

mod input;

use super::{
    bad_args,
    reconcile::{
        self, DRY_RUN, EXIT_CODE, Existing, FINGERPRINT, Goal, IF_UNCHANGED_SINCE, Leases, Policy, Prune,
        Run, Scope, YES,
    },
};
use crate::{
    args::{Command, Failure, Flag, Invocation, Matches},
    ctl::{KEY_VALUE, Prompt, Session},
    exit,
    transfer::{Base64, Contents, Options, Spool},
};
use input::Prefixes;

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
static DEST_PREFIX: Flag = Flag::text(
    "dest-prefix",
    "",
    "prefix for a directory's files, or the one that replaces --prefix or the export's prefix",
);
static LEASES: Flag =
    Flag::text("leases", "keep", "for leased keys: keep the lease, skip the key, or drop the lease")
        .choices(&["keep", "skip", "drop"]);
static LEASE_TTL: Flag =
    Flag::int("lease-ttl", "seconds for leases that have ended, or whose TTL the file lacks");
static OVERWRITE: Flag = Flag::switch("overwrite", "replace keys that exist with a different value");
static PREFIX: Flag = Flag::text("prefix", "", "import only the keys with this prefix");
static PRUNE: Flag =
    Flag::switch("prune", "delete the keys under the prefix that the source lacks, except leased ones");
static SKIP_EXISTING: Flag = Flag::switch("skip-existing", "keep keys that exist with a different value");

pub(super) static IMPORT: Command = Command {
    usage: "[options] <file or directory>",
    long: "Writes the keys of a file from `export`, `get -w json` or `consul kv export`; the file - is standard input. \
           In a directory, each file is a key, except dot files. The whole source is checked first, and nothing is \
           deleted without --prune.",
    example: "  etcdctl import app.jsonl --dest-prefix /staging/app/\n  \
              etcdctl import ./config --dest-prefix /config/ --overwrite --prune --dry-run",
    group: Some(KEY_VALUE),
    flags: &[
        &BASE64,
        &DEST_PREFIX,
        &DRY_RUN,
        &EXIT_CODE,
        &FINGERPRINT,
        &IF_UNCHANGED_SINCE,
        &LEASES,
        &LEASE_TTL,
        &OVERWRITE,
        &PREFIX,
        &PRUNE,
        &SKIP_EXISTING,
        &YES,
    ],
    run: Some(|invocation| Box::pin(reconcile::with_exit_code(invocation, run))),
    usage_exit_code: exit::BAD_ARGS,
    ..Command::new("import", "Writes the keys of an exported file or a directory")
};

async fn run(invocation: &mut Invocation) -> Result<bool, Failure> {
    let [path] = &invocation.matches.args[..] else {
        return Err(bad_args("import takes one file or directory; - is standard input"));
    };
    let path = path.clone();
    let run = Run::new(&invocation.matches)?;
    let mut session = Session::begin_anonymous(invocation)?;
    reconcile::check_format(&session, "import")?;
    let matches = &invocation.matches;
    let policy = policy(matches)?;
    let given = |flag| matches.is_set(flag).then(|| matches.bytes(flag).into());
    let prefixes =
        Prefixes { source: given(&PREFIX), destination: given(&DEST_PREFIX), prunes: matches.bool(&PRUNE) };
    let prefix = prefixes.destination.clone().or(prefixes.source.clone());
    let is_directory = input::is_directory(&path);
    let prune = matches.bool(&PRUNE).then_some(if is_directory { Prune::ExceptDotFiles } else { Prune::All });
    if prefix.is_none() && (prune.is_some() || matches.is_set(&IF_UNCHANGED_SINCE)) {
        return Err(bad_args(
            "--prune and --if-unchanged-since need a prefix; name it with --dest-prefix or --prefix",
        ));
    }
    if let (Some(_), Some(prefix)) = (prune, &prefix) {
        reconcile::require_separator(prefix, "--prune")?;
    }
    let options = options(matches, &session)?;
    let (source, contents) = match is_directory {
        true => (load_directory(&path, options, &prefixes)?, Contents::default()),
        false => input::load(&path, options, &prefixes)?,
    };
    if prune.is_some() && contents.is_limited {
        return Err(Failure::new(
            exit::INVALID_INPUT,
            "--prune would delete the keys that `get --limit` left out",
        ));
    }
    // Only now, so that in `export | import -` the two prompts do not compete for the terminal.
    let prompt = if input::is_stdin(&path) { Prompt::BesideInput } else { Prompt::BesideOutput };
    session.read_credentials(matches, prompt)?;

    // An interrupted import has itself changed the prefix, so `--if-unchanged-since` would refuse to resume it.
    let omitted = [&IF_UNCHANGED_SINCE, &FINGERPRINT, &DRY_RUN, &EXIT_CODE, &YES].map(|flag| flag.name);
    let flags = IMPORT.flags.iter().copied().filter(|flag| !omitted.contains(&flag.name));
    let resume = run.command_line.import(&path, matches, flags);
    // Files have no leases, so for a directory the flag can only mean those in the cluster.
    let leases =
        if is_directory && policy.leases == Leases::Skip { Leases::SkipEither } else { policy.leases };
    let policy = Policy { leases, has_rounded_leases: contents.has_rounded_leases(), ..policy };
    let client = session.connect_for_batches().await?;
    let goal = Goal { source, policy, scope: prefix.map(Scope::Prefix), prune };
    run.reconcile(&session, &client, goal, resume).await
}

fn load_directory(path: &[u8], options: Options, prefixes: &Prefixes) -> Result<Spool, Failure> {
    if options.base64.is_some() || prefixes.source.is_some() {
        return Err(bad_args(
            "--base64 and --prefix do not apply to a directory; name its prefix with --dest-prefix",
        ));
    }
    let Some(prefix) = &prefixes.destination else {
        return Err(bad_args("a directory needs --dest-prefix, such as /config/"));
    };
    if !prefix.is_empty() {
        reconcile::require_separator(prefix, "a directory")?;
    }
    input::load_directory(path, prefix, options.max_value_bytes)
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
    Ok(Policy { existing, leases, fallback_ttl_s, has_rounded_leases: false })
}
