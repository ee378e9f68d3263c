//! Requests of v2 clients, and answers that come while one waits.

use crate::support::Server;
use oxetcd_testkit::http;
use serde_json::Value;
use std::{
    io::{BufRead, BufReader, Read},
    net::TcpStream,
    time::Duration,
};

/// Longest time that an answer may take on a busy machine.
const LIMIT: Duration = Duration::from_secs(60);

/// An answer whose headers have come. Its body is read when it is asked for.
pub(crate) struct Answer {
    pub(crate) status: u16,
    head: http::Answer,
    socket: BufReader<TcpStream>,
}

impl Answer {
    /// A header, whatever its case.
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.head.header_ignoring_case(name)
    }

    /// A header that is a number.
    pub(crate) fn number(&self, name: &str) -> u64 {
        let value = self.header(name).and_then(|value| value.parse().ok());
        value.unwrap_or_else(|| panic!("no number in {name}: {:?}", self.head.headers))
    }

    /// The next line of the body; `None` at its end.
    pub(crate) fn line(&mut self) -> Option<String> {
        let chunked = self.header("transfer-encoding").is_some();
        if chunked {
            let mut size = String::new();
            self.socket.read_line(&mut size).expect("a chunk");
            let size = usize::from_str_radix(size.trim(), 16).expect("the size of a chunk");
            let mut chunk = vec![0; size + 2];
            self.socket.read_exact(&mut chunk).expect("a chunk");
            return (size > 0).then(|| String::from_utf8_lossy(&chunk[..size]).trim_end().to_owned());
        }
        let mut line = String::new();
        self.socket.read_line(&mut line).expect("a line");
        (!line.is_empty()).then(|| line.trim_end().to_owned())
    }

    /// Reads the raw body, including chunk framing, until the connection closes.
    pub(crate) fn raw(self) -> String {
        std::io::read_to_string(self.socket).expect("the connection is closed")
    }

    /// The whole body as text.
    pub(crate) fn text(mut self) -> String {
        let mut text = String::new();
        while let Some(line) = self.line() {
            text.push_str(&line);
            text.push('\n');
        }
        text
    }

    /// Status and body, which is JSON.
    pub(crate) fn json(self) -> (u16, Value) {
        let status = self.status;
        let text = self.text();
        (status, serde_json::from_str(&text).unwrap_or_else(|error| panic!("{error}: {text:?}")))
    }
}

/// Sends a request with a form for a body, and waits for the headers of the answer.
pub(crate) fn ask(server: &Server, method: &str, path: &str, form: &str) -> Answer {
    ask_as(server, method, path, "application/x-www-form-urlencoded", form)
}

/// As `ask`, with the content type `kind`. More header lines may be appended to `kind`.
pub(crate) fn ask_as(server: &Server, method: &str, path: &str, kind: &str, body: &str) -> Answer {
    let headers = [("Content-Type", kind)];
    let mut socket = http::open(server.endpoint(), (method, path), &headers, body, LIMIT).expect("sent");
    let head = http::Answer::read_head(&mut socket).expect("the head of an answer");
    Answer { status: head.status, head, socket }
}

/// Status and JSON of an answer to a request with a form.
pub(crate) fn json(server: &Server, method: &str, path: &str, form: &str) -> (u16, Value) {
    ask(server, method, path, form).json()
}
