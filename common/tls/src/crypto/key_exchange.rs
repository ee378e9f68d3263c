//! Diffie-Hellman key exchange on the curves that ring has.

use ring::{
    agreement::{self, EphemeralPrivateKey, PublicKey, UnparsedPublicKey},
    rand::SystemRandom,
};
use rustls::{
    Error, NamedGroup, PeerMisbehaved,
    crypto::{ActiveKeyExchange, SharedSecret, SupportedKxGroup},
};

pub(super) static X25519: Curve = Curve { name: NamedGroup::X25519, algorithm: &agreement::X25519 };
pub(super) static SECP256R1: Curve = Curve { name: NamedGroup::secp256r1, algorithm: &agreement::ECDH_P256 };
pub(super) static SECP384R1: Curve = Curve { name: NamedGroup::secp384r1, algorithm: &agreement::ECDH_P384 };

#[derive(Debug)]
pub(super) struct Curve {
    name: NamedGroup,
    algorithm: &'static agreement::Algorithm,
}

impl SupportedKxGroup for Curve {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let failed = |_| Error::FailedToGetRandomBytes;
        let secret = EphemeralPrivateKey::generate(self.algorithm, &SystemRandom::new()).map_err(failed)?;
        let public = secret.compute_public_key().map_err(failed)?;
        Ok(Box::new(Share { group: self.name, secret, public }))
    }

    fn name(&self) -> NamedGroup {
        self.name
    }
}

/// Our half of one exchange.
struct Share {
    group: NamedGroup,
    secret: EphemeralPrivateKey,
    public: PublicKey,
}

impl ActiveKeyExchange for Share {
    fn complete(self: Box<Self>, peer: &[u8]) -> Result<SharedSecret, Error> {
        // ring makes the checks that TLS requires: it refuses a point that is compressed or off the curve,
        // and an X25519 secret of zero.
        let peer = UnparsedPublicKey::new(self.secret.algorithm(), peer);
        let agreed = agreement::agree_ephemeral(self.secret, &peer, |secret| SharedSecret::from(secret));
        agreed.map_err(|_| PeerMisbehaved::InvalidKeyShare.into())
    }

    fn pub_key(&self) -> &[u8] {
        self.public.as_ref()
    }

    fn group(&self) -> NamedGroup {
        self.group
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_shares_are_refused() -> Result<(), Error> {
        for curve in [&X25519, &SECP256R1, &SECP384R1] {
            let valid = curve.start()?.pub_key().to_vec();
            assert!(curve.start()?.complete(&valid).is_ok());
            let compressed = [&[2], &valid[1..=valid.len() / 2]].concat();
            for share in [&[][..], &valid[1..], &vec![0; valid.len()], &compressed] {
                assert!(curve.start()?.complete(share).is_err(), "{curve:?}: {share:?}");
            }
        }
        Ok(())
    }
}
