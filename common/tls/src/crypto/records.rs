//! Encrypts and decrypts TLS records with ring's ciphers.
//!
//! A nonce must never repeat under one key. Each nonce that we make is the connection's IV, XORed with the
//! record's sequence number, which rustls never lets wrap. The formats differ in what a record contains:
//!
//! | Format | A record's payload |
//! |---|---|
//! | TLS 1.3 (RFC 8446, 5.2) | the encrypted content and content type, then the tag |
//! | TLS 1.2 with ChaCha20 (RFC 7905) | the encrypted content, then the tag |
//! | TLS 1.2 with AES-GCM (RFC 5288) | the last 8 bytes of the nonce, the encrypted content, then the tag |

use ring::aead::{self, Aad, LessSafeKey, NONCE_LEN, UnboundKey};
use rustls::{
    ConnectionTrafficSecrets, ContentType, Error, ProtocolVersion,
    crypto::cipher::{
        AeadKey, InboundOpaqueMessage, InboundPlainMessage, Iv, KeyBlockShape, MessageDecrypter,
        MessageEncrypter, Nonce, OutboundOpaqueMessage, OutboundPlainMessage, PrefixedPayload,
        Tls12AeadAlgorithm, Tls13AeadAlgorithm, UnsupportedOperationError, make_tls12_aad, make_tls13_aad,
    },
};

/// The length of the authentication tag, which is the same for all three ciphers.
const TAG_BYTES: usize = 16;
/// The most content that a record may have.
const MAX_CONTENT_BYTES: usize = 1 << 14;

pub(super) static AES_128_GCM: Cipher = Cipher { algorithm: &aead::AES_128_GCM, explicit_nonce_bytes: 8 };
pub(super) static AES_256_GCM: Cipher = Cipher { algorithm: &aead::AES_256_GCM, explicit_nonce_bytes: 8 };
pub(super) static CHACHA20_POLY1305: Cipher =
    Cipher { algorithm: &aead::CHACHA20_POLY1305, explicit_nonce_bytes: 0 };

pub(super) struct Cipher {
    algorithm: &'static aead::Algorithm,
    /// How many bytes of its nonce a TLS 1.2 record carries.
    explicit_nonce_bytes: usize,
}

impl Cipher {
    fn key(&self, key: &AeadKey) -> LessSafeKey {
        let key = UnboundKey::new(self.algorithm, key.as_ref());
        LessSafeKey::new(key.expect("rustls derives a key of the length that we ask for"))
    }

    /// `fixed_iv` and `rest` together have the length of a nonce. A receiver passes no `rest`, because it
    /// takes those bytes from each record.
    fn tls12(&self, key: &AeadKey, fixed_iv: &[u8], rest: &[u8]) -> Box<Tls12Records> {
        let mut iv = [0; NONCE_LEN];
        iv[..fixed_iv.len()].copy_from_slice(fixed_iv);
        iv[NONCE_LEN - rest.len()..].copy_from_slice(rest);
        let explicit_nonce_bytes = self.explicit_nonce_bytes;
        Box::new(Tls12Records { key: self.key(key), iv: Iv::new(iv), explicit_nonce_bytes })
    }
}

impl Tls13AeadAlgorithm for Cipher {
    fn encrypter(&self, key: AeadKey, iv: Iv) -> Box<dyn MessageEncrypter> {
        Box::new(Tls13Records { key: self.key(&key), iv })
    }

    fn decrypter(&self, key: AeadKey, iv: Iv) -> Box<dyn MessageDecrypter> {
        Box::new(Tls13Records { key: self.key(&key), iv })
    }

    fn key_len(&self) -> usize {
        self.algorithm.key_len()
    }

    fn extract_keys(&self, _: AeadKey, _: Iv) -> Result<ConnectionTrafficSecrets, UnsupportedOperationError> {
        Err(UnsupportedOperationError)
    }
}

impl Tls12AeadAlgorithm for Cipher {
    fn encrypter(&self, key: AeadKey, iv: &[u8], extra: &[u8]) -> Box<dyn MessageEncrypter> {
        self.tls12(&key, iv, extra)
    }

    fn decrypter(&self, key: AeadKey, iv: &[u8]) -> Box<dyn MessageDecrypter> {
        self.tls12(&key, iv, &[])
    }

    fn key_block_shape(&self) -> KeyBlockShape {
        KeyBlockShape {
            enc_key_len: self.algorithm.key_len(),
            fixed_iv_len: NONCE_LEN - self.explicit_nonce_bytes,
            explicit_nonce_len: self.explicit_nonce_bytes,
        }
    }

    fn extract_keys(
        &self,
        _: AeadKey,
        _: &[u8],
        _: &[u8],
    ) -> Result<ConnectionTrafficSecrets, UnsupportedOperationError> {
        Err(UnsupportedOperationError)
    }
}

/// One direction of a TLS 1.3 connection.
struct Tls13Records {
    key: LessSafeKey,
    iv: Iv,
}

impl MessageEncrypter for Tls13Records {
    fn encrypt(
        &mut self,
        message: OutboundPlainMessage<'_>,
        sequence: u64,
    ) -> Result<OutboundOpaqueMessage, Error> {
        let payload_bytes = self.encrypted_payload_len(message.payload.len());
        let mut payload = PrefixedPayload::with_capacity(payload_bytes);
        payload.extend_from_chunks(&message.payload);
        payload.extend_from_slice(&[u8::from(message.typ)]);
        let nonce = aead::Nonce::assume_unique_for_key(Nonce::new(&self.iv, sequence).0);
        let header = Aad::from(make_tls13_aad(payload_bytes));
        self.key.seal_in_place_append_tag(nonce, header, &mut payload).map_err(|_| Error::EncryptError)?;
        // Every encrypted record of TLS 1.3 poses as application data of TLS 1.2.
        Ok(OutboundOpaqueMessage::new(ContentType::ApplicationData, ProtocolVersion::TLSv1_2, payload))
    }

    fn encrypted_payload_len(&self, content_bytes: usize) -> usize {
        content_bytes + 1 + TAG_BYTES
    }
}

impl MessageDecrypter for Tls13Records {
    fn decrypt<'a>(
        &mut self,
        mut message: InboundOpaqueMessage<'a>,
        sequence: u64,
    ) -> Result<InboundPlainMessage<'a>, Error> {
        let nonce = aead::Nonce::assume_unique_for_key(Nonce::new(&self.iv, sequence).0);
        let header = Aad::from(make_tls13_aad(message.payload.len()));
        let opened = self.key.open_in_place(nonce, header, &mut message.payload);
        let plain_bytes = opened.map_err(|_| Error::DecryptError)?.len();
        message.payload.truncate(plain_bytes);
        // This also checks the length.
        message.into_tls13_unpadded_message()
    }
}

/// One direction of a TLS 1.2 connection.
struct Tls12Records {
    key: LessSafeKey,
    iv: Iv,
    explicit_nonce_bytes: usize,
}

impl MessageEncrypter for Tls12Records {
    fn encrypt(
        &mut self,
        message: OutboundPlainMessage<'_>,
        sequence: u64,
    ) -> Result<OutboundOpaqueMessage, Error> {
        let content_bytes = message.payload.len();
        let nonce = Nonce::new(&self.iv, sequence).0;
        let mut payload = PrefixedPayload::with_capacity(self.encrypted_payload_len(content_bytes));
        payload.extend_from_slice(&nonce[NONCE_LEN - self.explicit_nonce_bytes..]);
        payload.extend_from_chunks(&message.payload);
        let nonce = aead::Nonce::assume_unique_for_key(nonce);
        let header = Aad::from(make_tls12_aad(sequence, message.typ, message.version, content_bytes));
        let content = &mut payload.as_mut()[self.explicit_nonce_bytes..];
        let tag = self.key.seal_in_place_separate_tag(nonce, header, content);
        payload.extend_from_slice(tag.map_err(|_| Error::EncryptError)?.as_ref());
        Ok(OutboundOpaqueMessage::new(message.typ, message.version, payload))
    }

    fn encrypted_payload_len(&self, content_bytes: usize) -> usize {
        self.explicit_nonce_bytes + content_bytes + TAG_BYTES
    }
}

impl MessageDecrypter for Tls12Records {
    fn decrypt<'a>(
        &mut self,
        mut message: InboundOpaqueMessage<'a>,
        sequence: u64,
    ) -> Result<InboundPlainMessage<'a>, Error> {
        let start = self.explicit_nonce_bytes;
        let content_bytes =
            message.payload.len().checked_sub(start + TAG_BYTES).ok_or(Error::DecryptError)?;
        let (explicit_nonce, sealed) = message.payload.split_at_mut(start);
        // An explicit nonce replaces all 8 bytes that the sequence number has changed.
        let mut nonce = Nonce::new(&self.iv, sequence).0;
        nonce[NONCE_LEN - start..].copy_from_slice(explicit_nonce);
        let nonce = aead::Nonce::assume_unique_for_key(nonce);
        let header = Aad::from(make_tls12_aad(sequence, message.typ, message.version, content_bytes));
        self.key.open_in_place(nonce, header, sealed).map_err(|_| Error::DecryptError)?;
        if content_bytes > MAX_CONTENT_BYTES {
            return Err(Error::PeerSentOversizedRecord);
        }
        Ok(message.into_plain_message_range(start..start + content_bytes))
    }
}
