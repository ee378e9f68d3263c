//! `txn`: comparisons, and the operations to run on success or failure.
//!
//! The transaction is read from standard input: comparisons, a blank line, operations, a blank line,
//! operations, a blank line. An operation is a `put`, `get` or `del` command with its flags.

use super::{bad_args, del, failed, get, put};
use crate::{
    args::{Command, Failure, Flag, Invocation, find_command, parse_flags, usage_text},
    ctl::{KEY_VALUE, Session},
    exit,
    go::{number::parse_int, quote::quote, scan::scan_comparison},
    input::{self, TextInput},
    print::Output,
    waiting,
};
use oxetcd_api::etcdserverpb::{
    Compare, RequestOp, TxnRequest,
    compare::{CompareResult, CompareTarget, TargetUnion},
    request_op::Request,
};
use oxetcd_gotext::input::Limit;
use std::io;

/// What each word counts against the limit of the input, on top of its text.
const WORD_BYTES: usize = 192;

static INTERACTIVE: Flag = Flag::switch("interactive", "prompt for each part").short('i');

pub(super) static TXN: Command = Command {
    usage: "[options]",
    example: r#"  printf '%s\n' 'value("/app/name") = "shop"' '' 'put /app/name store' '' 'get /app/name' '' | etcdctl txn"#,
    long: "Reads a transaction from standard input and applies it atomically.

A transaction has three parts, each ended by a blank line:
1) comparisons,
2) operations to run if all comparisons succeed,
3) operations to run otherwise.

Example:
---
etcdctl txn -i
# compares:
mod(\"key1\") > \"0\"

# success requests (get, put, delete):
put key1 \"overwrote-key1\"

# failure requests (get, put, delete):
put key1 \"created-key1\"
put key2 \"some extra key\"
---

The comparison targets are mod, create, version, value and lease; the operators are =, !=, < and >.",
    group: Some(KEY_VALUE),
    flags: &[&INTERACTIVE],
    run: Some(|invocation| Box::pin(run(invocation))),
    ..Command::new("txn", "Runs several operations atomically")
};

/// The commands that are valid as operations.
static OPERATIONS: Command = Command { commands: &[&del::DEL, &get::GET, &put::PUT], ..Command::new("", "") };

async fn run(invocation: &mut Invocation) -> Result<(), Failure> {
    if !invocation.matches.args.is_empty() {
        return Err(bad_args("txn command does not accept argument"));
    }
    let interactive = invocation.matches.bool(&INTERACTIVE);
    let session = Session::begin(invocation)?;
    let client = session.connect_patiently().await?;
    if !interactive {
        waiting::for_input(
            "type the comparisons, the success requests and the failure requests, and end each part with a blank line; \
             -i prompts for them",
        );
    }
    let mut stdin = TextInput::stdin();
    let request = read_txn(|| stdin.read_line(Limit::Request), &session.out, interactive).await?;
    if stdin.has_more_text() {
        return Err(invalid(
            "txn has input after the third blank line; exactly one blank line ends each of the comparisons, the \
             success requests and the failure requests",
        ));
    }
    session.show(&client.txn(request).await.map_err(failed)?)
}

/// `input` returns the next line with its line feed.
async fn read_txn(
    mut input: impl FnMut() -> io::Result<Vec<u8>>,
    out: &Output,
    interactive: bool,
) -> Result<TxnRequest, Failure> {
    let prompt = |text: &str| {
        if interactive {
            out.line(text);
            out.flush();
        }
    };
    let mut request = TxnRequest::default();
    let mut held_bytes = 0;
    let mut next_line = |part| {
        let line = content(input().map_err(invalid)?, part)?;
        let text = line.as_deref().unwrap_or_default();
        held_bytes += text.len() + WORD_BYTES * text.split(u8::is_ascii_whitespace).count();
        Limit::Request
            .check(held_bytes)
            .map(|()| line)
            .map_err(|error| invalid(format!("the transaction is {error}")))
    };
    prompt("compares:");
    while let Some(line) = next_line("comparisons")? {
        request.compare.push(parse_comparison(&line)?);
    }
    prompt("success requests (get, put, del):");
    while let Some(line) = next_line("success requests")? {
        request.success.push(parse_operation(&line).await?);
    }
    prompt("failure requests (get, put, del):");
    while let Some(line) = next_line("failure requests")? {
        request.failure.push(parse_operation(&line).await?);
    }
    Ok(request)
}

/// The text of a line; `None` when it is blank.
fn content(mut line: Vec<u8>, part: &str) -> Result<Option<Vec<u8>>, Failure> {
    if line.pop() != Some(b'\n') {
        return Err(invalid(format!("EOF\nHint: the blank line that ends the {part} is missing")));
    }
    let line = line.trim_ascii();
    Ok((!line.is_empty()).then(|| line.to_vec()))
}

fn invalid(message: impl crate::failure::Cause) -> Failure {
    Failure::new(exit::INVALID_INPUT, message)
}

/// Parses `target("key") operator "value"`.
fn parse_comparison(line: &[u8]) -> Result<Compare, Failure> {
    let shown = String::from_utf8_lossy(line);
    let Some(at) = line.iter().position(|byte| *byte == b'(') else {
        return Err(invalid(format!("malformed comparison: {shown}")));
    };
    let target = &shown[..shown.find('(').unwrap_or(0)];
    let (fields, rest) = scan_comparison(&line[at + 1..]);
    let Some(rest) = rest else {
        return Err(invalid(format!("malformed comparison: {shown}; got {target}{}", fields.describe())));
    };
    let result = match &fields.operator[..] {
        b"=" => CompareResult::Equal,
        b"!=" => CompareResult::NotEqual,
        b">" => CompareResult::Greater,
        b"<" => CompareResult::Less,
        other => {
            let other = String::from_utf8_lossy(other);
            return Err(invalid(format!("malformed comparison: {shown} (unknown operator {other})")));
        }
    };
    let wrong = |_| invalid(format!("invalid txn compare request: {shown}"));
    let number = || parse_int(&fields.value, 10).map_err(wrong);
    let (target, union) = match target {
        "ver" | "version" => (CompareTarget::Version, TargetUnion::Version(number()?)),
        "c" | "create" => (CompareTarget::Create, TargetUnion::CreateRevision(number()?)),
        "m" | "mod" => (CompareTarget::Mod, TargetUnion::ModRevision(number()?)),
        "val" | "value" => (CompareTarget::Value, TargetUnion::Value(fields.value.clone().into())),
        // In hexadecimal, as leases are shown and given everywhere else.
        "lease" => (CompareTarget::Lease, TargetUnion::Lease(parse_int(&fields.value, 16).map_err(wrong)?)),
        _ => return Err(invalid(format!("malformed comparison: {shown} (unknown target {target})"))),
    };
    if !rest.trim_ascii().is_empty() {
        let key = quote(&fields.key);
        return Err(invalid(format!(
            "txn has text after the comparison of {key}; put each comparison on its own line"
        )));
    }
    let key = fields.key.clone().into();
    let result = result.into();
    let target = target.into();
    Ok(Compare { result, target, key, target_union: Some(union), ..Compare::default() })
}

/// Parses a `put`, `get` or `del` command.
async fn parse_operation(line: &[u8]) -> Result<RequestOp, Failure> {
    let shown = String::from_utf8_lossy(line);
    let wrong = || invalid(format!("invalid txn request: {shown}"));
    let (words, unclosed) = input::words(line).map_err(invalid)?;
    if let Some(unclosed) = unclosed {
        return Err(invalid(unclosed));
    }
    if words.len() < 2 {
        return Err(invalid(format!("invalid txn compare request: {shown}")));
    }
    let found = find_command(&OPERATIONS, &words).map_err(|_| wrong())?;
    let matches = parse_flags(found.command().flags, &found.args).map_err(|_| {
        errln!("{}", usage_text(&found.path));
        wrong()
    })?;
    let request = match found.command().name {
        // The rest of standard input is the rest of the transaction: values are not read from it.
        "put" => Request::RequestPut(put::put_request(&matches, || Ok(None))?),
        "get" => Request::RequestRange(get::range_request(&matches)?),
        "del" => Request::RequestDeleteRange(del::delete_request(&matches).await?),
        _ => return Err(wrong()),
    };
    Ok(RequestOp { request: Some(request) })
}

#[cfg(test)]
#[path = "txn_tests.rs"]
mod tests;
