//! An HTTP/1.1 client that sends one request a connection.
//!
//! The blocking functions dial plain TCP. The async functions use the caller's socket, which may be
//! encrypted.

use std::{
    io::{self, BufRead, BufReader, Read, Write},
    net::{SocketAddr, TcpStream},
    time::Duration,
};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// Limit of each step of [`probe`].
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// An HTTP response.
#[derive(Debug)]
pub struct Answer {
    /// The status code; 0 if the response is not HTTP.
    pub status: u16,
    /// Names and values, as sent.
    pub headers: Vec<(String, String)>,
    /// The body, without the framing of its chunks.
    pub body: String,
}

impl Answer {
    /// Parses a complete response.
    pub fn parse(response: &str) -> Answer {
        let (head, body) = response.split_once("\r\n\r\n").unwrap_or((response, ""));
        let mut lines = head.lines();
        let status = lines.next().and_then(|line| line.split(' ').nth(1)?.parse().ok()).unwrap_or(0);
        let headers = lines.filter_map(|line| line.split_once(": "));
        let headers = headers.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        let is_chunked = head.to_ascii_lowercase().contains("\r\ntransfer-encoding: chunked");
        Answer { status, headers, body: if is_chunked { join_chunks(body) } else { body.to_owned() } }
    }

    /// Reads the status and headers of a response, and leaves the body unread.
    ///
    /// # Errors
    /// On I/O errors.
    pub fn read_head(response: &mut impl BufRead) -> io::Result<Answer> {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") && response.read_line(&mut head)? > 0 {}
        Ok(Answer::parse(&head))
    }

    /// The value of a header, whatever the case of its name.
    pub fn header_ignoring_case(&self, name: &str) -> Option<&str> {
        self.headers
            .iter()
            .find(|(found, _)| found.eq_ignore_ascii_case(name))
            .map(|(_, value)| value.as_str())
    }

    /// The value of a header. The name is case-sensitive.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(found, _)| found == name).map(|(_, value)| value.as_str())
    }
}

/// The data of a chunked body, up to its last complete chunk.
fn join_chunks(mut rest: &str) -> String {
    let mut body = String::new();
    while let Some((size, after)) = rest.split_once("\r\n")
        && let Some((data, after)) =
            usize::from_str_radix(size, 16).ok().and_then(|size| after.split_at_checked(size))
    {
        body.push_str(data);
        rest = after.strip_prefix("\r\n").unwrap_or(after);
    }
    body
}

/// Sends a request to `host:port`. Panics on I/O errors.
pub fn http(endpoint: &str, method: &str, path: &str, body: &str) -> Answer {
    http_with(endpoint, method, path, &[], body)
}

/// [`http`] with additional headers, which may replace `Host` and `Connection`.
pub fn http_with(endpoint: &str, method: &str, path: &str, headers: &[(&str, &str)], body: &str) -> Answer {
    let response =
        TcpStream::connect(endpoint).and_then(|socket| exchange(socket, method, path, headers, body));
    Answer::parse(&response.unwrap_or_else(|error| panic!("{method} {endpoint}{path}: {error}")))
}

/// The status and body of a GET. Panics on I/O errors.
pub fn http_get(endpoint: &str, path: &str) -> (u16, String) {
    let answer = http(endpoint, "GET", path, "");
    (answer.status, answer.body)
}

/// The raw response to a GET, from a server that may be down or paused.
///
/// # Errors
/// On I/O errors, and after five seconds of silence.
pub fn probe(address: SocketAddr, path: &str) -> io::Result<String> {
    let socket = TcpStream::connect_timeout(&address, PROBE_TIMEOUT)?;
    socket.set_read_timeout(Some(PROBE_TIMEOUT))?;
    exchange(socket, "GET", path, &[], "")
}

/// [`http_with`] for a server that may be down or paused.
///
/// # Errors
/// On I/O errors, and after `timeout` of silence.
pub fn try_http(
    address: SocketAddr,
    (method, path): (&str, &str),
    headers: &[(&str, &str)],
    body: &str,
    timeout: Duration,
) -> io::Result<Answer> {
    let mut response = Streamed::open(address, (method, path), headers, body, timeout)?;
    Ok(Answer { body: response.rest()?, ..response.head })
}

/// A response whose body is read on demand. Its methods fail on I/O errors and on a broken chunk.
pub struct Streamed {
    /// The status and headers.
    pub head: Answer,
    socket: BufReader<TcpStream>,
    /// Body bytes that were received but not yet consumed.
    buffer: Vec<u8>,
    has_ended: bool,
}

impl Streamed {
    /// Sends a request and waits for the response's headers. Reads fail after `timeout` of silence.
    pub fn open(
        address: SocketAddr,
        (method, path): (&str, &str),
        headers: &[(&str, &str)],
        body: &str,
        timeout: Duration,
    ) -> io::Result<Streamed> {
        let mut socket = TcpStream::connect_timeout(&address, timeout)?;
        socket.set_read_timeout(Some(timeout))?;
        send(&mut socket, method, path, headers, body)?;
        let mut socket = BufReader::new(socket);
        let head = Answer::read_head(&mut socket)?;
        Ok(Streamed { head, socket, buffer: Vec::new(), has_ended: method == "HEAD" })
    }

    /// The next line of the body, or the remainder at its end.
    pub fn line(&mut self) -> io::Result<String> {
        while !self.buffer.contains(&b'\n') && !self.has_ended {
            self.receive()?;
        }
        let end = self.buffer.iter().position(|byte| *byte == b'\n').map_or(self.buffer.len(), |at| at + 1);
        Ok(String::from_utf8_lossy(self.buffer.drain(..end).as_slice()).into_owned())
    }

    /// The next chunk of a chunked body; empty at its end.
    pub fn chunk(&mut self) -> io::Result<String> {
        if self.buffer.is_empty() && !self.has_ended {
            self.receive()?;
        }
        Ok(String::from_utf8_lossy(&std::mem::take(&mut self.buffer)).into_owned())
    }

    /// The rest of the body.
    pub fn rest(&mut self) -> io::Result<String> {
        while !self.has_ended {
            self.receive()?;
        }
        Ok(String::from_utf8_lossy(&std::mem::take(&mut self.buffer)).into_owned())
    }

    /// Reads the next chunk, or the whole of a body without chunks.
    fn receive(&mut self) -> io::Result<()> {
        if self.head.header_ignoring_case("Transfer-Encoding") == Some("chunked") {
            let mut size = String::new();
            self.socket.read_line(&mut size)?;
            let size =
                usize::from_str_radix(size.trim(), 16).map_err(|_| io::Error::other("invalid chunk size"))?;
            let mut chunk = vec![0; size + 2];
            self.socket.read_exact(&mut chunk)?;
            self.buffer.extend_from_slice(&chunk[..size]);
            self.has_ended = size == 0;
        } else {
            // etcd's peer port closes a connection only five seconds after its response.
            let length = self.head.header_ignoring_case("Content-Length").and_then(|text| text.parse().ok());
            self.socket.by_ref().take(length.unwrap_or(u64::MAX)).read_to_end(&mut self.buffer)?;
            self.has_ended = true;
        }
        Ok(())
    }
}

/// Whether the member reports itself healthy at `path`: `/health`, with any query.
pub fn is_healthy(address: SocketAddr, path: &str) -> bool {
    probe(address, path).is_ok_and(|response| response.contains(r#""health":"true""#))
}

/// Whether the member has a leader and serves reads, whatever its alarms.
///
/// Wait for this after startup or a fault. An alarm survives a restart, and fails a plain `/health` until it
/// is disarmed.
pub fn is_serving(address: SocketAddr) -> bool {
    is_healthy(address, "/health?exclude=NOSPACE&exclude=CORRUPT")
}

/// Whether the member at this client or peer address has its cluster version, and the storage version that
/// follows it.
///
/// A healthy etcd may have neither. It sets them in the background: usually at once, but four seconds later
/// if its monitor starts after the first election. oxetcd takes data from that time for a new cluster's, and
/// sets its own version.
pub fn has_decided_versions(address: SocketAddr) -> bool {
    let Ok(answer) = try_http(address, ("GET", "/version"), &[], "", PROBE_TIMEOUT) else { return false };
    let field = |name: &str| answer.body.split_once(&format!(r#""{name}":""#))?.1.split('"').next();
    match field("etcdcluster") {
        None | Some("not_decided" | "3.0.0") => false,
        // etcd 3.5 reports no storage version.
        Some(cluster) => field("storage").is_none_or(|storage| storage == cluster),
    }
}

/// Sends a request, and returns the unread response, which may be a stream. Reads fail after `timeout` of
/// silence.
///
/// # Errors
/// On I/O errors.
pub fn open(
    endpoint: &str,
    (method, path): (&str, &str),
    headers: &[(&str, &str)],
    body: &str,
    timeout: Duration,
) -> io::Result<BufReader<TcpStream>> {
    let mut socket = TcpStream::connect(endpoint)?;
    socket.set_read_timeout(Some(timeout))?;
    send(&mut socket, method, path, headers, body)?;
    Ok(BufReader::new(socket))
}

/// Sends a request on `socket`, and leaves the response unread. `headers` must include `Host`.
///
/// # Errors
/// On I/O errors.
pub async fn send_async(
    socket: &mut (impl AsyncWrite + Unpin),
    (method, path): (&str, &str),
    headers: &[(&str, &str)],
    body: &[u8],
) -> io::Result<()> {
    socket.write_all(&encode(method, path, headers, body)).await
}

/// [`send_async`], and reads the response until the server closes the connection.
///
/// # Errors
/// On I/O errors.
pub async fn http_async(
    mut socket: impl AsyncRead + AsyncWrite + Unpin,
    (method, path): (&str, &str),
    headers: &[(&str, &str)],
    body: &[u8],
) -> io::Result<Answer> {
    send_async(&mut socket, (method, path), headers, body).await?;
    let mut response = Vec::new();
    socket.read_to_end(&mut response).await?;
    Ok(Answer::parse(&String::from_utf8_lossy(&response)))
}

fn exchange(
    mut socket: TcpStream,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: &str,
) -> io::Result<String> {
    send(&mut socket, method, path, headers, body)?;
    let mut response = String::new();
    socket.read_to_string(&mut response)?;
    Ok(response)
}

fn send(
    socket: &mut TcpStream,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: &str,
) -> io::Result<()> {
    let host = socket.peer_addr()?.to_string();
    socket.write_all(&encode(method, path, &with_default(headers, ("Host", &host)), body.as_bytes()))
}

/// Encodes a request for a single write: a server that responds to the head alone resets the connection if
/// the body arrives later.
fn encode(method: &str, path: &str, headers: &[(&str, &str)], body: &[u8]) -> Vec<u8> {
    let mut head = format!("{method} {path} HTTP/1.1\r\n");
    for (name, value) in with_default(headers, ("Connection", "close")) {
        head += &format!("{name}: {value}\r\n");
    }
    head += &format!("Content-Length: {}\r\n\r\n", body.len());
    [head.as_bytes(), body].concat()
}

/// Puts `default` before `headers`, unless they have a header of that name.
fn with_default<'a>(headers: &[(&'a str, &'a str)], default: (&'a str, &'a str)) -> Vec<(&'a str, &'a str)> {
    let mut headers = headers.to_vec();
    if !headers.iter().any(|(name, _)| *name == default.0) {
        headers.insert(0, default);
    }
    headers
}
