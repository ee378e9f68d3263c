//! The post-quantum key exchange X25519MLKEM768, which Go prefers. Key shares and the secret are ML-KEM's,
//! followed by X25519's.

use super::{Random, key_exchange::X25519};
use ml_kem::{Decapsulate, DecapsulationKey, EncapsulationKey, KeyExport, MlKem768};
use rustls::{
    Error, NamedGroup, PeerMisbehaved, ProtocolVersion,
    crypto::{ActiveKeyExchange, CompletedKeyExchange, SecureRandom as _, SharedSecret, SupportedKxGroup},
};

const X25519_BYTES: usize = 32;
const INVALID: Error = Error::PeerMisbehaved(PeerMisbehaved::InvalidKeyShare);

/// The key exchange group.
#[derive(Debug)]
pub struct X25519MlKem768;

impl SupportedKxGroup for X25519MlKem768 {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let kem = DecapsulationKey::<MlKem768>::from_seed(random::<64>()?.into());
        let curve = X25519.start()?;
        let share = [&kem.encapsulation_key().to_bytes(), curve.pub_key()].concat();
        Ok(Box::new(Offer { kem, curve, share }))
    }

    fn start_and_complete(&self, client_share: &[u8]) -> Result<CompletedKeyExchange, Error> {
        let (key, point) = client_share.split_last_chunk::<X25519_BYTES>().ok_or(INVALID)?;
        let key =
            EncapsulationKey::<MlKem768>::new(key.try_into().map_err(|_| INVALID)?).map_err(|_| INVALID)?;
        let (ciphertext, secret) = key.encapsulate_deterministic(&random::<32>()?.into());
        let curve = X25519.start_and_complete(point)?;
        Ok(CompletedKeyExchange {
            group: self.name(),
            pub_key: [&ciphertext[..], &curve.pub_key].concat(),
            secret: [&secret, curve.secret.secret_bytes()].concat().into(),
        })
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::X25519MLKEM768
    }

    fn usable_for_version(&self, version: ProtocolVersion) -> bool {
        version == ProtocolVersion::TLSv1_3
    }
}

/// A client's keys.
struct Offer {
    kem: DecapsulationKey<MlKem768>,
    curve: Box<dyn ActiveKeyExchange>,
    share: Vec<u8>,
}

impl ActiveKeyExchange for Offer {
    fn complete(self: Box<Self>, server_share: &[u8]) -> Result<SharedSecret, Error> {
        let (ciphertext, point) = server_share.split_last_chunk::<X25519_BYTES>().ok_or(INVALID)?;
        let secret = self.kem.decapsulate(ciphertext.try_into().map_err(|_| INVALID)?);
        Ok([&secret, self.curve.complete(point)?.secret_bytes()].concat().into())
    }

    /// Offers the X25519 half as a separate key share, which saves a round trip with servers that lack
    /// ML-KEM.
    fn hybrid_component(&self) -> Option<(NamedGroup, &[u8])> {
        Some((NamedGroup::X25519, self.curve.pub_key()))
    }

    fn complete_hybrid_component(self: Box<Self>, point: &[u8]) -> Result<SharedSecret, Error> {
        self.curve.complete(point)
    }

    fn pub_key(&self) -> &[u8] {
        &self.share
    }

    fn group(&self) -> NamedGroup {
        NamedGroup::X25519MLKEM768
    }
}

fn random<const N: usize>() -> Result<[u8; N], Error> {
    let mut bytes = [0; N];
    Random.fill(&mut bytes)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_shares_are_refused() -> Result<(), Error> {
        // 1,216 bytes is a client's length, but these coefficients are out of range.
        for length in [0, 31, 32, 1119, 1215, 1216, 1217] {
            assert!(X25519MlKem768.start_and_complete(&vec![0xff; length]).is_err());
            assert!(X25519MlKem768.start()?.complete(&vec![0xff; length]).is_err());
        }
        Ok(())
    }
}
