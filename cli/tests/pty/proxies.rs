//! etcdctl, members and discovery behind a forward proxy.
//!
//! Destinations are ports of 0.0.0.0, which is no loopback address to the proxy rules. Nobody listens on
//! them: only the proxy knows where they lead.

use super::{
    deadline::OutputInTime as _,
    server::{ETCDCTL, Server},
};
use oxetcd_testkit::{Process, free_port, server_program};
use std::{
    collections::HashMap,
    io::{self, BufRead as _, BufReader, Write as _},
    net::{Shutdown, TcpListener, TcpStream},
    process::{Command, Output, Stdio},
    sync::{Arc, Mutex},
    thread,
};

const VARIABLES: [&str; 6] =
    ["HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY", "http_proxy", "https_proxy", "no_proxy"];

/// A proxy for the user `u` with the password `p@`.
#[derive(Default)]
struct Proxy {
    routes: Mutex<HashMap<String, String>>,
    /// The first request line of each accepted connection.
    requests: Mutex<Vec<String>>,
}

impl Proxy {
    /// Returns its URL, too.
    fn start() -> (Arc<Proxy>, String) {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
        let url = format!("http://u:p%40@{}", listener.local_addr().expect("it is bound"));
        let proxy = Arc::new(Proxy::default());
        let serving = proxy.clone();
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let proxy = serving.clone();
                thread::spawn(move || proxy.serve(client));
            }
        });
        (proxy, url)
    }

    /// An address that leads to `real` through the proxy only.
    fn hide(&self, real: &str) -> String {
        let address = format!("0.0.0.0:{}", free_port());
        self.routes.lock().expect("no panic").insert(address.clone(), real.to_owned());
        address
    }

    fn saw(&self, start: &str) -> bool {
        self.requests.lock().expect("no panic").iter().any(|line| line.starts_with(start))
    }

    fn serve(&self, mut client: TcpStream) -> io::Result<()> {
        let mut reader = BufReader::new(client.try_clone()?);
        let mut header = String::new();
        while !header.ends_with("\r\n\r\n") && reader.read_line(&mut header)? > 0 {}
        let target = header.split(' ').nth(1).unwrap_or_default();
        let address = target.trim_start_matches("http://").split('/').next().unwrap_or_default();
        let real = self.routes.lock().expect("no panic").get(address).cloned();
        let Some(real) = real.filter(|_| header.contains("uthorization: Basic dTpwQA==\r\n")) else {
            return client.write_all(b"HTTP/1.1 407 Proxy Authentication Required\r\n\r\n");
        };
        let mut server = TcpStream::connect(real)?;
        self.requests.lock().expect("no panic").extend(header.lines().next().map(str::to_owned));
        if header.starts_with("CONNECT ") {
            client.write_all(b"HTTP/1.1 200 OK\r\n\r\n")?;
        } else {
            server.write_all(header.as_bytes())?;
        }
        let mut responses = server.try_clone()?;
        thread::spawn(move || io::copy(&mut responses, &mut client).and(client.shutdown(Shutdown::Both)));
        io::copy(&mut reader, &mut server).and(server.shutdown(Shutdown::Both))
    }
}

fn command(program: impl AsRef<std::ffi::OsStr>, environment: &[(&str, &str)], line: &str) -> Command {
    let mut command = Command::new(program);
    for name in VARIABLES {
        command.env_remove(name);
    }
    command.envs(environment.iter().copied()).args(line.split_whitespace()).stdin(Stdio::null());
    command
}

fn ctl(environment: &[(&str, &str)], line: &str) -> Output {
    command(ETCDCTL, environment, line).output_in_time().expect("etcdctl can be started")
}

#[test]
#[ignore = "full tier"]
fn etcdctl_goes_through_the_proxy_that_go_would_use() {
    let (proxy, url) = Proxy::start();
    let plain = Server::start();
    let encrypted = Server::start_encrypted();
    let to_plain = proxy.hide(plain.endpoint());
    let to_encrypted = proxy.hide(encrypted.endpoint());
    let put = "--command-timeout=100s --insecure-skip-tls-verify put k v";
    for (variable, endpoint) in
        [("HTTPS_PROXY", format!("http://{to_plain}")), ("https_proxy", format!("https://{to_encrypted}"))]
    {
        let output = ctl(&[(variable, &url)], &format!("--endpoints={endpoint} {put}"));
        assert_eq!((&output.stdout[..], &output.stderr[..]), (&b"OK\n"[..], &b""[..]), "{output:?}");
    }

    let set = format!("--endpoints=http://{to_plain} --no-sync --timeout=100s --total-timeout=100s set k v");
    let output = ctl(&[("ETCDCTL_API", "2"), ("HTTP_PROXY", &url)], &set);
    assert_eq!(output.stdout, b"v\n", "{output:?}");
    assert!(proxy.saw(&format!("PUT http://{to_plain}/v2/keys/k")));

    // A proxy that refuses everything is left out for loopback, for NO_PROXY, and as HTTP_PROXY for gRPC.
    let wrong = url.replace("u:", "x:");
    let unspecified = plain.endpoint().replace("127.0.0.1", "0.0.0.0");
    for (environment, address) in [
        (&[("HTTPS_PROXY", &*wrong)][..], plain.endpoint()),
        (&[("HTTPS_PROXY", &wrong), ("no_proxy", "a.test,0.0.0.0/8")], &unspecified),
        (&[("HTTP_PROXY", &wrong)], &unspecified),
    ] {
        assert_eq!(ctl(environment, &format!("--endpoints=http://{address} {put}")).stdout, b"OK\n");
    }
    let refused = ctl(&[("HTTPS_PROXY", &wrong)], &format!("--endpoints={unspecified} get k"));
    let said = String::from_utf8_lossy(&refused.stderr);
    assert!(!refused.status.success() && said.contains("407 Proxy Authentication Required"), "{said}");
}

#[test]
#[ignore = "full tier"]
fn members_discover_and_reach_each_other_through_a_proxy() {
    let (proxy, url) = Proxy::start();
    let registry = Server::start();
    registry.ctl(&["put", "/_etcd/registry/t/_config/size", "2"]);
    let discovery = proxy.hide(registry.endpoint());
    let start = |scheme: &str| {
        let [client, peer] = [(); 2].map(|()| format!("127.0.0.1:{}", free_port()));
        let advertised = proxy.hide(&peer);
        let flags = format!(
            "--name={scheme} --listen-client-urls=http://{client} --advertise-client-urls=http://{client} \
             --listen-peer-urls={scheme}://{peer} --initial-advertise-peer-urls={scheme}://{advertised} --peer-auto-tls \
             --discovery-endpoints={discovery} --discovery-token=t"
        );
        let mut member = command(server_program(), &[("HTTP_PROXY", &url), ("HTTPS_PROXY", &url)], &flags);
        member.current_dir(registry.dir.path());
        (Process::spawn(member), client, advertised)
    };
    let (_plain, client, plain_peer) = start("http");
    let (_encrypted, _, encrypted_peer) = start("https");
    let end = std::time::Instant::now() + super::server::PATIENCE;
    let expected = [
        format!("CONNECT {discovery} "),
        format!("CONNECT {encrypted_peer} "),
        format!("GET http://{plain_peer}/raft/stream/"),
        format!("GET http://{plain_peer}/version "),
    ];
    while !ctl(&[], &format!("--endpoints={client} put k v")).status.success()
        || !expected.iter().all(|start| proxy.saw(start))
    {
        assert!(std::time::Instant::now() < end, "{:?}", proxy.requests);
    }
}

#[test]
#[ignore = "full tier"]
fn timeouts_name_the_proxy_and_the_peer() {
    // The kernel accepts connections to this proxy, but nothing answers.
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let address = listener.local_addr().expect("it is bound");
    let url = format!("http://u:secret@{address}");
    let via = format!("(via proxy {address})");
    let target = format!("http://0.0.0.0:{}", free_port());

    let dir = tempfile::tempdir().expect("a directory");
    let [client, peer] = [(); 2].map(|()| format!("http://127.0.0.1:{}", free_port()));
    let flags = format!(
        "--name=a --listen-client-urls={client} --advertise-client-urls={client} --listen-peer-urls={peer} \
         --initial-advertise-peer-urls={peer} --initial-cluster=a={peer},b={target}"
    );
    let mut member = command(server_program(), &[("HTTP_PROXY", &url)], &flags);
    member.current_dir(dir.path());
    let member = Process::spawn(member);

    for (environment, line) in [
        (&[("HTTPS_PROXY", &*url)][..], "--dial-timeout=1s --command-timeout=1s get k"),
        (&[("HTTP_PROXY", &url), ("ETCDCTL_API", "2")], "--no-sync --timeout=1s --total-timeout=100s get k"),
    ] {
        let output = ctl(environment, &format!("--endpoints={target} {line}"));
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(stderr.contains(&via) && !stderr.contains("secret"), "{stderr}");
    }
    for message in ["failed to fetch a peer's member list", "peer probe failed"] {
        member.wait_for_log(message);
        let log = member.log();
        let line = log.lines().find(|line| line.contains(message)).expect("it was logged");
        assert!(line.contains(&target) && line.contains(&via), "{line}");
    }
}
