//! Client certificates that name a user, as those of the manual and of kubeadm do.

use crate::console::{
    Outcome,
    browser::Browser,
    member::{Member, free_url},
    proxy::Nginx,
};
use etcd_client::{Permission, UserAddOptions};
use oxetcd_testkit::require_program;
use oxetcd_tls::{Authority, Subject};
use std::{fs, process::Command};
use tempfile::TempDir;

/// A member that requires certificates at `url`. It knows `root`, with a password, and `alice`, without one.
struct Secured {
    member: Member,
    url: String,
    /// `NAME.crt` and `NAME.key`.
    dir: TempDir,
}

impl Secured {
    async fn start() -> Outcome<Secured> {
        let dir = tempfile::tempdir()?;
        let authority = Authority::new("test")?;
        fs::write(dir.path().join("ca.crt"), authority.cert())?;
        for (serial, name) in (1..).zip(["server", "root", "alice", "healthcheck", "nameless"]) {
            let common_name = name.replace("nameless", "");
            let hosts = vec!["127.0.0.1".into()];
            let issued = authority.issue(&Subject { common_name, hosts, expired: false, serial })?;
            fs::write(dir.path().join(format!("{name}.crt")), issued.cert)?;
            fs::write(dir.path().join(format!("{name}.key")), issued.key)?;
        }
        let url = free_url().replace("http", "https");
        let at = dir.path().display();
        let mut member = Member::start(&[
            &format!("--listen-client-urls={},{url}", free_url()),
            &format!("--cert-file={at}/server.crt"),
            &format!("--key-file={at}/server.key"),
            &format!("--trusted-ca-file={at}/ca.crt"),
            "--client-cert-auth",
            "--bcrypt-cost=4",
        ])
        .await?;
        member.put("app/a", "hers").await?;
        member.put("other", "hidden").await?;
        member.client.role_add("app").await?;
        member.client.role_grant_permission("app", Permission::read_write("app/").with_prefix()).await?;
        member.client.user_add("root", "r", None).await?;
        member.client.user_add("alice", "", Some(UserAddOptions::new().with_no_pwd())).await?;
        member.client.user_grant_role("root", "root").await?;
        member.client.user_grant_role("alice", "app").await?;
        Ok(Secured { member, url, dir })
    }

    fn run(&self, script: &str) -> Outcome<String> {
        let output = Command::new("sh").args(["-ec", script]).current_dir(self.dir.path()).output()?;
        assert!(output.status.success(), "{script}: {output:?}");
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    async fn browser_of(&self, name: &str) -> Outcome<Option<Browser>> {
        if !require_program("openssl", &["version"]) || !require_program("sh", &["-c", "command -v pk12util"])
        {
            return Ok(None);
        }
        self.run(&format!(
            "openssl pkcs12 -export -in {name}.crt -inkey {name}.key -out {name}.p12 -passout pass:p -iter 1
            mkdir -p {name}/.pki/nssdb
            certutil -d sql:{name}/.pki/nssdb -N --empty-password
            pk12util -d sql:{name}/.pki/nssdb -i {name}.p12 -W p"
        ))?;
        Browser::start_with(Some(&self.dir.path().join(name))).await
    }
}

#[tokio::test]
#[ignore = "full tier"]
async fn a_certificate_names_the_user_once_authentication_is_on() -> Outcome {
    let secured = Secured::start().await?;
    let Some(page) = secured.browser_of("alice").await? else { return Ok(()) };
    page.open(&secured.url, "users").await?;
    page.click("Turn on").await?;
    page.sees("dialog", "Your certificate then makes you the user alice").await?;
    page.submit(&[]).await?;
    page.sees("header", "alice").await?;
    page.open(&secured.url, "keys?key=other").await?;
    page.sees(".detail", "Your roles do not permit this.").await?;
    page.open(&secured.url, "keys?key=app/a").await?;
    page.dialog("Edit", &[("Value", "changed")]).await?;
    page.sees(".value", "changed").await?;
    page.sees(".detail", "Watching").await?;
    drop(page);

    let Some(page) = secured.browser_of("healthcheck").await? else { return Ok(()) };
    page.open(&secured.url, "keys?key=other").await?;
    page.sees("dialog", "Your certificate names healthcheck, who is not a user").await?;
    page.submit(&[("User", "root"), ("Password", "r")]).await?;
    page.sees(".value", "hidden").await
}

#[tokio::test]
#[ignore = "full tier"]
async fn proxy_certificate_authenticates_no_user() -> Outcome {
    let Some(page) = Browser::start().await? else { return Ok(()) };
    let secured = Secured::start().await?;
    let locations = ["root", "nameless"].map(|name| {
        format!(
            "location /{name}/ {{ proxy_pass {}/; proxy_ssl_certificate {name}.crt; proxy_ssl_certificate_key {name}.key; }}",
            secured.url
        )
    });
    let Some(nginx) = Nginx::start(secured.dir.path(), &locations.concat()).await? else { return Ok(()) };
    page.open(&format!("http://{}/root", nginx.address), "users").await?;
    page.click("Turn on").await?;
    page.sees("dialog", "This locks you out of the console").await?;
    page.submit(&[]).await?;
    page.sees(".banner", "Use a certificate without one").await?;
    page.open(&format!("http://{}/nameless", nginx.address), "keys?key=other").await?;
    page.submit(&[("User", "root"), ("Password", "r")]).await?;
    page.sees(".value", "hidden").await
}

#[tokio::test]
#[ignore = "full tier"]
async fn json_on_grpc_paths_enforces_grpc_auth() -> Outcome {
    const OWN: &str = "-H 'Sec-Fetch-Site: same-origin'";
    if !require_program("curl", &["--http2", "--version"]) {
        return Ok(());
    }
    let mut secured = Secured::start().await?;
    secured.member.client.auth_enable().await?;
    let read = |name: &str, path: &str, options: &str| {
        secured.run(&format!(
            "curl -si -m 60 --noproxy '*' --cacert ca.crt --cert {name}.crt --key {name}.key {options} {}/{path} \
            -H 'Content-Type: application/grpc+oxetcd-console' -d '{{\"key\":\"b3RoZXI=\"}}' || [ $? != 28 ]",
            secured.url
        ))
    };
    let range = "etcdserverpb.KV/Range";
    assert!(read("root", range, OWN)?.contains(r#""value":"aGlkZGVu""#));
    for (name, path, options, refusal) in [
        ("alice", range, OWN.to_owned(), "permission denied"),
        ("root", range, format!("{OWN} -H 'token: bad'"), "invalid auth token"),
        ("root", range, format!("{OWN} -H 'Authorization: bad'"), "invalid auth token"),
        ("root", range, format!("{OWN} -H 'grpcgateway-accept: */*'"), "user name is empty"),
        ("root", "v3/kv/range", OWN.to_owned(), "Not Found"),
        ("root", range, "-H 'Sec-Fetch-Site: cross-site' -H 'Origin: null'".to_owned(), "grpc-status: 7"),
        // No request over HTTP/1.1 is gRPC.
        ("root", range, format!("{OWN} --http1.1"), "404 page not found"),
        // These requests are treated as ordinary gRPC, with a protobuf body.
        ("root", range, String::new(), "application/grpc"),
        ("nameless", range, OWN.to_owned(), "application/grpc"),
    ] {
        let response = read(name, path, &options)?;
        assert!(response.contains(refusal) && !response.contains("aGlkZGVu"), "{name} {options}: {response}");
    }
    Ok(())
}
