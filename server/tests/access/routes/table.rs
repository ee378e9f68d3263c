//! Reads `table.txt`.

use std::collections::HashMap;

/// A listener's purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Port {
    Client,
    Metrics,
    Peer,
    /// The listener of a gRPC proxy, which has no credentials of its own.
    Proxy,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    Grpc,
    WebSocket,
    /// With this method.
    Http(&'static str),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Admitted,
    Refused,
    Absent,
}

/// One route, and the verdict for each caller.
#[derive(Clone, Debug)]
pub struct Row {
    pub port: Port,
    pub protocol: Protocol,
    pattern: String,
    pub body: &'static str,
    pub verdicts: Vec<Verdict>,
    /// Whether etcd lacks the route.
    pub is_ours: bool,
}

impl Row {
    /// The path to request.
    pub fn path(&self) -> String {
        self.pattern.replace(['{', '}'], "")
    }

    /// Whether the row says that this route exists.
    pub fn covers(&self, port: Port, protocol: Protocol, path: &str) -> bool {
        let fits =
            self.pattern.split_once('{').map_or(self.pattern == path, |(start, _)| path.starts_with(start));
        fits && (self.port, self.protocol) == (port, protocol) && !self.verdicts.contains(&Verdict::Absent)
    }
}

/// A way to send a request that is not gRPC.
#[derive(Clone, Copy, Debug)]
pub struct Variant {
    pub version: &'static str,
    pub content_type: &'static str,
}

fn lines() -> impl Iterator<Item = &'static str> {
    include_str!("table.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#'))
}

pub fn variants() -> Vec<Variant> {
    let parse = |line: &'static str| match line.split_whitespace().collect::<Vec<_>>()[..] {
        ["variant", version, content_type] => Some(Variant { version, content_type }),
        _ => None,
    };
    lines().filter_map(parse).collect()
}

pub fn rows() -> Vec<Row> {
    let mut rules = HashMap::new();
    let mut rows = Vec::new();
    for line in lines().filter(|line| !line.starts_with("variant")) {
        let words: Vec<&str> = line.split_whitespace().collect();
        if let ["rule", class, marks @ ..] = &words[..] {
            rules.insert(*class, marks.iter().map(|mark| verdict(mark)).collect::<Vec<_>>());
            continue;
        }
        let [ports, class, methods, paths, ..] = words[..] else { panic!("too short: {line}") };
        let body = words.get(4).copied().unwrap_or_default();
        let is_ours = class.starts_with('[');
        let verdicts = &rules[class.trim_matches(['[', ']'])];
        let mut add = |port, protocol, pattern| {
            rows.push(Row { port, protocol, pattern, body, verdicts: verdicts.clone(), is_ours });
        };
        if ports != "rpc" {
            for name in ports.split(',') {
                for method in methods.split(',') {
                    add(port(name), Protocol::Http(method), paths.to_owned());
                }
            }
            continue;
        }
        add(Port::Client, Protocol::Grpc, format!("/{methods}"));
        add(Port::Proxy, Protocol::Grpc, format!("/{methods}"));
        for path in paths.split(',').filter(|path| *path != "-") {
            add(Port::Client, Protocol::Http("POST"), format!("/v3/{path}"));
            add(Port::Client, Protocol::Http("POST"), format!("/v3beta/{path}"));
            add(Port::Client, Protocol::WebSocket, format!("/v3/{path}"));
        }
    }
    rows
}

fn verdict(mark: &str) -> Verdict {
    match mark {
        "+" => Verdict::Admitted,
        "-" => Verdict::Refused,
        "." => Verdict::Absent,
        _ => panic!("no verdict: {mark}"),
    }
}

fn port(name: &str) -> Port {
    match name {
        "client" => Port::Client,
        "metrics" => Port::Metrics,
        "peer" => Port::Peer,
        "proxy" => Port::Proxy,
        _ => panic!("no port: {name}"),
    }
}
