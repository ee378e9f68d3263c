//! The console behind nginx.

use crate::{
    console::{
        Outcome,
        browser::{Browser, eventually},
        member::Member,
    },
    support::http,
};
use oxetcd_testkit::{Process, free_address, require_program};
use std::{fs, net::TcpStream, path::Path, process::Command};

pub(crate) struct Nginx {
    _process: Process,
    pub(crate) address: String,
}

impl Nginx {
    /// One server with these `locations`, in which relative paths are below `dir`. `None` where nginx is not
    /// installed.
    pub(crate) async fn start(dir: &Path, locations: &str) -> Outcome<Option<Nginx>> {
        if !require_program("nginx", &["-v"]) {
            return Ok(None);
        }
        let address = free_address().to_string();
        let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
            .map(|module| format!("{module}_temp_path {module};"))
            .concat();
        let config = format!(
            "daemon off; master_process off; pid nginx.pid; error_log stderr; events {{}}
            http {{ access_log off; {temporary} server {{ listen {address}; {locations} }} }}"
        );
        fs::write(dir.join("nginx.conf"), config)?;
        let mut command = Command::new("nginx");
        command.args(["-e", "stderr", "-c", "nginx.conf", "-p"]).arg(dir);
        let process = Process::spawn(command);
        eventually(async || Ok(TcpStream::connect(&address).map_err(|_| process.log())?)).await?;
        Ok(Some(Nginx { _process: process, address }))
    }
}

#[tokio::test]
#[ignore = "full tier"]
async fn console_works_under_proxy_subpath_with_basic_auth() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let mut member = Member::start(&["--bcrypt-cost=4", "--cors=https://listed.example:443"]).await?;
    member.client.user_add("root", "r", None).await?;
    member.client.user_grant_role("root", "root").await?;
    member.client.auth_enable().await?;
    let dir = tempfile::tempdir()?;
    fs::write(dir.path().join("users"), "operator:{PLAIN}door\n")?;
    let location = format!(
        "location /etcd/ {{ proxy_pass {}/; client_max_body_size 1k; auth_basic etcd; auth_basic_user_file users; }}",
        member.url
    );
    let Some(nginx) = Nginx::start(dir.path(), &location).await? else { return Ok(()) };
    page.client.goto(&format!("http://operator:door@{}/etcd/console", nginx.address)).await?;
    page.submit(&[("User", "root"), ("Password", "r")]).await?;
    page.dialog("New key", &[("Key", "a"), ("Value", "proxied")]).await?;
    page.sees(".value", "proxied").await?;
    page.sees(".detail", "Watching").await?;
    page.click("Edit").await?;
    page.upload("Value from a file", &[b'x'; 2000]).await?;
    page.submit(&[]).await?;
    page.sees("dialog .problem", "The request is too large for the proxy").await?;
    page.click("Cancel").await?;
    page.click("Cluster").await?;
    page.sees("table", "leader this member").await?;
    member.server.kill();
    page.sees(".banner", "The proxy cannot reach the member (HTTP 502).").await
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_damaged_snapshot_is_not_saved() -> Outcome {
    const PATH: &str = "/v3/maintenance/snapshot";
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let member = Member::start(&[]).await?;
    member.put("a", vec![0; 200_000]).await?;
    let chunked = http(member.server.endpoint(), "POST", PATH, "{}").body;
    let lines: Vec<_> = chunked.split_inclusive('\n').filter(|line| line.starts_with('{')).collect();
    let whole = lines.concat();
    // nginx answers from a file, so that each cut is in a known place.
    let dir = tempfile::tempdir()?;
    let locations = format!(
        "location / {{ proxy_pass {}; }}
        location = {PATH} {{ default_type application/json; alias response; error_page 405 =200 $uri; }}",
        member.url
    );
    let Some(nginx) = Nginx::start(dir.path(), &locations).await? else { return Ok(()) };
    page.open(&format!("http://{}", nginx.address), "cluster").await?;
    page.click("Snapshot").await?;
    for (response, error) in [
        (lines[..2].concat(), "The snapshot was cut off. Nothing was saved."),
        (whole[..whole.len() / 2].to_owned(), "The response was cut off. Nothing was saved."),
        (lines[..lines.len() - 1].concat(), "The snapshot was cut off. Nothing was saved."),
        (whole.replacen("AAAAAAAA", "AAAABAAA", 1), "does not match its hash. Nothing was saved."),
    ] {
        fs::write(dir.path().join("response"), response)?;
        page.submit(&[]).await?;
        page.sees("dialog .problem", error).await?;
    }
    assert!(!page.dir.path().join("snapshot.db").exists());
    Ok(())
}
