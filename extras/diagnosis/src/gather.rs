//! Runs doctor, and reads its evidence: two samples of every given and advertised URL. Each round ends at the command timeout.
//!
//! Alarms come from the status, because listing them is a proposal: it is logged, and needs a quorum.

use super::{
    checks::{self, Limits},
    evidence::{
        Evidence, IS_REPLICA, Probe, ReadError, Reading, Sample, is_same_address, main_cluster, until,
    },
    hashes::Scans,
    metrics::Metrics,
    report::{Report, shell_word},
    survey,
    views::{self, View},
};
use futures::future::{LocalBoxFuture, join_all, select_ok};
use oxetcd_api::etcdserverpb::{MemberListRequest, StatusRequest};
use oxetcd_client::internal::{ReportError, fetch_report};
use oxetcd_client::{
    Client, Config, Connecting, Credentials, Stream, TlsConnector, TlsOptions, internal::Endpoint,
};
use oxetcd_gotext::{duration::GoDuration, hint, url::Parts};
use oxetcd_sharing::report::{LIMITS_PATH, PATH, Report as ClientReport, WITH_LARGEST_PREFIX};
use oxetcd_tls::{ClientTls, Expiry, Protocol, TlsError};
use std::{
    cell::RefCell,
    collections::{BTreeMap, HashMap},
    io,
    path::Path,
    sync::{Arc, OnceLock},
    time::Duration,
};
use tokio::time::{Instant, sleep, timeout};

/// How long the port of a silent endpoint has to accept a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// A shorter wait needs no explanation.
const QUIET_TIME: Duration = Duration::from_secs(1);

/// The settings of one examination of a cluster, which changes nothing in it. Long waits, and scans that burden
/// the cluster, are announced on standard error.
pub struct Doctor<'a> {
    /// The endpoints to begin with, at least one, and the credentials.
    pub client: Config,
    /// The files behind the TLS of `client`, whose certificates are checked too.
    pub tls: TlsOptions,
    /// The time limit of each round of calls.
    pub timeout: Duration,
    /// The time between the two samples of each member.
    pub sample_time: Duration,
    /// The thresholds of the checks.
    pub limits: Limits,
    /// Given before a migration, to compare the members' releases, lists and hashes as well.
    pub scans: Option<Scans>,
    /// The names and values of the flags that a remedy's `etcdctl` needs to connect. They must hold no secret:
    /// the value of `auth-jwt-token` is ignored.
    pub flags: Vec<(&'a str, String)>,
}

impl Doctor<'_> {
    /// Samples the cluster, and runs all checks.
    ///
    /// # Errors
    /// When a TLS file is unusable. A member that does not answer is a finding instead.
    pub fn examine(&self) -> LocalBoxFuture<'_, Result<Report, TlsError>> {
        let flags = self.flags.iter().map(|(name, value)| match *name {
            "auth-jwt-token" => format!(" --{name}=\"$TOKEN\""),
            _ => format!(" --{name}={}", shell_word(value)),
        });
        let etcdctl = format!("etcdctl{}", String::from_iter(flags));
        Box::pin(async move { Ok(checks::diagnose(&gather(self).await?, &self.limits, &etcdctl)) })
    }

    fn deadline(&self) -> Instant {
        Instant::now() + self.timeout
    }
}

/// Runs `work`, and tells a person `what` it waits for unless it ends soon.
async fn explain<T>(what: &str, work: impl Future<Output = T>) -> T {
    let mut work = std::pin::pin!(work);
    if let Ok(result) = timeout(QUIET_TIME, &mut work).await {
        return result;
    }
    hint::waiting_for(what);
    work.await
}

/// Samples the cluster twice. Before a migration, it then surveys the members.
async fn gather(doctor: &Doctor<'_>) -> Result<Evidence, TlsError> {
    let Doctor { client, tls, sample_time, .. } = doctor;
    let read = |path: &Path| Expiry::of_file(path).map(|all| (path.display().to_string(), all));
    let client_file = tls.cert_file.as_deref().map(read).transpose()?;
    let ca_file = tls.trusted_ca_file.as_deref().map(read).transpose()?;
    let has_tls = client.tls.is_some();
    let meets_tls = has_tls || client.endpoints.iter().any(|url| Endpoint::parse(url).needs_tls());
    let connector = |options| {
        let connector = meets_tls.then(|| ClientTls::new(options, Protocol::Grpc));
        connector.transpose().map(|connector| connector.map(Arc::new))
    };
    let unverified = connector(TlsOptions { insecure_skip_verify: true, ..tls.clone() })?;
    let mut sampler = Sampler {
        doctor,
        tls: connector(tls.clone())?,
        unverified,
        token: None,
        own_tokens: RefCell::default(),
    };

    let mut urls = Vec::new();
    add_new(&mut urls, &client.endpoints);
    let given = urls.len();
    let login_error = explain("the login", sampler.log_in(&urls)).await.err();
    let samples = join_all(urls.iter().map(|url| sampler.sample(url)));
    let mut first = explain("the endpoints to answer", samples).await;
    let cluster_id = main_cluster(first.iter());
    // Every endpoint's own list: the members may disagree on it.
    let own = first.iter().filter(|sample| sample.cluster_id() == cluster_id);
    for member in own.flat_map(|sample| sample.members.iter().flatten()) {
        add_new(&mut urls, &urls_to_probe(&client.endpoints, &member.client_ur_ls, has_tls));
    }
    let samples = join_all(urls[given..].iter().map(|url| sampler.sample(url)));
    first.extend(explain("the other members to answer", samples).await);

    if first.iter().any(|sample| sample.member_id().is_some()) {
        hint::waiting_for(format_args!(
            "{} between two samples of each member",
            GoDuration::from(*sample_time)
        ));
        sleep(*sample_time).await;
    }
    if sampler.token.is_some() {
        // The token may have expired. If this fails, the samples show whether it has.
        let _ = sampler.log_in(&urls[..given]).await;
    }
    let again = urls.iter().zip(&first).map(async |(url, first)| match &first.status {
        Err(why) if first.metrics.is_err() => Sample::failed(why),
        Err(why) if first.is_cut_off() => {
            Sample { metrics: sampler.metrics_only(url).await, ..Sample::failed(why) }
        }
        _ => sampler.sample(url).await,
    });
    let last = join_all(again).await;
    let probes = urls.into_iter().zip(first.into_iter().zip(last)).enumerate();
    let probes: Vec<_> =
        probes.map(|(at, (url, (first, last)))| Probe { url, is_given: at < given, first, last }).collect();
    let (clients, unreported) = sampler.clients(&probes, cluster_id).await;
    let mut evidence = Evidence {
        survey: None,
        clients,
        unreported,
        views: sampler.views(&probes, cluster_id).await,
        probes,
        login_error,
        client_file,
        ca_file,
        window_s: sample_time.as_secs_f64(),
        now_s: jiff::Timestamp::now().as_duration().as_secs_f64(),
    };
    if let Some(scans) = doctor.scans {
        evidence.survey =
            Some(survey::read(&evidence.nodes(), &|url| sampler.config(url), scans, doctor.timeout).await);
    }
    Ok(evidence)
}

/// The URLs at which to sample a member. If a `given` endpoint is encrypted, these are the member's encrypted
/// URLs. A member that has none is sampled without credentials.
fn urls_to_probe(given: &[String], advertised: &[String], has_tls: bool) -> Vec<String> {
    let kept = Endpoint::keep_encryption(given, advertised.to_vec(), has_tls);
    if kept.is_empty() { advertised.to_vec() } else { kept }
}

/// Appends the addresses that `urls` lacks, without their userinfo: it is never used, and may hold a
/// password.
fn add_new(urls: &mut Vec<String>, more: &[String]) {
    for url in more {
        let userinfo = Parts::split(url).userinfo.filter(|_| url.starts_with(['h', 'H']));
        let url =
            userinfo.map_or_else(|| url.clone(), |userinfo| url.replacen(&format!("{userinfo}@"), "", 1));
        if !urls.iter().any(|known| is_same_address(known, &url)) {
            urls.push(url);
        }
    }
}

/// Whether the learner at `url` is a replica, which its status does not show.
async fn is_replica(client: &Client, url: &str, deadline: Instant) -> bool {
    read_metrics(client, url, deadline).await.is_ok_and(|metrics| metrics.value(IS_REPLICA) == Some(1.0))
}

async fn read_metrics(client: &Client, url: &str, deadline: Instant) -> Reading<Metrics> {
    let page = until(deadline, client.http_get(url, "/metrics")).await?;
    let metrics = Metrics::parse(&String::from_utf8_lossy(&page));
    metrics.member_id().map(|_| metrics).ok_or(ReadError::NoMetrics)
}

struct Sampler<'a> {
    doctor: &'a Doctor<'a>,
    tls: Option<Arc<ClientTls>>,
    /// Only to read a chain that `tls` has rejected. Nothing is sent through it.
    unverified: Option<Arc<ClientTls>>,
    /// The token shared by all URLs, because learners and members without a leader serve no login.
    token: Option<String>,
    /// The tokens of URLs that reject the shared one, such as the other side of a split brain; `None` if auth
    /// is disabled there.
    own_tokens: RefCell<HashMap<String, Option<String>>>,
}

impl Sampler<'_> {
    fn config(&self, url: &str) -> Config {
        let mut config = self.doctor.client.clone();
        config.endpoints = vec![url.to_owned()];
        // Each round has its own deadline.
        (config.dial_timeout, config.first_connection_timeout) = (None, None);
        config.credentials.take_if(|_| self.doctor.client.would_expose_credentials(url));
        config
    }

    fn token_for(&self, url: &str) -> Option<String> {
        let token = self.own_tokens.borrow().get(url).unwrap_or(&self.token).clone();
        token.filter(|_| !self.doctor.client.would_expose_credentials(url))
    }

    /// Logs in at all `urls` at once, and keeps the first token.
    async fn log_in(&mut self, urls: &[String]) -> Reading<()> {
        let deadline = self.doctor.deadline();
        let logins = urls.iter().map(|url| Box::pin(until(deadline, Client::connect(self.config(url)))));
        self.token = select_ok(logins).await?.0.token();
        Ok(())
    }

    /// The views of the URLs at which this cluster has served a linearizable read in both samples.
    async fn views(&self, probes: &[Probe], cluster_id: Option<u64>) -> Vec<View> {
        let serves = |sample: &Sample| sample.read == Some(true) && sample.cluster_id() == cluster_id;
        let mut clients = Vec::new();
        for (at, probe) in probes.iter().enumerate().filter(|(_, at)| serves(&at.first) && serves(&at.last)) {
            let mut config = self.config(&probe.url);
            config.credentials = self.token_for(&probe.url).map(Credentials::Token);
            clients.extend(Client::connect(config).await.map(|client| (at, client)));
        }
        views::read(clients, self.doctor.timeout).await
    }

    /// The reports of this cluster's members, one for each, and the members whose whole report is missing.
    async fn clients(
        &self,
        probes: &[Probe],
        cluster_id: Option<u64>,
    ) -> (Vec<ClientReport>, Vec<(u64, String)>) {
        let has_limits = |metrics: &Metrics| metrics.value("oxetcd_limits_malformed").is_some();
        let mut urls: BTreeMap<u64, Vec<&str>> = BTreeMap::new();
        for Probe { url, last, .. } in probes {
            if let Some(id) = last.member_id()
                && last.cluster_id() == cluster_id
                && last.metrics.as_ref().is_ok_and(has_limits)
                && !last.is_cut_off()
            {
                urls.entry(id).or_default().push(url);
            }
        }
        let fetches = urls.iter().map(async |(id, urls)| {
            let whole = self.report(urls, &format!("{PATH}?{WITH_LARGEST_PREFIX}")).await;
            let unreported = whole.as_ref().err().map(|why| (*id, why.to_string()));
            match whole {
                Err(ReportError::Refused(_)) => (self.report(urls, LIMITS_PATH).await.ok(), unreported),
                whole => (whole.ok(), unreported),
            }
        });
        let (reports, unreported): (Vec<_>, Vec<_>) = join_all(fetches).await.into_iter().unzip();
        (reports.into_iter().flatten().collect(), unreported.into_iter().flatten().collect())
    }

    /// Reads `route` at the first of one member's `urls` that has it. A URL for metrics does not.
    async fn report(&self, urls: &[&str], route: &str) -> Result<ClientReport, ReportError> {
        for url in urls {
            let token = self.token_for(url);
            match fetch_report(
                &self.doctor.client,
                url,
                token.as_deref(),
                route,
                self.doctor.deadline(),
                |json| serde_json::from_slice::<oxetcd_sharing::report::Report>(json),
            )
            .await
            {
                Err(ReportError::Unsupported) => {}
                fetched => return fetched,
            }
        }
        Err(ReportError::Unsupported)
    }

    /// Samples `url`, and again after a login there if it may not know the token.
    async fn sample(&self, url: &str) -> Sample {
        let sample = self.sample_once(url).await;
        if self.doctor.client.credentials.is_none() || !sample.may_need_login() {
            return sample;
        }
        let login = until(self.doctor.deadline(), Client::connect(self.config(url))).await;
        match login.map(|client| client.token()) {
            Ok(token) if token != self.token_for(url) => {
                self.own_tokens.borrow_mut().insert(url.to_owned(), token);
                self.sample_once(url).await
            }
            _ => sample,
        }
    }

    async fn sample_once(&self, url: &str) -> Sample {
        let deadline = self.doctor.deadline();
        let mut config = self.config(url);
        let tls = self.tls.clone().filter(|_| Endpoint::parse(url).is_encrypted(config.tls.is_some()));
        let recorder = tls.map(|tls| Arc::new(Recorder { tls, chain: OnceLock::new(), hangs_up: false }));
        config.tls = recorder.clone().map(|recorder| recorder as Arc<dyn TlsConnector>);
        config.credentials = self.token_for(url).map(Credentials::Token);
        let client = match Client::connect(config).await {
            Ok(client) => client,
            Err(error) => return Sample::failed(&error.into()),
        };
        let calls = async {
            let status = until(deadline, async {
                client.ready().await?;
                client.status(StatusRequest {}).await
            });
            let unreachable = || client.dial_failures().pop().map(ReadError::Unreachable);
            let status = status.await.map_err(|why| unreachable().unwrap_or(why));
            let list = |linearizable| client.member_list(MemberListRequest { linearizable });
            let members = match &status {
                Ok(status) if status.is_learner && !is_replica(&client, url, deadline).await => {
                    Err(ReadError::Learner)
                }
                Ok(_) => until(deadline, list(false)).await,
                Err(why) => Err(why.clone()),
            };
            // A member that hangs keeps naming its last leader. This read is not logged, and needs no
            // permission on keys.
            let read = match members.is_ok() && status.as_ref().is_ok_and(|status| status.leader != 0) {
                true => Some(until(self.doctor.deadline(), list(true)).await.is_ok()),
                false => None,
            };
            (status, members.map(|list| list.members), read)
        };
        let ((mut status, members, read), metrics) =
            tokio::join!(calls, read_metrics(&client, url, deadline));
        // Probe the port only after a timeout, because a TLS server logs every connection without a
        // handshake.
        if matches!(status, Err(ReadError::Timeout))
            && timeout(CONNECT_TIMEOUT, Endpoint::parse(url).is_listening()).await == Ok(true)
        {
            status = Err(ReadError::Silent);
        }
        let chain = match status.as_ref().is_err_and(ReadError::is_expiry) {
            true => self.rejected_chain(url).await,
            false => recorder.and_then(|recorder| recorder.chain.get().cloned()),
        };
        Sample { status, members, metrics, read, chain: chain.unwrap_or_default() }
    }

    async fn metrics_only(&self, url: &str) -> Reading<Metrics> {
        let mut config = self.config(url);
        config.credentials = None;
        read_metrics(&Client::connect(config).await?, url, self.doctor.deadline()).await
    }

    /// The error of a handshake does not say which certificate has expired.
    async fn rejected_chain(&self, url: &str) -> Option<Vec<Expiry>> {
        let recorder =
            Arc::new(Recorder { tls: self.unverified.clone()?, chain: OnceLock::new(), hangs_up: true });
        let mut config = self.config(url);
        (config.tls, config.credentials) = (Some(recorder.clone() as Arc<dyn TlsConnector>), None);
        let client = Client::connect(config).await.ok()?;
        // The request fails, because the recorder hangs up after the handshake.
        let _ = until(self.doctor.deadline(), client.http_get(url, "/")).await;
        recorder.chain.get().cloned()
    }
}

/// A TLS connector that keeps the first chain.
struct Recorder {
    tls: Arc<ClientTls>,
    chain: OnceLock<Vec<Expiry>>,
    hangs_up: bool,
}

impl TlsConnector for Recorder {
    fn connect<'a>(&'a self, stream: Box<dyn Stream>, server_name: &'a str) -> Connecting<'a> {
        Box::pin(async move {
            let stream = self.tls.connect(stream, server_name).await?;
            self.chain.get_or_init(|| stream.server_expiries());
            if self.hangs_up {
                return Err(io::ErrorKind::ConnectionAborted.into());
            }
            Ok(Box::new(stream) as Box<dyn Stream>)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::urls_to_probe;

    #[test]
    fn an_encrypted_endpoint_hides_a_members_other_urls() {
        let both = ["http://a:1".to_owned(), "https://a:2".to_owned()];
        let (plain, encrypted) = both.split_at(1);
        assert_eq!(urls_to_probe(encrypted, &both, true), encrypted);
        assert_eq!(urls_to_probe(encrypted, plain, true), plain);
        assert_eq!(urls_to_probe(plain, &both, true), both);
    }
}
