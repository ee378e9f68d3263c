//! Builds clients from the global flags.

use super::{
    context,
    discovery::{self, Targets},
    environment, global,
    password::{self, Prompt},
};
use crate::{
    args::{Failure, Flag, Invocation, Matches},
    connectivity, exit,
    go::{dial_error, os_error},
    hide, log,
    print::{Answer, Format, Output, Style, show},
};
use oxetcd_client::{Client, Config, Credentials, FileTls, TlsConnector, TlsError, TlsOptions};
use std::{ffi::OsStr, os::unix::ffi::OsStrExt as _, process::Stdio, sync::Arc, time::Duration};
use tokio::time::Instant;

/// The default limit of a response, for commands that work in batches.
const BATCH_RESPONSE_BYTES: usize = 16 << 20;

/// Why an HTTP request to a member failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum FetchError {
    /// The client could not be created, or its login failed.
    #[error("{0}")]
    Connect(#[from] oxetcd_client::Error),
    /// The member is unreachable, or its response is not HTTP.
    #[error("{}", dial_error(.0))]
    Http(#[from] std::io::Error),
}

/// A command's client configuration and output settings.
#[derive(Debug)]
pub struct Session {
    config: Config,
    command_timeout: Duration,
    /// The output format.
    pub style: Style,
    /// Standard output.
    pub out: Output,
    endpoints: Vec<String>,
    /// The context that `--context` has selected.
    context: Option<String>,
}

impl Session {
    /// Reads the settings: flags, environment, the selected context, and perhaps a password.
    ///
    /// # Errors
    /// When they conflict or are invalid.
    pub fn begin(invocation: &mut Invocation) -> Result<Self, Failure> {
        Session::begin_for(invocation, Targets::Any)
    }

    /// [`Session::begin`] for commands that address particular members.
    pub(crate) fn begin_for(invocation: &mut Invocation, targets: Targets<'_>) -> Result<Self, Failure> {
        let out = invocation.out.clone();
        Session::read(invocation, Some(Prompt::Stdio(&out)), targets)
    }

    /// [`Session::begin`] for commands that etcd lacks: no prompt goes to standard output, and no log line
    /// precedes an error.
    pub(crate) fn begin_extension(invocation: &mut Invocation) -> Result<Self, Failure> {
        log::hide_failed_calls();
        Session::read(invocation, Some(Prompt::BesideOutput), Targets::Any)
    }

    /// [`Session::begin_extension`], with the credentials left to [`Session::read_credentials`].
    pub(crate) fn begin_anonymous(invocation: &mut Invocation) -> Result<Self, Failure> {
        log::hide_failed_calls();
        Session::read(invocation, None, Targets::Any)
    }

    pub(crate) fn read_credentials(&mut self, matches: &Matches, prompt: Prompt<'_>) -> Result<(), Failure> {
        self.config.credentials = credentials(matches, prompt)?;
        Ok(())
    }

    fn read(
        invocation: &mut Invocation,
        prompt: Option<Prompt<'_>>,
        targets: Targets<'_>,
    ) -> Result<Self, Failure> {
        // Variables that `watch` reads by itself.
        let known: &[&str] = match invocation.command().name {
            "watch" => &["ETCDCTL_WATCH_KEY", "ETCDCTL_WATCH_RANGE_END"],
            _ => &[],
        };
        let Invocation { path, matches, out, .. } = invocation;
        let context = matches.is_set(&global::CONTEXT).then(|| matches.text(&global::CONTEXT));
        let variables = std::env::vars_os().filter(|(name, _)| {
            context.is_none() || !context::connection_variables().any(|variable| *name == *variable)
        });
        environment::apply(path, matches, variables, known)?;
        context::apply(matches)?;
        if matches.bool(&global::DEBUG) {
            for flag in global::ALL {
                // Without a context, the list is the same as etcd's.
                if flag.name == global::CONTEXT.name && !matches.is_set(flag) {
                    continue;
                }
                let value = hide::shown_value(flag.name, &matches.value(flag).to_string());
                errln!("{}={value}", environment::variable(flag.name));
            }
        } else if oxetcd_gotext::hint::is_enabled() {
            log::hide_failed_calls();
        }
        let endpoints = discovery::endpoints(matches, targets)?;
        let mut config = Config::new(endpoints.clone());
        // Commands have their own timeouts; `lock`, `elect` and `watch` wait for a member indefinitely.
        config.first_connection_timeout = None;
        config.dial_timeout =
            Some(matches.duration(&global::DIAL_TIMEOUT).wait()).filter(|time| !time.is_zero());
        config.keep_alive_time = Some(matches.duration(&global::KEEPALIVE_TIME).wait());
        config.keep_alive_timeout = matches.duration(&global::KEEPALIVE_TIMEOUT).wait();
        limits(matches, &mut config)?;
        config.tls = tls(matches, &config)?;
        if let Some(prompt) = prompt {
            config.credentials = credentials(matches, prompt)?;
        }
        let style = style(matches)?;
        let command_timeout = matches.duration(&global::COMMAND_TIMEOUT).wait();
        Ok(Session { config, command_timeout, style, out: out.clone(), endpoints, context })
    }

    /// The command for `words`, without standard input. Any etcdctl that it runs stays in this session's context.
    pub(crate) fn child_command(&self, words: &[Vec<u8>]) -> tokio::process::Command {
        let mut command = tokio::process::Command::new(OsStr::from_bytes(&words[0]));
        command.args(words[1..].iter().map(|word| OsStr::from_bytes(word))).stdin(Stdio::null());
        if let Some(name) = &self.context {
            command.env(context::VARIABLE, name);
            for variable in context::connection_variables() {
                command.env_remove(variable);
            }
        }
        command
    }

    /// The endpoints from `--endpoints` or DNS discovery.
    pub fn endpoints(&self) -> &[String] {
        &self.endpoints
    }

    /// The settings of this session's clients.
    pub(super) fn config(&self) -> &Config {
        &self.config
    }

    /// A client of the whole cluster.
    ///
    /// # Errors
    /// When there is no endpoint, or the credentials are refused.
    pub async fn connect(&self) -> Result<Client, Failure> {
        connectivity::connect(self.config.clone())
            .await
            .map_err(|error| Failure::new(exit::BAD_CONNECTION, error))
    }

    /// A client of one member.
    ///
    /// # Errors
    /// When the credentials are refused.
    pub async fn connect_to(&self, endpoint: &str) -> Result<Client, oxetcd_client::Error> {
        let mut config = self.config.clone();
        config.endpoints = vec![endpoint.trim().to_owned()];
        connectivity::connect(config).await
    }

    /// Sends an HTTP GET for `path` to the member at `endpoint`, and returns the body.
    ///
    /// # Errors
    /// When the login fails, or the member is unreachable.
    pub async fn fetch(&self, endpoint: &str, path: &str) -> Result<bytes::Bytes, FetchError> {
        Ok(connectivity::connect(self.config.clone()).await?.http_get(endpoint, path).await?)
    }

    /// A client of another cluster, with this cluster's timeouts and limits.
    ///
    /// # Errors
    /// When the credentials are refused.
    pub async fn connect_elsewhere(
        &self,
        endpoint: &str,
        credentials: Option<Credentials>,
        tls: Option<Arc<dyn TlsConnector>>,
    ) -> Result<Client, Failure> {
        let mut config = self.config.clone();
        config.endpoints = vec![endpoint.to_owned()];
        config.credentials = credentials;
        config.tls = tls;
        connectivity::connect(config).await.map_err(|error| Failure::new(exit::BAD_CONNECTION, error))
    }

    /// A client of the whole cluster for a short command: its calls share the command timeout.
    ///
    /// # Errors
    /// As [`Session::connect`].
    pub async fn connect_briefly(&self) -> Result<Client, Failure> {
        let deadline = self.deadline();
        Ok(self.connect().await?.with_deadline(deadline))
    }

    /// A client of the whole cluster for a command whose timeout covers only connecting.
    ///
    /// # Errors
    /// As [`Session::connect`].
    pub async fn connect_patiently(&self) -> Result<Client, Failure> {
        Ok(self.connect().await?.with_connect_timeout(self.command_timeout))
    }

    /// A client for a command that makes many calls, each with the command timeout. Unless flags set limits,
    /// only the server limits requests, and responses that would take much memory fail, so that the caller
    /// asks for less. A limit on a rate only slows the calls, and a member that has not answered is avoided.
    pub(crate) async fn connect_for_batches(&self) -> Result<Client, Failure> {
        let mut config = self.config.clone();
        let default = Config::new(self.endpoints.clone());
        config.max_receive_bytes = self.batch_response_bytes();
        if config.max_send_bytes == default.max_send_bytes {
            config.max_send_bytes = default.max_receive_bytes;
        }
        let client = log_in_within_rate(config).await?;
        Ok(client.for_batches().with_timeout(self.deadline().duration_since(Instant::now())))
    }

    /// As [`Session::connect`], but waits if the rate of the user refuses the login.
    pub(crate) async fn connect_within_rate(&self) -> Result<Client, Failure> {
        log_in_within_rate(self.config.clone()).await
    }

    /// The largest response that a client for batches accepts.
    pub(crate) fn batch_response_bytes(&self) -> usize {
        let is_default =
            self.config.max_receive_bytes == Config::new(self.endpoints.clone()).max_receive_bytes;
        if is_default { BATCH_RESPONSE_BYTES } else { self.config.max_receive_bytes }
    }

    /// Keeps only the endpoint that answers first, if any does. Serializable reads of one revision need that,
    /// because another member may not have it.
    pub(crate) async fn pin_to_one_member(&mut self) {
        if self.config.endpoints.len() < 2 {
            return;
        }
        let probes = self.config.endpoints.iter().map(|endpoint| {
            let mut config = self.config.clone();
            (config.endpoints, config.credentials) = (vec![endpoint.clone()], None);
            Box::pin(async move { Client::connect(config).await?.ready().await.map(|()| endpoint.clone()) })
        });
        let first = tokio::time::timeout_at(self.deadline(), futures::future::select_ok(probes)).await;
        if let Some(endpoint) = first.ok().and_then(Result::ok).map(|(endpoint, _)| endpoint) {
            self.config.endpoints = vec![endpoint];
        }
    }

    /// The deadline of a short command that starts now.
    pub fn deadline(&self) -> Instant {
        Instant::now() + self.command_timeout.min(Duration::from_secs(u64::from(u32::MAX)))
    }

    /// Prints a response.
    ///
    /// # Errors
    /// When the response does not support the selected format.
    pub fn show(&self, answer: &impl Answer) -> Result<(), Failure> {
        show(&self.out, self.style, answer)
    }

    /// The client URLs of all members if `whole_cluster` is set, else the configured endpoints.
    ///
    /// # Errors
    /// When the members cannot be listed.
    pub async fn members(&self, whole_cluster: bool) -> Result<Vec<String>, Failure> {
        if !whole_cluster {
            return Ok(self.endpoints.clone());
        }
        let deadline = self.deadline();
        let client = connectivity::connect(self.config.clone())
            .await
            .map_err(|error| Failure::new(exit::ERROR, error))?;
        let request = oxetcd_api::etcdserverpb::MemberListRequest { linearizable: true };
        let list = client.with_deadline(deadline).member_list(request).await.map_err(|error| {
            let is_timeout = crate::remedy::is_timeout(&error);
            let reword = |error| format!("failed to fetch endpoints from etcd cluster member list: {error}");
            Failure { is_timeout, ..Failure::new(exit::ERROR, error).reworded(reword) }
        })?;
        let mut urls = Vec::new();
        for member in list.members {
            let (exposing, safe): (Vec<_>, Vec<_>) =
                member.client_ur_ls.into_iter().partition(|url| self.config.would_expose_credentials(url));
            // Leaving the member out would pass for a result about the whole cluster.
            if let Some(url) = exposing.first().filter(|_| safe.is_empty()) {
                let message = format!(
                    "member {:x} advertises only {url}, which would get the credentials unencrypted; list the members in \
                     --endpoints instead of using --cluster",
                    member.id
                );
                return Err(Failure::new(exit::ERROR, message));
            }
            urls.extend(safe);
        }
        Ok(urls)
    }
}

/// Connects, and repeats the login while the user's rate refuses it. The member delays each refusal.
async fn log_in_within_rate(config: Config) -> Result<Client, Failure> {
    loop {
        match connectivity::connect(config.clone()).await {
            Err(error) if error.exceeds_rate() => {}
            result => return result.map_err(|error| Failure::new(exit::BAD_CONNECTION, error)),
        }
    }
}

fn style(matches: &Matches) -> Result<Style, Failure> {
    let format = Format::named(&matches.text(&global::WRITE_OUT)).ok_or_else(|| {
        Failure::new(exit::BAD_FEATURE, "unsupported output format").with_hint(crate::remedy::FORMATS)
    })?;
    Ok(Style { format, hex: matches.bool(&global::HEX), value_only: false })
}

fn limits(matches: &Matches, config: &mut Config) -> Result<(), Failure> {
    let bytes = |flag| usize::try_from(matches.int(flag)).unwrap_or(0);
    let send = bytes(&global::MAX_REQUEST_BYTES);
    let receive = bytes(&global::MAX_RECV_BYTES);
    if receive > 0 && send > receive {
        let message = format!(
            "gRPC message recv limit ({receive} bytes) must be greater than send limit ({send} bytes)"
        );
        return Err(Failure::new(exit::BAD_CONNECTION, message));
    }
    if send > 0 {
        config.max_send_bytes = send;
    }
    if receive > 0 {
        config.max_receive_bytes = receive;
    }
    Ok(())
}

/// The TLS connector, if a flag or an endpoint requires TLS.
fn tls(matches: &Matches, config: &Config) -> Result<Option<Arc<dyn TlsConnector>>, Failure> {
    for flag in [&global::CERT, &global::KEY, &global::CACERT] {
        if matches.is_set(flag) && matches.text(flag).is_empty() {
            let message = format!("empty string is passed to --{} option", flag.name);
            return Err(Failure::new(exit::BAD_ARGS, message));
        }
    }
    tls_connector(tls_options(matches), matches.bool(&global::INSECURE_TRANSPORT), &config.endpoints)
}

pub(super) fn tls_options(matches: &Matches) -> TlsOptions {
    TlsOptions {
        cert_file: matches.path(&global::CERT),
        key_file: matches.path(&global::KEY),
        trusted_ca_file: matches.path(&global::CACERT),
        insecure_skip_verify: matches.bool(&global::INSECURE_SKIP_TLS_VERIFY),
        server_name: discovery::server_name(matches),
        ..TlsOptions::default()
    }
}

/// A TLS connector with `options`, if they or an endpoint require TLS, or `insecure` is false.
///
/// # Errors
/// When the files cannot be used.
pub(crate) fn tls_connector(
    options: TlsOptions,
    insecure: bool,
    endpoints: &[String],
) -> Result<Option<Arc<dyn TlsConnector>>, Failure> {
    match FileTls::if_needed(options, !insecure, endpoints) {
        Ok(tls) => Ok(tls),
        Err(TlsError::Read { path, error }) => {
            let message = format!("open {}: {}", path.display(), os_error(&error));
            Err(Failure::new(exit::BAD_ARGS, message))
        }
        Err(error) => Err(Failure::new(exit::BAD_ARGS, error)),
    }
}

fn credentials(matches: &Matches, prompt: Prompt<'_>) -> Result<Option<Credentials>, Failure> {
    let token = matches.text(&global::AUTH_JWT_TOKEN);
    if !token.is_empty() {
        return Ok(Some(Credentials::Token(token)));
    }
    let text = |flag: &Flag| {
        let bytes = String::from_utf8(matches.bytes(flag));
        bytes.map_err(|_| Failure::new(exit::BAD_ARGS, format!("--{} is not UTF-8", flag.name)))
    };
    let user = text(&global::USER)?;
    let given = text(&global::PASSWORD)?;
    if user.is_empty() {
        return Ok(None);
    }
    let (user, password) = password::resolve(user, given, prompt, "Password: ")
        .map_err(|error| Failure::new(exit::ERROR, error))?;
    Ok(Some(Credentials::Password { user, password }))
}
