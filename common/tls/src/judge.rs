//! Compares our verifiers with Go's `crypto/x509` on random chains, which the Go program in `judge/`
//! generates.
//!
//! Both must accept for the same common name, or refuse for the same kind of reason. `cargo xtask chains`
//! runs this.

use crate::{
    TlsOptions, crypto, messages,
    rules::Rules,
    verify::{ClientVerifier, ServerVerifier, Validator},
    x509::Certificate,
};
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use rustls::{
    client::danger::ServerCertVerifier,
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::danger::ClientCertVerifier,
};
use std::{
    collections::BTreeMap,
    env,
    io::{BufRead, BufReader},
    process::{Command, Stdio},
    sync::Arc,
    time::Duration,
};

/// The Go program's fixed time.
const NOW: UnixTime = UnixTime::since_unix_epoch(Duration::from_secs(2_000_000_000));

/// The kinds of verdict, each with the words that a message must contain in order. The first that fits
/// counts.
const VERDICTS: [(&str, &[&str]); 25] = [
    ("unusable root", &["unusable root"]),
    ("malformed", &["tls: failed to parse"]),
    ("oversized key", &["RSA key larger than"]),
    ("unknown authority", &["signed by unknown authority"]),
    ("critical extension", &["unhandled critical extension"]),
    ("validity period", &["has expired or is not yet valid"]),
    ("not an authority", &["not authorized to sign other certificates"]),
    ("path length", &["too many intermediates"]),
    ("search limit", &["attempts limit reached"]),
    ("policies", &["invalid policies"]),
    ("extended key usage", &["incompatible key usage"]),
    ("DNS name not permitted", &["this name: DNS name", "is not permitted"]),
    ("DNS name excluded", &["this name: DNS name", "is excluded"]),
    ("IP address not permitted", &["this name: IP address", "is not permitted"]),
    ("IP address excluded", &["this name: IP address", "is excluded"]),
    ("URI not permitted", &["this name: URI", "is not permitted"]),
    ("URI excluded", &["this name: URI", "is excluded"]),
    ("e-mail not permitted", &["this name: email address", "is not permitted"]),
    ("e-mail excluded", &["this name: email address", "is excluded"]),
    ("name unfit for constraints", &["this name: "]),
    ("wrong host", &["certificate is valid for"]),
    ("wrong host", &["doesn't contain any IP SANs"]),
    ("wrong host", &["not valid for any names"]),
    ("wrong host", &["legacy Common Name"]),
    ("accepted", &["accepted"]),
];

fn kind(verdict: &str) -> &'static str {
    let fits = |words: &[&str]| words.iter().try_fold(verdict, |rest, word| Some(rest.split_once(word)?.1));
    let found = VERDICTS.iter().find(|(_, words)| fits(words).is_some());
    found.unwrap_or_else(|| panic!("a verdict of unknown kind: {verdict}")).0
}

fn decode(field: &str) -> Vec<u8> {
    BASE64.decode(field).expect("the judge writes base64")
}

/// The leaf's common name, or why the handshake fails.
fn our_verdict(side: &str, host: &str, roots: &str, presented: &str) -> Result<String, String> {
    let roots: Result<_, _> = roots.split(',').map(|root| Certificate::parse(&decode(root))).collect();
    let roots = roots.map_err(|error| format!("unusable root: {error}"))?;
    let rules = Arc::new(Rules::load(&TlsOptions::default()).expect("no files are read"));
    let validator = Validator::new(Arc::new(crypto::provider()), Some(roots), rules);
    let presented: Vec<CertificateDer<'_>> = presented.split(',').map(|der| decode(der).into()).collect();
    let leaf = &presented[0];
    let rest = &presented[1..];
    let verdict = if side == "server" {
        let verifier = ServerVerifier {
            names: crate::NameCheck::AltNames,
            validator: Arc::new(validator),
            host: String::from_utf8(decode(host)).expect("UTF-8"),
        };
        let sni = ServerName::try_from("unused").expect("a name");
        verifier.verify_server_cert(leaf, rest, &sni, &[], NOW).map(drop)
    } else {
        ClientVerifier::new(validator).verify_client_cert(leaf, rest, NOW).map(drop)
    };
    verdict.map_err(|error| messages::of_tls(&error))?;
    Ok(Certificate::parse(leaf).expect("it was accepted").common_name)
}

#[test]
#[ignore = "needs Go: cargo xtask chains"]
fn random_chains_get_gos_verdict_external() {
    let setting = |name, default| env::var(name).map_or(default, |text| text.parse::<u64>().expect(name));
    let seed = setting("OXETCD_SEED", 1);
    let count = setting("OXETCD_CHAINS", 2000);
    let mut go = Command::new("go");
    // The release that etcd is built with. Go 1.27 has other rules.
    go.env("GOTOOLCHAIN", "go1.26.5");
    go.args(["run", ".", &seed.to_string(), &count.to_string(), "../testdata/keys"]);
    go.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/judge")).stdout(Stdio::piped());
    let mut go = go.spawn().expect("the judge needs Go");
    let mut counts: BTreeMap<_, u64> = VERDICTS.iter().map(|(kind, _)| (*kind, 0)).collect();
    let mut differences = Vec::new();
    for (number, line) in BufReader::new(go.stdout.take().expect("piped")).lines().enumerate() {
        let line = line.expect("the judge writes ASCII");
        let [side, host, roots, presented, theirs, name] = line.split('\t').collect::<Vec<_>>()[..] else {
            panic!("not six fields: {line}");
        };
        let ours = our_verdict(side, host, roots, presented);
        let agrees = match &ours {
            Ok(common_name) => theirs == "accepted" && common_name.as_bytes() == decode(name),
            Err(error) => kind(error) == kind(theirs),
        };
        *counts.entry(kind(theirs)).or_default() += 1;
        if !agrees {
            differences.push(format!("chain {number}: Go: {theirs}; we: {ours:?}\n{line}"));
        }
    }
    assert!(go.wait().expect("it was started").success(), "the judge failed");
    eprintln!("{counts:#?}");
    let first = differences[..differences.len().min(5)].join("\n\n");
    assert!(differences.is_empty(), "seed {seed}: {} of {count} verdicts differ\n{first}", differences.len());
    assert_eq!(counts.values().sum::<u64>(), count);
    if count >= 2000 {
        assert!(counts.values().all(|seen| *seen > 0), "a kind of verdict never occurred");
        assert!((count / 4..count * 3 / 4).contains(&counts["accepted"]), "the verdicts are one-sided");
    }
}
