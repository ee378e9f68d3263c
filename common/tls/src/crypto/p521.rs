//! Private keys and key exchange on the curve P-521, which ring lacks.
//!
//! etcd makes such keys for `--auto-tls` and `--peer-auto-tls`. In TLS 1.2 a certificate's curve must be
//! offered for the key exchange as well.

use super::signing_failed;
use p521::{
    PublicKey, SecretKey,
    ecdh::EphemeralSecret,
    ecdsa::{Signature, SigningKey, signature::Signer as _},
    elliptic_curve::{Generate, sec1::ToSec1Point},
    pkcs8::{DecodePrivateKey, EncodePublicKey},
};
use rustls::{
    Error, NamedGroup, PeerMisbehaved, SignatureAlgorithm, SignatureScheme,
    crypto::{ActiveKeyExchange, SharedSecret, SupportedKxGroup},
    pki_types::{PrivateKeyDer, SubjectPublicKeyInfoDer},
    sign::{Signer, SigningKey as TlsKey},
};
use std::sync::Arc;

const SCHEME: SignatureScheme = SignatureScheme::ECDSA_NISTP521_SHA512;

#[derive(Debug)]
pub(super) struct KeyExchange;

impl SupportedKxGroup for KeyExchange {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let secret = EphemeralSecret::try_generate().map_err(|_| Error::FailedToGetRandomBytes)?;
        let public = secret.public_key().to_sec1_point(false).as_bytes().to_vec();
        Ok(Box::new(Share { secret, public }))
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::secp521r1
    }
}

struct Share {
    secret: EphemeralSecret,
    public: Vec<u8>,
}

impl ActiveKeyExchange for Share {
    fn complete(self: Box<Self>, peer: &[u8]) -> Result<SharedSecret, Error> {
        // TLS allows uncompressed points only.
        let peer = PublicKey::from_sec1_bytes(peer).ok().filter(|_| peer.len() == self.public.len());
        let shared = self.secret.diffie_hellman(&peer.ok_or(PeerMisbehaved::InvalidKeyShare)?);
        Ok(SharedSecret::from(&shared.raw_secret_bytes()[..]))
    }

    fn pub_key(&self) -> &[u8] {
        &self.public
    }

    fn group(&self) -> NamedGroup {
        NamedGroup::secp521r1
    }
}

pub(super) fn load(key: &PrivateKeyDer<'_>) -> Option<Arc<dyn TlsKey>> {
    let secret = match key {
        PrivateKeyDer::Sec1(_) => SecretKey::from_sec1_der(key.secret_der()).ok()?,
        _ => SecretKey::from_pkcs8_der(key.secret_der()).ok()?,
    };
    Some(Arc::new(Key(SigningKey::from(&secret))))
}

#[derive(Clone, Debug)]
struct Key(SigningKey);

impl TlsKey for Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        offered.contains(&SCHEME).then(|| Box::new(self.clone()) as Box<dyn Signer>)
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        Some(self.0.verifying_key().to_public_key_der().ok()?.into_vec().into())
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let signature: Signature = self.0.try_sign(message).map_err(signing_failed)?;
        Ok(signature.to_der().as_bytes().to_vec())
    }

    fn scheme(&self) -> SignatureScheme {
        SCHEME
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ClientTls, Protocol, ServerTls, TlsOptions, TlsVersion};
    use std::path::{Path, PathBuf};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    /// A key as Go's etcd makes them, and its certificate, by openssl; good for a hundred years.
    fn file(name: &str) -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata").join(name)
    }

    fn keyed() -> TlsOptions {
        TlsOptions {
            cert_file: Some(file("p521.crt")),
            key_file: Some(file("p521.key")),
            ..TlsOptions::default()
        }
    }

    /// Exchanges a message over TLS with a server that has such a key.
    async fn talk(server: TlsOptions, client: TlsOptions) -> String {
        let server = ServerTls::new(server).expect("the key is understood");
        let client = ClientTls::new(client, Protocol::Http1).expect("good options");
        let (here, there) = tokio::io::duplex(64 << 10);
        let served = async {
            let mut stream = server.accept(there, None).await.map_err(|rejected| rejected.error)?.stream;
            let mut word = [0; 4];
            stream.read_exact(&mut word).await.map_err(|error| error.to_string())?;
            Ok::<_, String>(String::from_utf8_lossy(&word).into_owned())
        };
        let called = async {
            let mut stream =
                client.connect(here, "127.0.0.1").await.map_err(|error| format!("client: {error}"))?;
            stream.write_all(b"word").await.map_err(|error| error.to_string())?;
            stream.flush().await.map_err(|error| error.to_string())?;
            Ok::<_, String>(stream)
        };
        match tokio::join!(served, called) {
            (Ok(word), Ok(_)) => word,
            (Err(error), Ok(_)) | (_, Err(error)) => error,
        }
    }

    #[tokio::test]
    async fn go_p521_keys_work_for_server_and_client() {
        let trusting = TlsOptions { insecure_skip_verify: true, ..TlsOptions::default() };
        let knowing = TlsOptions { trusted_ca_file: Some(file("p521.crt")), ..TlsOptions::default() };
        for max_version in [None, Some(TlsVersion::V12)] {
            for client in [&trusting, &knowing] {
                let client = TlsOptions { max_version, ..client.clone() };
                assert_eq!(talk(keyed(), client).await, "word");
            }
        }
        // The same with a client certificate.
        let asking =
            TlsOptions { trusted_ca_file: Some(file("p521.crt")), client_cert_auth: true, ..keyed() };
        let showing = TlsOptions { insecure_skip_verify: true, ..keyed() };
        assert_eq!(talk(asking, showing).await, "word");
    }

    #[test]
    fn invalid_signatures_are_rejected() {
        let pem = std::fs::read_to_string(file("p521.key")).expect("the file is there");
        let key = SigningKey::from(&SecretKey::from_sec1_pem(&pem).expect("a key"));
        let public = key.verifying_key().to_sec1_point(false);
        let mut signature = Key(key.clone()).sign(b"word").expect("signed");
        let verifier = crate::crypto::ecdsa::WITH_SHA512[0];
        let verify = |message: &[u8], signature: &[u8]| {
            verifier.verify_signature(public.as_bytes(), message, signature)
        };
        assert!(verify(b"word", &signature).is_ok());
        assert!(verify(b"work", &signature).is_err());
        assert!(verify(b"word", b"").is_err() && verify(b"word", &signature[1..]).is_err());
        *signature.last_mut().expect("it has bytes") ^= 1;
        assert!(verify(b"word", &signature).is_err());
        assert!(verifier.verify_signature(b"no point", b"word", &signature).is_err());
    }
}
