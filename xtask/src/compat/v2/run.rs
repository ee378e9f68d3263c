//! One script, sent to one server.

use super::{
    normalise::{Normaliser, Record},
    script::{Action, Request, Script},
};
use anyhow::{Context, Result, bail, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use oxetcd_testkit::{Member, http::Streamed};
use regex::{Captures, Regex};
use std::{
    collections::HashMap,
    net::SocketAddr,
    path::Path,
    thread,
    time::{Duration, Instant},
};

const LIMIT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(50);

struct Runner {
    client: SocketAddr,
    id: String,
    index: u64,
    begun: HashMap<String, Streamed>,
    normaliser: Normaliser,
    records: Vec<Record>,
}

/// Runs a script on a fresh server in the directory `programs`.
pub(super) fn run(script: &Script, programs: &Path, flags: &[&str]) -> Result<Vec<Record>> {
    let dir = tempfile::TempDir::with_prefix("compat-v2-")?;
    let server =
        Member::new(&programs.join("etcd"), "default", dir.path()).quiet().with_flags(flags).start_alone()?;
    let own = vec![(server.client.to_string(), "CLIENT"), (server.peer.to_string(), "PEER")];
    let mut runner = Runner {
        client: server.client,
        id: String::new(),
        index: 0,
        begun: HashMap::new(),
        normaliser: Normaliser { own },
        records: Vec::new(),
    };
    runner.id = runner.own_id()?;
    for step in &script.steps {
        runner.step(step.line, &step.action).with_context(|| format!("line {}", step.line))?;
    }
    if let Some(status) = server.process().status() {
        bail!("the server exited ({status}): {}", server.process().log_tail());
    }
    Ok(runner.records)
}

impl Runner {
    fn send(&self, Request { method, path, kind, body, user }: &Request) -> Result<Streamed> {
        let login = user.as_ref().map(|user| format!("Basic {}", STANDARD.encode(user)));
        let mut headers = Vec::from_iter(kind.as_deref().map(|kind| ("Content-Type", kind)));
        headers.extend(login.as_deref().map(|login| ("Authorization", login)));
        let answer = Streamed::open(self.client, (method, path), &headers, body, LIMIT)?;
        ensure!(answer.head.status != 0, "a response without a status");
        Ok(answer)
    }

    fn own_id(&self) -> Result<String> {
        let text = self.send(&Request::parse("GET /v2/members")?)?.rest()?;
        let members: serde_json::Value = serde_json::from_str(&text)?;
        Ok(members["members"][0]["id"].as_str().context("no member has an id")?.to_owned())
    }

    fn step(&mut self, line: usize, action: &Action) -> Result<()> {
        match action {
            Action::Send { request, times } => {
                for n in 1..=*times {
                    let request = self.filled(request, n)?;
                    let answer = self.send(&request)?;
                    self.note(line, &request, answer)?;
                }
            }
            Action::Until { status, request } => {
                let request = self.filled(request, 1)?;
                let end = Instant::now() + LIMIT;
                loop {
                    let answer = self.send(&request)?;
                    if answer.head.status == *status {
                        return self.note(line, &request, answer);
                    }
                    if Instant::now() > end {
                        bail!("no {status} but {}", answer.head.status);
                    }
                    thread::sleep(POLL);
                }
            }
            Action::Begin { name, request } => {
                let request = self.filled(request, 1)?;
                let answer = self.send(&request)?;
                let what = format!("{} {}", request.method, request.path);
                self.push((line, what), &answer, "");
                self.begun.insert(name.clone(), answer);
            }
            Action::Read { name } | Action::End { name } => {
                let mut answer = self.begun.remove(name).with_context(|| format!("{name} has not begun"))?;
                let rest = matches!(action, Action::End { .. });
                let text = if rest { answer.rest()? } else { answer.line()? };
                self.push((line, name.clone()), &answer, &text);
                if !rest {
                    self.begun.insert(name.clone(), answer);
                }
            }
        }
        Ok(())
    }

    fn note(&mut self, line: usize, request: &Request, mut answer: Streamed) -> Result<()> {
        let body = answer.rest()?;
        if let Some(index) =
            answer.head.header_ignoring_case("x-etcd-index").and_then(|index| index.parse().ok())
        {
            self.index = index;
        }
        let what = format!("{} {} {}", request.method, request.path, request.body);
        self.push((line, what), &answer, &body);
        Ok(())
    }

    fn push(&mut self, at: (usize, String), answer: &Streamed, body: &str) {
        let headers: Vec<_> =
            answer.head.headers.iter().map(|(name, value)| (name.to_lowercase(), value.clone())).collect();
        let record = self.normaliser.record(at, answer.head.status, &headers, body);
        self.records.push(record);
    }

    /// The request with its placeholders replaced.
    fn filled(&self, request: &Request, n: usize) -> Result<Request> {
        let index = Regex::new(r"\{index([+-]\d+)?\}")?;
        let fill = |text: &str| {
            let text = text.replace("{n}", &n.to_string()).replace("{id}", &self.id);
            let shifted = |found: &Captures<'_>| {
                let by: i64 = found.get(1).and_then(|by| by.as_str().parse().ok()).unwrap_or(0);
                self.index.saturating_add_signed(by).to_string()
            };
            index.replace_all(&text, shifted).into_owned()
        };
        Ok(Request { path: fill(&request.path), body: fill(&request.body), ..request.clone() })
    }
}
