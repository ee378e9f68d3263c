//! The control interface: `GET /` lists, `PUT /name` sets, `DELETE /name` clears, `GET /name/count` counts
//! hits.
//!
//! It has a thread of its own and no runtime, so it responds while the member sleeps.

use super::{
    registry::{CONTROL, NAMES, SETTINGS, remove, set, set_all},
    report,
};
use std::{
    io::{self, BufRead, BufReader, Read, Write},
    net::{TcpListener, TcpStream},
    time::Duration,
};

const MAX_REQUEST_BYTES: u64 = 64 << 10;

pub(crate) fn serve(listener: &TcpListener) {
    for socket in listener.incoming() {
        if let Err(error) = socket.and_then(|socket| exchange(&socket)) {
            report(format_args!("failpoints: {error}"));
        }
    }
}

fn exchange(mut socket: &TcpStream) -> io::Result<()> {
    socket.set_read_timeout(Some(Duration::from_secs(5)))?;
    let mut reader = BufReader::new(socket.take(MAX_REQUEST_BYTES));
    let head: Vec<_> =
        reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let length = head
        .iter()
        .find_map(|line| line.to_ascii_lowercase().strip_prefix("content-length:")?.trim().parse().ok());
    let body = io::read_to_string(reader.take(length.unwrap_or(0)))?;
    let mut words = head.first().map_or("", String::as_str).split(' ');
    let _control = CONTROL.lock();
    let (status, text) =
        match respond(words.next(), words.next().unwrap_or("").trim_start_matches('/'), body.trim()) {
            Ok(None) => ("204 No Content", String::new()),
            Ok(Some(text)) => ("200 OK", text),
            Err(error) => ("400 Bad Request", error.to_string()),
        };
    socket.write_all(
        format!("HTTP/1.1 {status}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{text}", text.len())
            .as_bytes(),
    )
}

fn respond(method: Option<&str>, name: &str, body: &str) -> io::Result<Option<String>> {
    let text = |name: &str| SETTINGS.lock().get(name).map(|setting| setting.text.clone());
    let found = match (method, name.strip_suffix("/count")) {
        (Some("PUT"), _) if name == "failpoints" => return set_all(body).map(|()| None),
        (Some("PUT"), _) => return set(name, body).map(|()| None),
        (Some("GET"), _) if name.is_empty() => {
            return Ok(Some(
                NAMES.iter().map(|name| format!("{name}={}\n", text(name).unwrap_or_default())).collect(),
            ));
        }
        (Some("GET"), Some(name)) => SETTINGS.lock().get(name).map(|setting| Some(setting.hits.to_string())),
        (Some("GET"), None) => text(name).map(Some),
        (Some("DELETE"), _) => remove(name).map(|_| None),
        _ => return Err(io::Error::other("the methods are GET, PUT and DELETE")),
    };
    found.ok_or_else(|| io::Error::other(format!("the failure point {name:?} is not set")))
}
