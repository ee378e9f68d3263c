//! The client libraries: how each is installed, and the forms of endpoint that it takes.

use super::servers::{Listener, SOCKET};
use crate::{
    command,
    compat::clients::{python_script, sources},
    official, paths, venv,
};
use anyhow::{Context, Result};
use std::{fs, path::PathBuf, process::Command};

/// A release of a client library.
pub(crate) enum Library {
    /// `go.etcd.io/etcd/client/v3`.
    Go(&'static str),
    /// `grpcio`, whose C core also serves C++, Ruby and PHP.
    Python(&'static str),
}

/// Go's 3.5.0 sends `#initially=[...]`, 3.5.9 the endpoint as it was typed.
pub(crate) const LIBRARIES: &[Library] =
    &[Library::Go("3.5.0"), Library::Go("3.5.9"), Library::Go(official::CURRENT), Library::Python("1.86.1")];

impl Library {
    pub(crate) fn name(&self) -> String {
        match self {
            Library::Go(version) => format!("endpoints of client/v3 {version} (Go)"),
            Library::Python(version) => format!("endpoints of grpcio {version} (Python)"),
        }
    }

    fn home(&self) -> PathBuf {
        paths::cache().join(match self {
            Library::Go(version) => format!("go-endpoints-{version}"),
            Library::Python(version) => format!("python-grpcio-{version}"),
        })
    }

    /// Installs or builds it in the cache.
    pub(crate) fn fetch(&self) -> Result<()> {
        let home = self.home();
        match self {
            Library::Go(version) => {
                fs::create_dir_all(&home)?;
                fs::copy(sources().join("go-endpoints/main.go"), home.join("main.go"))?;
                let module =
                    format!("module endpoints\n\ngo 1.27\n\nrequire go.etcd.io/etcd/client/v3 v{version}\n");
                fs::write(home.join("go.mod"), module)?;
                let mut go = Command::new("go");
                command::run(go.args(["build", "-mod=mod", "-o", "endpoints", "."]).current_dir(&home))
                    .context("this needs Go and access to its module proxy")
            }
            // The stubs of etcd3 were generated for protobuf 3.
            Library::Python(version) => {
                venv::install(&home, &[&format!("grpcio=={version}"), "etcd3==0.12.0", "protobuf==3.20.3"])
            }
        }
    }

    /// The program, which takes `--ca FILE` and endpoints.
    pub(super) fn command(&self) -> Command {
        match self {
            Library::Go(_) => Command::new(self.home().join("endpoints")),
            Library::Python(_) => python_script(&self.home(), "endpoints.py"),
        }
    }

    /// Every way to name `listener`.
    pub(super) fn endpoints(&self, listener: &Listener) -> Vec<String> {
        let port = listener.port;
        let s = if listener.ca.is_some() { "s" } else { "" };
        let ip = format!("127.0.0.1:{port}");
        let name = format!("localhost:{port}");
        let ipv6 = format!("[::1]:{port}");
        let mut forms = vec![ip.clone(), name.clone()];
        forms.extend(listener.has_ipv6.then(|| ipv6.clone()));
        let socket = listener.socket.as_ref().map(|path| path.display());
        match self {
            Library::Go(_) => {
                let url = |host: &str| format!("http{s}://{host}");
                forms.extend([url(&ip), url(&name), url(&ip) + "/", format!("{ip},{name}")]);
                forms.push(format!("{},{}", url(&ip), url(&name)));
                forms.extend(listener.has_ipv6.then(|| url(&ipv6)));
                if let Some(path) = socket {
                    forms.extend([format!("unix{s}://{path}"), format!("unix{s}://{SOCKET}")]);
                    forms.push(format!("unix{s}:{SOCKET}"));
                }
            }
            Library::Python(_) => {
                forms.extend([format!("dns:///{name}"), format!("ipv4:{ip}"), format!("ipv4:{ip},{ip}")]);
                forms.extend(listener.has_ipv6.then(|| format!("ipv6:{ipv6},{ipv6}")));
                if let Some(path) = socket {
                    forms.extend([
                        format!("unix://{path}"),
                        format!("unix:{path}"),
                        format!("unix:{SOCKET}"),
                    ]);
                }
            }
        }
        forms
    }
}
