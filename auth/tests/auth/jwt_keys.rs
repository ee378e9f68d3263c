//! JWT keys in every form that etcd reads, as the `openssl` program writes them.

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use oxetcd_auth::{Caller, Jwt, JwtError, JwtOptions};
use std::{fs, process::Command};

/// A directory of key files.
struct Keys(tempfile::TempDir);

impl Keys {
    fn new() -> Option<Keys> {
        if !oxetcd_testkit::require_program("openssl", &["version"]) {
            return None;
        }
        let keys = Keys(tempfile::tempdir().expect("a folder"));
        keys.write("empty", b"");
        Some(keys)
    }

    fn openssl(&self, line: &str) {
        let output = Command::new("openssl").args(line.split_whitespace()).current_dir(&self.0).output();
        let output = output.expect("openssl runs");
        assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    }

    fn read(&self, name: &str) -> Vec<u8> {
        fs::read(self.0.path().join(name)).expect("a file")
    }

    fn write(&self, name: &str, content: &[u8]) {
        fs::write(self.0.path().join(name), content).expect("written");
    }

    fn jwt(&self, method: &str, private: &str, public: &str) -> Result<Jwt, JwtError> {
        let private_key = Some(self.read(private));
        let public_key = Some(self.read(public));
        Jwt::new(&JwtOptions { method: method.parse()?, private_key, public_key, ttl_s: 10 })
    }

    /// Tries each private key file with each public one: the given files, plus the formats common to all key
    /// types.
    fn check(&self, method: &str, private: &[&str], public: &[&str]) {
        self.openssl("pkey -in key -out pkcs8");
        self.openssl("pkey -in key -pubout -out pkix");
        self.openssl("req -x509 -key key -subj /CN=a -out certificate");
        for (from, to) in [("pkcs8", "mislabelled"), ("pkix", "mislabelled.pub")] {
            let content = pem::parse(self.read(from)).expect("PEM").into_contents();
            self.write(to, format!("a note\n{}", pem::encode(&pem::Pem::new("KEY", content))).as_bytes());
        }
        self.write("spaced", String::from_utf8_lossy(&self.read("key")).replace('\n', "\r\n\r\n").as_bytes());
        for private in private.iter().chain(&["key", "pkcs8", "mislabelled", "spaced"]) {
            let token = self.jwt(method, private, "empty").and_then(|jwt| jwt.sign("alice", 5, 0));
            let token = token.unwrap_or_else(|error| panic!("{method} {private}: {error}"));
            // Well-formed claims, which only the signature's check can refuse.
            let claims = token.split('.').nth(1).expect("three parts");
            let forged = token.replace(claims, &BASE64.encode(r#"{"username":"root","revision":5}"#));
            for public in public.iter().chain(&["pkix", "certificate", "mislabelled.pub"]) {
                let jwt = self
                    .jwt(method, "empty", public)
                    .unwrap_or_else(|error| panic!("{method} {public}: {error}"));
                assert_eq!(
                    jwt.verify(&token, 1),
                    Some(Caller::new("alice", 5)),
                    "{method} {private} {public}"
                );
                assert_eq!(jwt.verify(&token.replacen(".e", ".f", 1), 1), None);
                assert_eq!(jwt.verify(&forged, 1), None, "{method} {private} {public}");
                assert_eq!(jwt.sign("alice", 5, 0), Err(JwtError::VerifyOnly));
            }
        }
        assert!(self.jwt(method, "key", "certificate").is_ok());
    }
}

#[test]
fn rsa_keys_of_any_size_and_form() {
    let Some(keys) = Keys::new() else { return };
    for (bits, methods) in
        [(1024, ["RS512", "PS384"]), (2048, ["RS384", "PS512"]), (2056, ["RS256", "PS256"])]
    {
        keys.openssl(&format!("genrsa -traditional -out key {bits}"));
        keys.openssl("rsa -in key -RSAPublicKey_out -out pkcs1");
        for method in methods {
            keys.check(method, &[], &["pkcs1"]);
        }
    }
}

#[test]
fn ec_and_ed25519_keys_of_any_form() {
    let Some(keys) = Keys::new() else { return };
    for (method, curve) in [("ES256", "prime256v1"), ("ES384", "secp384r1"), ("ES512", "secp521r1")] {
        keys.openssl(&format!("ecparam -genkey -name {curve} -out key"));
        keys.openssl("ec -in key -out sec1");
        keys.openssl("ec -in key -no_public -out bare-sec1");
        keys.openssl("pkcs8 -topk8 -nocrypt -in bare-sec1 -out bare-pkcs8");
        keys.check(method, &["sec1", "bare-sec1", "bare-pkcs8"], &[]);
    }
    keys.openssl("genpkey -algorithm ed25519 -out key");
    keys.check("EdDSA", &[], &[]);
}

#[test]
fn rsa_tokens_of_another_issuer_are_verified() {
    let Some(keys) = Keys::new() else { return };
    keys.openssl("genrsa -out key 2048");
    let pss = |salt| format!("-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:{salt}");
    for (method, padding, is_valid) in [
        ("RS256", String::new(), true),
        ("RS256", pss("digest"), false),
        ("PS256", pss("digest"), true),
        ("PS256", pss("max"), true),
        ("PS256", String::new(), false),
    ] {
        let parts = [format!(r#"{{"alg":"{method}"}}"#), r#"{"username":"alice","revision":5}"#.to_owned()];
        let signed = parts.map(|part| BASE64.encode(part)).join(".");
        keys.write("signed", signed.as_bytes());
        keys.openssl(&format!("dgst -sha256 -sign key {padding} -out signature signed"));
        let token = format!("{signed}.{}", BASE64.encode(keys.read("signature")));
        let jwt = keys.jwt(method, "key", "empty").expect("a key");
        assert_eq!(jwt.verify(&token, 1).is_some(), is_valid, "{method} {padding}");
    }
}

#[test]
fn keys_that_cannot_work_are_refused_at_once() {
    let Some(keys) = Keys::new() else { return };
    for (name, make) in [
        ("rsa512", "-algorithm rsa -pkeyopt rsa_keygen_bits:512"),
        ("rsa1024", "-algorithm rsa -pkeyopt rsa_keygen_bits:1024"),
        ("p256", "-algorithm ec -pkeyopt ec_paramgen_curve:P-256"),
        ("other", "-algorithm ec -pkeyopt ec_paramgen_curve:P-256"),
        ("x25519", "-algorithm x25519"),
    ] {
        keys.openssl(&format!("genpkey {make} -out {name}"));
        keys.openssl(&format!("pkey -in {name} -pubout -out {name}.pub"));
    }
    keys.openssl("pkey -in p256 -aes128 -passout pass:secret -out encrypted");
    keys.openssl("ec -in p256 -aes128 -passout pass:secret -out encrypted-sec1");
    for (method, private, public, reason) in [
        ("RS256", "empty", "rsa512.pub", "the public key does not fit RS256, which needs an RSA key of 1024"),
        ("RS256", "rsa512", "empty", "the private key does not fit RS256"),
        ("PS512", "rsa1024", "empty", "cannot sign by this method"),
        ("ES384", "empty", "p256.pub", "needs an ECDSA key on P-384"),
        ("ES384", "p256", "empty", "needs an ECDSA key on P-384"),
        ("EdDSA", "empty", "x25519.pub", "needs an Ed25519 key"),
        ("ES256", "p256", "other.pub", "don't match"),
        ("ES256", "encrypted", "empty", "is encrypted"),
        ("ES256", "encrypted-sec1", "empty", "is encrypted"),
        ("ES256", "empty", "empty", "missing key data"),
        ("HS256", "empty", "p256.pub", "missing key data"),
    ] {
        let error = keys.jwt(method, private, public).expect_err(reason).to_string();
        assert!(error.contains(reason), "{method} {private} {public}: {error}");
    }
}

#[test]
fn an_error_never_quotes_the_key() {
    let Some(keys) = Keys::new() else { return };
    keys.write(
        "damaged",
        b"-----BEGIN KEY-----\nc2VjcmV0\nNote: pasted here\n\nc2VjcmV0\n-----END KEY-----\n",
    );
    let error = keys.jwt("ES256", "damaged", "empty").expect_err("it is damaged").to_string();
    assert!(error.contains("PEM") && !error.contains("c2VjcmV0"), "{error}");
}
