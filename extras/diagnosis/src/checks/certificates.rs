//! Checks the expiry of the servers' certificates, of `--cert`, and of the CAs in `--cacert` that signed
//! them. The dates of peer certificates come from the metrics, which etcd lacks.

use super::{
    super::{
        evidence::ReadError,
        report::{
            Finding, Report,
            Severity::{Critical, Warning},
        },
    },
    Cluster,
};
use oxetcd_tls::Expiry;
use oxetcd_tls::validity::{Lapse, issuer, lapse};
use std::ops::RangeInclusive;

const DAY_S: i64 = 86_400;
const EXPIRY: &str = "oxetcd_tls_certificate_expiry_timestamp_seconds";
const PEER_FLAGS: [&str; 3] = ["peer-cert-file", "peer-client-cert-file", "peer-trusted-ca-file"];

pub(super) fn check(cluster: &Cluster, report: &mut Report) {
    let evidence = cluster.evidence;
    let probes = || evidence.probes.iter().filter(|probe| !evidence.is_foreign(probe));
    for probe in probes().filter(|probe| probe.error().is_some_and(ReadError::is_expiry)) {
        advise(cluster, expired(report).evidence(probe.problem()));
    }
    // A server that completes the handshake and then stays silent is not sampled again.
    let servers = probes().map(|probe| {
        (&probe.url, if probe.last.chain.is_empty() { &probe.first.chain } else { &probe.last.chain })
    });
    for (place, chain) in servers.chain(evidence.client_file.iter().map(|(path, chain)| (path, chain))) {
        for certificate in chain {
            judge(cluster, place, certificate, report);
        }
        if let Some((path, bundle)) = &evidence.ca_file
            && let Some(issuer) = issuer(bundle, chain)
        {
            judge(cluster, path, issuer, report);
        }
    }
    for node in &cluster.nodes {
        let Some([_, metrics]) = node.metrics else { continue };
        for flag in PEER_FLAGS {
            let not_after_s = metrics.sum(EXPIRY, &format!("flag=\"{flag}\""));
            if not_after_s > 0.0 {
                judge_date(cluster, &format!("{}: --{flag}", node.name()), 0..=not_after_s as i64, report);
            }
        }
    }
}

fn expired(report: &mut Report) -> &mut Finding {
    report.finding(Critical, "certificate", "Certificates have expired, or will within a day.")
}

fn judge(cluster: &Cluster, place: &str, certificate: &Expiry, report: &mut Report) {
    let name = format!("{place}: CN={}", certificate.common_name);
    judge_date(cluster, &name, certificate.not_before_s..=certificate.not_after_s, report);
}

fn judge_date(cluster: &Cluster, name: &str, validity_s: RangeInclusive<i64>, report: &mut Report) {
    let now_s = cluster.evidence.now_s as i64;
    let (finding, period) = match lapse(validity_s, now_s, cluster.limits.cert_expiry_s as i64) {
        None => return,
        Some(Lapse::ExpiresSoon(end)) if end.as_second() - now_s >= DAY_S => {
            (report.finding(Warning, "certificate", "Certificates expire soon."), format!("until {end}"))
        }
        Some(Lapse::ExpiresSoon(end) | Lapse::Expired(end)) => (expired(report), format!("until {end}")),
        Some(Lapse::NotYetValid(start)) => (expired(report), format!("only from {start}; check the clocks")),
    };
    advise(cluster, finding.evidence(format!("{name} is valid {period}")));
}

fn advise(cluster: &Cluster, finding: &mut Finding) {
    finding
        .note("Renew them, and rename the new files over the old ones. Members read them at the next connection.")
        .note("Check the peer certificates too, which only oxetcd reports. Restart no member with an expired one: it could not")
        .note("connect again. Keep an old CA in the trusted files until no certificate needs it.");
    if cluster.nodes.iter().any(|node| node.is_official()) {
        finding.note("etcd reads a new CA file only at startup: restart one member at a time.");
    }
}
