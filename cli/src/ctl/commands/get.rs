//! `get`: reads keys.

use super::{bad_args, failed, is_serializable, timeline::Timeline};
use crate::{
    args::{Command, Failure, Flag, Invocation, Matches},
    ctl::{KEY_VALUE, Session},
    exit,
    print::{Decoder, Format},
    time,
};
use bytes::Bytes;
use oxetcd_api::{
    KeyRange,
    etcdserverpb::{
        RangeRequest, RangeResponse,
        range_request::{SortOrder, SortTarget},
    },
};
use oxetcd_client::{Client, Error};

static AT: Flag = Flag::text("at", "", "read the state at this time: \"2030-01-31 09:14\" or \"10m ago\"");
pub(super) static CONSISTENCY: Flag =
    Flag::text("consistency", "l", "l: linearizable; s: serializable, which may be stale")
        .choices(&["l", "s"]);
static COUNT_ONLY: Flag = Flag::switch("count-only", "get only the number of keys");
pub(super) static DECODE: Flag = Flag::switch("decode", "show Kubernetes objects as YAML");
static FROM_KEY: Flag =
    Flag::switch("from-key", "get all keys greater than or equal to the key, in byte order");
static KEYS_ONLY: Flag = Flag::switch("keys-only", "get keys without their values");
static LIMIT: Flag = Flag::int("limit", "maximum number of keys");
static MAX_CREATE_REV: Flag = Flag::int("max-create-rev", "maximum create revision");
static MAX_MOD_REV: Flag = Flag::int("max-mod-rev", "maximum modification revision");
static MIN_CREATE_REV: Flag = Flag::int("min-create-rev", "minimum create revision");
static MIN_MOD_REV: Flag = Flag::int("min-mod-rev", "minimum modification revision");
static ORDER: Flag = Flag::text("order", "", "order of the keys: ASCEND or DESCEND (ascending if not given)")
    .choices(&["ASCEND", "DESCEND"]);
static PREFIX: Flag = Flag::switch("prefix", "get all keys with this prefix");
static PRINT_VALUE_ONLY: Flag =
    Flag::switch("print-value-only", "show values without their keys, in the format \"simple\"");
static REV: Flag = Flag::int("rev", "read at this revision");
static SORT_BY: Flag = Flag::text("sort-by", "", "sort target: CREATE, KEY, MODIFY, VALUE, or VERSION")
    .choices(&["CREATE", "KEY", "MODIFY", "VALUE", "VERSION"]);
static STREAM: Flag = Flag::switch("stream", "stream the result in chunks (RangeStream)");

pub(super) static GET: Command = Command {
    usage: "[options] <key> [range_end]",
    example: "  etcdctl get /app/name\n  etcdctl get /app/ --prefix --keys-only",
    group: Some(KEY_VALUE),
    flags: &[
        &AT,
        &CONSISTENCY,
        &COUNT_ONLY,
        &DECODE,
        &FROM_KEY,
        &KEYS_ONLY,
        &LIMIT,
        &MAX_CREATE_REV,
        &MAX_MOD_REV,
        &MIN_CREATE_REV,
        &MIN_MOD_REV,
        &ORDER,
        &PREFIX,
        &PRINT_VALUE_ONLY,
        &REV,
        &SORT_BY,
        &STREAM,
    ],
    run: Some(|invocation| Box::pin(run(invocation))),
    ..Command::new("get", "Reads a key or a range of keys")
};

async fn run(invocation: &mut Invocation) -> Result<(), Failure> {
    let mut request = request_without_time(&invocation.matches)?;
    let at = time_of(&invocation.matches)?;
    let mut session = begin(invocation)?;
    let matches = &invocation.matches;
    let mut deadline = session.deadline();
    let client = session.connect().await?;
    if let Some(time) = at {
        request.revision = Timeline::new(&session, &client).revision_at(time).await?;
        deadline = session.deadline();
    }
    let checked = check_format(matches, &mut session);
    let decoder = matches.bool(&DECODE).then(|| Decoder::new(&session.out, session.style)).transpose()?;
    let mut decoder = decoder.map(|decoder| decoder.for_range(!request.range_end.is_empty()));
    let mut show = |response: &RangeResponse| match &mut decoder {
        Some(decoder) => {
            for kv in &response.kvs {
                decoder.key_value(kv);
            }
            Ok(())
        }
        None => session.show(response),
    };
    let is_streamed = matches.bool(&STREAM);
    // Other formats need the whole response.
    if is_streamed && session.style.format == Format::Simple && checked.is_ok() {
        return stream(&session, &client, request, show).await;
    }
    let client = client.with_deadline(deadline);
    let response = if is_streamed {
        client.range_stream(request).await.map_err(failed)?.collect().await
    } else {
        client.range(request).await
    };
    let response = response.map_err(failed)?;
    checked?;
    show(&response)
}

/// The time of `--at`.
fn time_of(matches: &Matches) -> Result<Option<jiff::Timestamp>, Failure> {
    if matches.is_set(&AT) && matches.is_set(&REV) {
        return Err(bad_args("`--at` and `--rev` cannot be set at the same time, choose one"));
    }
    matches.is_set(&AT).then(|| time::parse_flag(&AT, &matches.text(&AT))).transpose()
}

/// With `--decode` or `--at`, a command is no longer one of etcd's.
pub(super) fn begin(invocation: &mut Invocation) -> Result<Session, Failure> {
    if invocation.matches.bool(&DECODE) || invocation.matches.is_set(&AT) {
        Session::begin_extension(invocation)
    } else {
        Session::begin(invocation)
    }
}

/// Prints chunks as they arrive. The command timeout limits the wait for each, so the reader's time does not
/// count.
async fn stream(
    session: &Session,
    client: &Client,
    request: RangeRequest,
    mut show: impl FnMut(&RangeResponse) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let mut chunks = in_time(session, client.range_stream(request)).await?;
    while let Some(chunk) = in_time(session, chunks.next()).await? {
        show(&chunk)?;
    }
    Ok(())
}

async fn in_time<T>(session: &Session, call: impl Future<Output = Result<T, Error>>) -> Result<T, Failure> {
    let result = tokio::time::timeout_at(session.deadline(), call).await;
    result.unwrap_or(Err(Error::DeadlineExceeded)).map_err(failed)
}

/// Validates flags that require a certain format. As in etcdctl, the error is reported after the call.
fn check_format(matches: &Matches, session: &mut Session) -> Result<(), Failure> {
    if matches.bool(&COUNT_ONLY) && session.style.format != Format::Fields {
        return Err(bad_args("--count-only is only for `--write-out=fields`"));
    }
    if matches.bool(&PRINT_VALUE_ONLY) {
        if session.style.format != Format::Simple {
            return Err(bad_args("print-value-only is only for `--write-out=simple`"));
        }
        session.style.value_only = true;
    }
    Ok(())
}

/// Builds the request of a `get` within `txn`.
pub(super) fn range_request(matches: &Matches) -> Result<RangeRequest, Failure> {
    if matches.is_set(&AT) {
        return Err(bad_args("a transaction cannot use --at; use --rev"));
    }
    request_without_time(matches)
}

/// Builds the request from the arguments, and from all flags except `--at`.
fn request_without_time(matches: &Matches) -> Result<RangeRequest, Failure> {
    let prefix = matches.bool(&PREFIX);
    let from_key = matches.bool(&FROM_KEY);
    let Some(key) = matches.args.first() else {
        return Err(bad_args("get command needs one argument as key and an optional argument as range_end"));
    };
    if prefix && from_key {
        return Err(bad_args("`--prefix` and `--from-key` cannot be set at the same time, choose one"));
    }
    let keys_only = matches.bool(&KEYS_ONLY);
    let count_only = matches.bool(&COUNT_ONLY);
    if keys_only && count_only {
        return Err(bad_args("`--keys-only` and `--count-only` cannot be set at the same time, choose one"));
    }
    let serializable = is_serializable(&matches.text(&CONSISTENCY))?;
    let end = matches.args.get(1);
    if end.is_some() && (prefix || from_key) {
        return Err(bad_args(
            "too many arguments, only accept one argument when `--prefix` or `--from-key` is set",
        ));
    }
    crate::input::warn(crate::input::extra_arguments("get", &matches.args, 2));
    let (key, range_end) = key_range(key, end.map(Vec::as_slice), prefix, from_key);
    let (sort_order, sort_target) = sorting(matches)?;
    let positive = |flag| matches.int(flag).max(0);
    let request = RangeRequest {
        key,
        range_end,
        limit: matches.int(&LIMIT),
        revision: positive(&REV),
        sort_order: sort_order.into(),
        sort_target: sort_target.into(),
        serializable,
        keys_only,
        count_only,
        min_mod_revision: positive(&MIN_MOD_REV),
        max_mod_revision: positive(&MAX_MOD_REV),
        min_create_revision: positive(&MIN_CREATE_REV),
        max_create_revision: positive(&MAX_CREATE_REV),
    };
    for (name, flag, min, max) in [
        (
            "CreateRev",
            (&MIN_CREATE_REV, &MAX_CREATE_REV),
            request.min_create_revision,
            request.max_create_revision,
        ),
        ("ModRev", (&MIN_MOD_REV, &MAX_MOD_REV), request.min_mod_revision, request.max_mod_revision),
    ] {
        if max > 0 && min > max {
            let min = matches.int(flag.0);
            let max = matches.int(flag.1);
            let message = format!("getMin{name}(={min}) > getMax{name}(={max})");
            return Err(Failure::new(exit::BAD_FEATURE, message));
        }
    }
    Ok(request)
}

fn sorting(matches: &Matches) -> Result<(SortOrder, SortTarget), Failure> {
    let wrong = |what: &str, given: &str| Failure::new(exit::BAD_FEATURE, format!("bad sort {what} {given}"));
    let given = matches.text(&ORDER);
    let order = match given.to_uppercase().as_str() {
        "" => SortOrder::None,
        "ASCEND" => SortOrder::Ascend,
        "DESCEND" => SortOrder::Descend,
        _ => return Err(wrong("order", &given).with_hint("the orders are ASCEND and DESCEND")),
    };
    let given = matches.text(&SORT_BY);
    let target = match given.to_uppercase().as_str() {
        "" | "KEY" => SortTarget::Key,
        "CREATE" => SortTarget::Create,
        "MODIFY" => SortTarget::Mod,
        "VALUE" => SortTarget::Value,
        "VERSION" => SortTarget::Version,
        _ => {
            return Err(
                wrong("target", &given).with_hint("the targets are KEY, VALUE, VERSION, CREATE and MODIFY")
            );
        }
    };
    // Keys are in ascending order anyway; an explicit sort would make the server read the whole range first.
    let natural = target == SortTarget::Key && order == SortOrder::Ascend;
    Ok((if natural { SortOrder::None } else { order }, target))
}

/// The `key` and `range_end` fields of a request.
pub(super) fn key_range(key: &[u8], end: Option<&[u8]>, prefix: bool, from_key: bool) -> (Bytes, Bytes) {
    const FIRST: Bytes = Bytes::from_static(&[0]);
    let key = Bytes::copy_from_slice(key);
    match end {
        _ if key.is_empty() && (prefix || from_key) => (FIRST, FIRST),
        _ if from_key => (key, FIRST),
        _ if prefix => match KeyRange::prefix(key) {
            KeyRange::Between(key, end) => (key, end),
            KeyRange::From(key) | KeyRange::Single(key) => (key, FIRST),
        },
        Some(end) => (key, Bytes::copy_from_slice(end)),
        None => (key, Bytes::new()),
    }
}
